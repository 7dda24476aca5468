"""Images for the platforms of scenarios. They are the node image without some of its packages."""

import io
from functools import cache

from provision.machines.docker.engine import Engine
from provision.machines.docker.node_image import NodeImages

_PURGE = "SUDO_FORCE_REMOVE=yes dpkg --purge --force-depends"
_RECIPES = {
    "bare": f"RUN {_PURGE} sudo cron logrotate openssh-server systemd-sysv\nCMD bash",
    "systemd": 'ENV container=docker\nCMD ["/lib/systemd/systemd"]',
}


def name(kind: str) -> str:
    """Return a name that leads only to loopback, even if a program tries to pull it."""
    return f"127.0.0.1:1/provision-tests/{kind}:1"


@cache
def build() -> None:
    engine = Engine()
    base = NodeImages(engine).ensure(None, lambda machine, line: None)
    for kind, recipe in _RECIPES.items():
        dockerfile = f"FROM {base}\nENTRYPOINT []\n{recipe}\n".encode()
        engine.client.images.build(fileobj=io.BytesIO(dockerfile), tag=name(kind), forcerm=True)
