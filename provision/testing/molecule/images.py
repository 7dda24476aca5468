"""Find, pull and build the images of a scenario's platforms, as Molecule's docker plugin does."""

import hashlib
import os
import re
import shutil
import tempfile
from collections.abc import Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

lazy from docker import auth
lazy from docker.errors import APIError, DockerException
lazy from requests.exceptions import RequestException

from provision import grouping, processes
from provision.errors import MachineError, UsageError
from provision.installed_ansible import ansible_program
from provision.located import trust
from provision.machines.docker.engine import Engine, EngineAddress, docker_errors
from provision.machines.docker.guests import CONNECTION
from provision.machines.docker.node_image import last_lines
from provision.machines.proxies import download_proxies
from provision.printing import inform
from provision.templating import Templar
from provision.testing.molecule.config import Config, interpolate
from provision.threads import ThreadPool

INIT = re.compile(r"(/usr)?/(sbin/init|lib/systemd/systemd)\b")

_REGISTRY_TIMEOUT = 10
_COMMON = "sudo bash rsync"
_INSTALL = {
    "apt-get": f"apt-get update; DEBIAN_FRONTEND=noninteractive apt-get install -y {_COMMON} "
    "aptitude ca-certificates iproute2 python3 python3-apt; apt-get clean; cd /var/lib/apt; "
    "rm -rf lists/* periodic/update-success-stamp; mkdir lists/partial; touch -d @0 lists",
    "dnf": f"dnf install -y {_COMMON} iproute /usr/bin/dnf-3 /usr/bin/python3 "
    "/usr/bin/python3-config; dnf clean all",
    "yum": f"yum install -y {_COMMON} iproute /usr/bin/python; yum clean all",
    "zypper": f"zypper -n install {_COMMON} iproute2 python3; zypper clean -a",
    "apk": f"apk add -U {_COMMON} ca-certificates python3",
    "xbps-install": f"xbps-install -Syu {_COMMON} ca-certificates iproute2 python3",
}
"""Adds the same packages as Molecule does to an image that is not pre-built."""


@dataclass(frozen=True, slots=True)
class Image:
    """The image of a platform.

    Parameters:
        settings: the platform's entry, with the defaults of its driver.
        dockerfile: empty if the image runs as it is.
        context: the folder with the files that the Dockerfile may copy.
    """

    name: str
    settings: Mapping[str, Any] = field(repr=False)
    dockerfile: str = ""
    context: Path | None = None

    @property
    def bases(self) -> list[str]:
        """Return the images that the Engine needs for this one."""
        if not self.dockerfile:
            return [self.name]
        text = re.sub(r"(?m)^\s*#.*\n|\\\n", "", self.dockerfile)
        defaults = dict(re.findall(r"""(?im)^\s*ARG\s+(\w+)=["']?([^\s"']*)""", text))
        text = interpolate(text, defaults | self.arguments)
        names = re.findall(r"(?im)^\s*(?:FROM\s+(?:--\S+\s+)*|COPY\s.*--from=)(\S+)", text)
        stages = ["scratch", *re.findall(r"(?m)^\s*from\s.*\sas\s+(\S+)", text.lower())]
        return [name for name in names if name.lower() not in stages and not name.isdigit()]

    @property
    def arguments(self) -> dict[str, str]:
        return {key: str(value) for key, value in (self.settings.get("buildargs") or {}).items()}

    def build(self, engine: Engine) -> str:
        """Return the name of the image to run. The Engine's cache makes later builds fast."""
        if not self.dockerfile:
            return self.name
        recipe = repr((self.dockerfile, self.context, self.arguments)).encode()
        tag, output = f"provision-platform:{hashlib.sha256(recipe).hexdigest()[:12]}", ""
        inform(f"building {tag} from {self.name}")
        with (
            tempfile.TemporaryDirectory(prefix="provision-test-") as folder,
            docker_errors(f"build the image of platform {self.settings['name']}"),
        ):
            (file := Path(folder, "Dockerfile")).write_text(self.dockerfile, encoding="utf-8")
            for message in engine.client.api.build(
                path=str(self.context or folder),
                dockerfile=str(file),
                tag=tag,
                rm=True,
                forcerm=True,
                decode=True,
                buildargs={**(download_proxies() or {}), **self.arguments},
                network_mode=self.settings.get("network_mode"),
                platform=self.settings.get("platform"),
            ):
                output += message.get("stream", "")
                if "error" in message:
                    reason = re.sub(r"The command '.*' ", "a command ", message["error"].strip())
                    raise MachineError(
                        f"cannot build an image from {self.name}: {reason}{last_lines(output)}",
                        hint="correct the scenario's Dockerfile, set pre_build_image if the image "
                        "has Python, or add --release to test on a stand-in",
                    )
        return tag


