"""The files of a stack whose services keep their data in each possible way."""

import copy
import json
from dataclasses import dataclass, field

STORAGES = ("named", "anonymous", "nested", "folder", "seeded", "none")
NESTED = "/data/inner"
"""The ``VOLUME`` of the images whose names end with "nested"."""


@dataclass
class Service:
    """A service. ``number`` outlasts its name, and ``store`` says which data the file means."""

    number: int
    storage: str
    store: str
    is_pulled: bool
    replicas: int = 1
    settings: dict = field(default_factory=dict)
    needs: int | None = None

    @property
    def volume(self):
        return {
            "anonymous": "/data",
            "folder": f"./{self.store}:/data",
            "seeded": f"./{self.store}:/data",
            "none": None,
        }.get(self.storage, f"{self.store}:/data")

    def image(self, world):
        host = world.registry if self.is_pulled else world.no_registry
        kind = "nested" if self.storage == "nested" else "plain"
        return f"{host}{world.stack}-{kind}:1"

    def section(self, world, services):
        environment = {"WHO": "{{.Task.Name}}", "NUMBER": self.number, "STORE": self.store}
        if self.volume:
            environment["DATA"] = NESTED if self.storage == "nested" else "/data"
        section = {"image": self.image(world), "environment": environment, "deploy": {}}
        for path, value in copy.deepcopy(self.settings).items():
            outer, _, key = path.rpartition(".")
            section.get(outer, section)[key] = value
        if section["deploy"].get("mode") != "global":
            section["deploy"]["replicas"] = self.replicas
        section.setdefault("volumes", []).extend(filter(None, [self.volume]))
        if self.storage == "seeded":
            section["deploy"]["labels"] = {"provision.seed": "/data"}
        section["depends_on"] = {
            name: {"condition": "service_healthy"}
            for name, other in services.items()
            if other.number == self.needs
        }
        return json.loads(json.dumps(section).replace("$PORT", str(world.port + self.number)))


def write(folder, world, services, version):
    """Write a project. ``version`` is in its secret, its config and its mounted files."""
    sections = {name: service.section(world, services) for name, service in services.items()}
    files = {
        ".env": "COMPOSE_PROFILES=on",
        "app.env": f"VERSION={version}",
        "site/page": f"page {version}",
        "base.yaml": "services: {base: {labels: {extended: 'yes'}}}",
        "compose.yaml": json.dumps(
            {
                "services": sections,
                "volumes": {service.store: {} for service in services.values()},
                "networks": {"back": {}},
                "secrets": {"key": {"content": f"key {version}"}},
                "configs": {"text": {"content": f"text {version}"}},
            }
        ),
        **{f"{s.store}/sample": "sample" for s in services.values() if s.storage == "seeded"},
    }
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
