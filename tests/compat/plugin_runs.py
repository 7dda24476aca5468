"""List the installed plugins, and run a project with both ansible-playbook and provision."""

import os
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from tests.compat import ansible_venv

PROJECT = Path(__file__).with_name("plugin_project")
TOOLS = ("ansible", "provision")
COLLECTIONS = {
    "ansible.builtin": "ansible",
    "ansible.posix": "ansible_collections/ansible/posix",
    "community.general": "ansible_collections/community/general",
}
LIBRARIES = (
    "ara[server]>=1.8",
    "elastic-apm",
    "opentelemetry-exporter-otlp",
    "opentelemetry-sdk",
    "prettytable",
    "python-logstash",
)
"""ARA, and the packages without which other callbacks disable themselves."""


@dataclass
class Runner:
    """Runs both tools with the same release of ansible-core, each in a new copy of the project."""

    folder: Path
    newest: bool

    def plugins(self, kind: str) -> dict[str, Path]:
        """Return the files of the installed plugins of one kind, by full name."""
        venv = ansible_venv.program("python", newest=self.newest).parents[1]
        (site,) = venv.glob("lib/*/site-packages")
        return {
            f"{collection}.{file.stem}": file
            for collection, folder in COLLECTIONS.items()
            for file in sorted((site / folder / "plugins" / kind).glob("[!_]*.py"))
        }

    def libraries(self, tool: str = "ansible") -> Path:
        """Return a folder for ``PYTHONPATH`` that has the ``LIBRARIES`` for a tool's Python."""
        return ansible_venv.libraries(LIBRARIES, newest=self.newest or tool == "provision")

    @property
    def project(self) -> Path:
        """The folder of a run. Both tools use the same, so that paths in their output are equal."""
        return self.folder / "project"

    def run(
        self,
        tool: str,
        *arguments: str,
        files: Mapping[str, str] | None = None,
        variables: Mapping[str, str] | None = None,
    ) -> subprocess.CompletedProcess[str]:
        """Run a tool. Files that start with ``#!`` are executable."""
        shutil.rmtree(self.project, ignore_errors=True)
        shutil.copytree(PROJECT, self.project)
        for name, text in {"ansible.cfg": "", **(files or {})}.items():
            path = self.project / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
            path.chmod(0o755 if text.startswith("#!") else 0o644)
        provision, environment = ansible_venv.provision_with(newest=self.newest)
        command = [*provision, "play"]
        if tool == "ansible":
            command = [str(ansible_venv.program("ansible-playbook", newest=self.newest))]
        # No variable of the user may point a callback at a real service.
        environment = {"PATH": os.environ["PATH"], **environment}
        for name, value in (variables or {}).items():
            is_list = name in ("PATH", "PYTHONPATH") and name in environment
            environment[name] = f"{value}:{environment[name]}" if is_list else value
        return subprocess.run(
            [*command, "-i", "hosts", "--forks", "1", *arguments],
            cwd=self.project,
            env={"HOME": str(self.project), "LC_ALL": "C.UTF-8", **environment},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=600,
        )