def image_of(config: Config, entry: Mapping[str, Any]) -> Image | None:
    """Return the image of a platform, or None if Molecule would not run it in a container."""
    folder, name = config.file.parent, str(entry.get("image") or "")
    driver = config.get("driver.name", "default")
    files = (config.get(f"{key}.playbooks.create", "") for key in ("provisioner", "ansible"))
    create = folder / next(filter(None, files), "create.yml")
    playbook = create.read_text("utf-8", errors="replace") if create.is_file() else ""
    playbook = re.sub(r"(?m)^\s*#.*", "", playbook)
    template = folder / str(entry.get("dockerfile") or "Dockerfile.j2")
    # Podman prepares a container for systemd without being asked.
    defaults: dict[str, Any] = {"systemd": driver in ("containers", "podman")}
    if driver in ("default", "delegated"):
        is_container = entry.get("is_container") or re.search("container|docker|podman", playbook)
        if playbook and not is_container:
            return None
        # The scenario's create.yml does not run, so this is what such playbooks usually do.
        init = INIT.search(playbook)
        is_built = template.is_file() or (not playbook and config.get("platforms", list[Any]()))
        defaults = {"systemd": True, "pre_build_image": not is_built, "command": init and init[0]}
    elif driver not in ("containers", "docker", "podman"):
        return None
    if not name:
        return None
    for key in ("buildargs", "env", "etc_hosts", "labels", "registry"):
        config.typed(f"{key} of platform {entry['name']}", entry.get(key), dict[str, Any]())
    config.typed(f"links of platform {entry['name']}", entry.get("links"), list[Any]())
    for key in ("docker_networks", "networks"):
        for network in config.typed(f"{key} of {entry['name']}", entry.get(key), list[Any]()):
            if not isinstance(network, dict) or "name" not in network:
                raise config.error(f"{key} of {entry['name']} need names", "write `- name: NAME`")
    settings = defaults | {key: value for key, value in entry.items() if value is not None}
    if settings.get("pre_build_image"):
        return Image(name, settings)
    if template.is_file():
        templar, text = Templar(), trust(template.read_text("utf-8", errors="replace"))
        own = {"molecule_yml": config.data, "molecule_scenario_directory": str(folder)}
        own |= trust(config.mapping("provisioner.inventory.group_vars.all"))
        scope = templar.scope({"item": entry, "ansible_managed": "", **own}, search=[folder])
        return Image(name, settings, templar.render_text(text, scope, name=str(template)), folder)
    base = "/".join(filter(None, [settings.get("registry", {}).get("url"), name]))
    variables = "".join(f"ENV {k} {v}\n" for k, v in settings.get("env", {}).items() if v)
    script = "".join(f"if command -v {k}; then {v}; exit; fi; " for k, v in _INSTALL.items())
    return Image(name, settings, f"FROM {base}\n{variables}RUN set -e; {script}\n")


