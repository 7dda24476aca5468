"""Run commands on a cluster that has a database, and a service with notes."""

import json
import subprocess
import sys

from tests import database
from tests.integration.cluster.conftest import CommandLine
from tests.waiting import eventually

VOLUMES = "/var/lib/docker/volumes"


class Shop(CommandLine):
    def __call__(self, line, *more, **options):
        result = self.run(*line.replace("@", f"{self.cluster}-node-").split(), *more, **options)
        return result.stdout + result.stderr

    def deploy(self, name, document, *options, **expectations):
        (self.folder / f"{name}.yml").write_text(json.dumps(document))
        return self(f"deploy stack -c {name}.yml {name}", *options, **expectations)

    def task(self, service):
        return self.on(1, f"docker service ps -q -f desired-state=running {service}")

    def wait_for_finding(self, text):
        return eventually(
            lambda: self("status", expect=None),
            text,
            accept=lambda out: text in out,
            timeout=120,
            interval=2,
        )

    def kill(self, line, condition):
        words = [sys.executable, "-m", "provision", "--cluster", self.cluster, *line.split()]
        with subprocess.Popen(words, cwd=self.folder, stdin=subprocess.DEVNULL) as process:
            try:
                eventually(
                    lambda: process.poll() is not None or condition(),
                    line,
                    timeout=600,
                    interval=0.05,
                )
                assert process.poll() is None
            finally:
                process.kill()


def docker(*arguments):
    subprocess.run(["docker", *arguments], check=True, capture_output=True)


def notes(*volumes, **deploy):
    service = {
        "image": database.IMAGE,
        "command": "sleep 1d",
        "stop_grace_period": "1s",
        "volumes": volumes,
    }
    return {
        "services": {"app": service | {"deploy": {"endpoint_mode": "dnsrr", **deploy}}},
        "volumes": {"text": {}},
    }


NOTES = notes("text:/text", "/srv/my notes:/notes", labels={"provision.dump": "cat /text/file"})


def write_notes(shop):
    """Give each node a different copy of the volume of ``NOTES``, and the first one its folder."""
    for number in (1, 2):
        shop.on(
            number,
            f"docker volume create notes_text; seq {number} > {VOLUMES}/notes_text/_data/file",
        )
    shop.on(1, "mkdir '/srv/my notes'; echo kept > '/srv/my notes/file'")