@dataclass
class Images:
    """Chooses the platforms that run on their own images.

    Parameters:
        kept: the images of an existing cluster's containers by platform. No others are used.
        for_ansible: whether ansible-playbook must reach the containers.
    """

    kept: Mapping[str, str] | None = None
    for_ansible: bool = False
    policy: str = field(default_factory=lambda: os.environ.get("PROVISION_PULL") or "missing")
    engine: Engine = field(default_factory=Engine)

    def find(
        self, config: Config, entries: Sequence[Mapping[str, Any]], notes: list[str]
    ) -> dict[str, Image]:
        """Return the images that the Engine has or can pull by platform, and note the others."""
        if (policy := self.policy) not in ("missing", "never"):
            raise UsageError(f"PROVISION_PULL cannot be {policy!r}", hint="use missing or never")
        images = {str(e["name"]): image for e in entries if (image := image_of(config, e))}
        if self.kept is not None:
            for name in (n for n in self.kept if n in images and images[n].name != self.kept[n]):
                raise UsageError(
                    f"the kept platform {name} runs {self.kept[name]}, not {images[name].name}",
                    hint="omit --on, or name a new cluster",
                )
            return {name: image for name, image in images.items() if name in self.kept}
        if not images or self.engine.problem():  # `up` explains this, or finds another driver.
            return {}
        needed = {base: image.settings for image in images.values() for base in image.bases}
        with ThreadPool(8) as pool:
            results = pool.map(lambda base: self._get(base, needed[base]), needed)
            problems = {base: text for base, text in zip(needed, results, strict=True) if text}
        if problems:
            notes.append(f"cannot use {grouping.names(problems)}: {next(iter(problems.values()))}")
        images = {name: i for name, i in images.items() if problems.keys().isdisjoint(i.bases)}
        if images and self._obstacle:
            notes.append(f"the test cannot use the platforms' images, because {self._obstacle}")
            return {}
        return images

    @cached_property
    def _obstacle(self) -> str | None:
        if not shutil.which("docker"):
            return "docker is not on the PATH"
        if self.engine.url.startswith("ssh:"):
            return "the Docker Engine is reached through SSH"
        if self.engine.address != EngineAddress.current(nodes=True):
            return "docker points at a node"
        if self.for_ansible and (program := ansible_program("ansible-doc")):
            command = [program, "--type=connection", "--json", CONNECTION]
            if CONNECTION not in processes.run(command, capture_output=True, text=True).stdout:
                return "Ansible lacks the collection community.docker"
        return None

    def _get(self, name: str, settings: Mapping[str, Any]) -> str | None:
        """Pull an image if necessary. Return why the Engine does not have it, or None."""
        api, platform = self.engine.client.api, settings.get("platform")
        try:
            architecture = self.engine.client.images.get(name).attrs["Architecture"]
        except APIError:
            architecture = None
        fits = architecture and (not platform or architecture in str(platform).split("/"))
        # A pull would take the name from an image that the user may have built.
        if architecture and settings.get("pull") not in (True, "always"):
            return None if fits else f"the Docker Engine has it for {architecture}"
        if "never" in (self.policy, settings.get("pull")):
            return None if fits else "the Docker Engine has no such image, and pulls are forbidden"
        login = login_for(name, settings.get("registry", {}))
        try:
            with closing(self.engine.connect(_REGISTRY_TIMEOUT)) as client:
                client.images.get_registry_data(name, auth_config=login)
            inform(f"pulling {name}")
            lines = api.pull(name, stream=True, decode=True, auth_config=login, platform=platform)
            problem = "".join(line.get("error", "") for line in lines)
        except DockerException as error:
            problem = str(getattr(error, "explanation", error))
        except RequestException:
            problem = "the registry does not answer"
        return f"the pull failed: {' '.join(problem.split())}" if problem and not fits else None


def login_for(image: str, registry: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return a platform's credentials if they are for the registry of this image."""
    credentials = registry.get("credentials")
    first, slash, _ = image.partition("/")
    host = first if slash and re.search(r"[.:]|^localhost$", first) else auth.INDEX_NAME
    is_same = auth.resolve_index_name(str(registry.get("url"))) == auth.resolve_index_name(host)
    if is_same and isinstance(credentials, dict) and credentials.get("username"):
        return {key: str(credentials.get(key)) for key in ("username", "password")}
    return None
