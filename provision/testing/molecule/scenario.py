"""Turn the settings of a scenario into steps, arguments and environment variables."""

import configparser
import glob
import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path
from typing import Any

import yaml

from provision.errors import did_you_mean
from provision.galaxy.checkout import Checkout, requirement_files, yaml_files
from provision.inventory.vault import Vault
from provision.invocation.environment import Environment
from provision.testing.discovery import SCENARIO_FILE
from provision.testing.molecule import config, platforms, playbooks
from provision.testing.molecule.images import Images
from provision.testing.molecule.inventory import ScenarioInventory

_SEQUENCE = ("prepare", "converge", "idempotence", "side_effect", "verify", "cleanup")
_CONVERGING = ("converge", "idempotence", "check")
_AUTOMATIC = ("dependency", "syntax", "create", "destroy")
_VERIFIERS = ("ansible", "testinfra", "goss", "inspec")
_IRRELEVANT = (
    "ansible.executor.args.ansible_navigator", "dependency.options.ignore-certs",
    "driver.name", "log", "prerun", "provisioner.log", "provisioner.name", "role_name_check",
    "scenario.name", "dependency.options.force", "dependency.options.ignore-errors",
    *(f"scenario.{n}_sequence" for n in ("check", "cleanup", "converge", "create", "destroy")),
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class Step:
    """An entry of the test sequence, with its playbooks. The step ``testinfra`` has test files."""

    name: str
    files: Sequence[Path]


class Scenario:
    """A scenario that is ready to run. Its own mistakes are found here, before any node exists.

    Parameters:
        scratch: a private folder, which is Molecule's ephemeral directory.
        releases, images: see ``platforms.select``.
        groups: more groups that contain all platforms.

    Attributes:
        notes: what the test does not honor.
        platforms: the hosts that get a node or a container. ``use_inventories`` completes them.
        arguments, pytest_arguments: the options of the runner for converge, and of testinfra.
        stand_ins: the system or existing node that stands for each platform, once it is chosen.
        is_for_localhost: whether all plays of converge name only localhost.
        replaces_skipped_tags: whether the scenario's tags are skipped instead of Molecule's.
        variables, verifier_variables: the environment of all steps, and more for `verify`.

    Raises:
        DataError: the scenario is not valid.
    """

    def __init__(
        self,
        folder: Path,
        scratch: Path,
        releases: Sequence[str] = (),
        groups: Sequence[str] = (),
        images: Images | None = None,
    ) -> None:
        self.folder, self.scratch = folder.resolve(), scratch
        self._releases, self._images = releases, images
        self.project = config.project_of(self.folder)
        self.checkout = Checkout.around(self.folder)
        self.notes: list[str] = []
        self.stand_ins: dict[str, str] = {}
        self.variables = self._molecule_variables()
        self._config = settings = config.read(self.folder, os.environ | self.variables)
        with Environment(self.folder, self.variables).exported():  # for lookups in Dockerfile.j2
            self.platforms = platforms.select(settings, releases, self.notes, images)
        self.inventory = ScenarioInventory(
            Path(self.variables["MOLECULE_INVENTORY_FILE"]), settings, self.platforms, self.notes
        )
        self.inventory.declare(groups)
        self._verifier = settings.get("verifier.name", "ansible")
        self._tests = self.folder / settings.get("verifier.directory", "tests")
        self.variables |= {
            "MOLECULE_DEPENDENCY_NAME": settings.get("dependency.name", "galaxy"),
            "MOLECULE_DRIVER_NAME": settings.get("driver.name", "default"),
            "MOLECULE_VERIFIER_NAME": self._verifier,
            "MOLECULE_VERIFIER_TEST_DIRECTORY": str(self._tests),
            "ANSIBLE_CONFIG": str(self._write_ansible_cfg()),
            **_as_text(settings.mapping("provisioner.env", "ansible.env")),
        }
        self.verifier_variables = _as_text(settings.mapping("verifier.env"))
        for name, value in (self.variables | self.verifier_variables).items():
            if not name or "=" in name or "\0" in name + value:
                raise settings.error(f"env cannot set {name!r}", "write NAME: VALUE")
        self._options = dict(settings.mapping("provisioner.options"))
        if self._options.pop("inventory", None):
            self.notes.append("as in Molecule, provisioner.options.inventory has no effect")
        self.replaces_skipped_tags = "skip-tags" in self._options
        self.arguments = self.arguments_of(Step("converge", ()))
        self.pytest_arguments = _as_options(settings.mapping("verifier.options"))
        self.steps = self._steps()
        converging = [file for s in self.steps if s.name in _CONVERGING for file in s.files]
        self.is_for_localhost = bool(converging) and all(
            map(playbooks.is_for_localhost, converging)
        )
        self._lifecycle = {name: self._playbook(name) for name in ("create", "destroy")}
        if settings.get("ansible.executor.backend", "") == "ansible-navigator":
            self.notes.append("the playbooks run without ansible-navigator and its image")
        self.requirements = self._requirements()
        settings.ignore(*_IRRELEVANT)
        if unused := [*settings.unread()]:
            self.notes.append(f"the test does not use the scenario's {', '.join(unused)}")
        resolved = settings.data | {"platforms": [entry.settings for entry in self.platforms]}
        (scratch / SCENARIO_FILE).write_text(yaml.safe_dump(resolved), encoding="utf-8")

    @property
    def teardown(self) -> list[Step]:
        """Return the last steps, which remove what the scenario has created outside of nodes."""
        return [*takewhile(lambda s: s.name in ("cleanup", "destroy"), self.steps[::-1])][::-1]

    @property
    def untested_platforms(self) -> list[str]:
        names = [str(entry["name"]) for entry in self._config.get("platforms", list[Any]())]
        return [name for name in names if all(p.name != name for p in self.platforms)]

    @property
    def all_arguments(self) -> set[tuple[str, ...]]:
        """Return each result that ``arguments_of`` can have."""
        return {self.arguments_of(Step(name, ())) for name in ("converge", "create", "verify")}

    def arguments_of(self, step: Step) -> tuple[str, ...]:
        """Return the runner's options. As in Molecule, only converge's playbook gets `become`."""
        options = {} if step.name in ("create", "destroy") else dict(self._options)
        if step.name not in _CONVERGING and Step("converge", step.files) not in self.steps:
            options.pop("become", None)
        keys = ("provisioner.ansible_args", "ansible.executor.args.ansible_playbook")
        return (*_as_options(options), *self._config.words(*keys))

    def use_inventories(self, sources: Sequence[str], vault: Vault | None) -> None:
        """Complete the platforms and steps, given the values of --inventory in ``arguments``."""
        self.inventory.add_sources(sources, self._releases, vault, self._images)
        sequence = self._config.words("scenario.test_sequence") or _AUTOMATIC
        create, destroy = (files if n in sequence else [] for n, files in self._lifecycle.items())
        if self.platforms or not self.is_for_localhost:  # They would create and remove machines.
            names = ", ".join(file.name for file in (*create, *destroy))
            folder = self.scratch / "provision-create"
            create, destroy = playbooks.inventory_part(create[0], folder) if create else [], []
            if names:
                rest = ", except for the tasks that write the inventory" if create else ""
                self.notes.append(f"the test does not use the scenario's {names}{rest}")
        steps = [Step("create", create), *self.steps, Step("destroy", destroy)]
        self.steps = [step for step in steps if step.files]

    def require_verifier(self) -> None:
        """Raise DataError if the scenario has checks that provision cannot run."""
        sequence = self._config.words("scenario.test_sequence") or _SEQUENCE
        is_used = any(entry.startswith("verify") for entry in sequence)
        is_supported = self._verifier in ("ansible", "testinfra")
        if is_supported or not is_used or not self._config.get("verifier.enabled", True):
            return
        hint = "add --no-tests to run the other steps, or --tests PATH to use testinfra"
        if self._verifier in _VERIFIERS:
            raise self._config.error(f"the verifier {self._verifier} is not supported", hint)
        hint = did_you_mean(self._verifier, _VERIFIERS) or hint
        raise self._config.error(f"there is no verifier {self._verifier!r}", hint)

    def _molecule_variables(self) -> dict[str, str]:
        file = self.project / os.environ.get("MOLECULE_ENV_FILE", ".env.yml")
        return _as_text(
            (config.read_mapping(file) if file.is_file() else {})
            | {
                "MOLECULE_DEBUG": False,
                "MOLECULE_ENV_FILE": file,
                "MOLECULE_EPHEMERAL_DIRECTORY": self.scratch,
                "MOLECULE_FILE": self.scratch / SCENARIO_FILE,
                "MOLECULE_INSTANCE_CONFIG": self.scratch / "instance_config.yml",
                "MOLECULE_INVENTORY_FILE": self.scratch / "inventory" / "ansible_inventory.yml",
                "MOLECULE_PROJECT_DIRECTORY": self.project,
                "MOLECULE_PROVISIONER_NAME": "ansible",
                "MOLECULE_SCENARIO_DIRECTORY": self.folder,
                "MOLECULE_SCENARIO_NAME": self.folder.name,
                "MOLECULE_STATE_FILE": self.scratch / "state.yml",
            }
        )

    def _write_ansible_cfg(self) -> Path:
        """Write the file that replaces the project's and the user's, as it does in Molecule."""
        parser = configparser.ConfigParser(interpolation=None, strict=False)
        folders = {"library": "library", "filter_plugins": "plugins/filter", "roles_path": "roles"}
        defaults = {k: self.project / v for k, v in folders.items() if (self.project / v).is_dir()}
        if "roles_path" in defaults:
            defaults["roles_path"] = Path(f"{defaults['roles_path']}:~/.ansible/roles")
        parser.read_dict({"defaults": defaults, "ssh_connection": {"pipelining": True}})
        for name, values in self._config.mapping(
            "provisioner.config_options", "ansible.cfg"
        ).items():
            section = self._config.typed(f"config_options.{name}", values, dict[str, Any]())
            parser.read_dict({name: _as_text(section)})
        with (self.scratch / "ansible.cfg").open("w", encoding="utf-8") as file:
            parser.write(file)
        return Path(file.name)

    def _requirements(self) -> list[Path]:
        settings = self._config
        if not settings.get("dependency.enabled", True):
            return []
        names = [settings.get(f"dependency.options.{k}-file", "") for k in ("role", "requirements")]
        named = [folder / name for name in names for folder in (self.project, self.folder)]
        return [
            *(file.resolve() for file in named if file.is_file()),
            *yaml_files(self.folder, "requirements", "collections"),
            *requirement_files([self.project, *self.checkout.folders]),
        ]

    def _steps(self) -> list[Step]:
        entries = [e.split() for e in self._config.words("scenario.test_sequence") or _SEQUENCE]
        entries = [[words[0].replace("-", "_"), *words[1:]] for words in entries if words]
        known = (*_SEQUENCE, *_AUTOMATIC, "check", "lint")
        steps: list[Step] = []
        for number, (name, *words) in enumerate(entries):
            if name not in known:
                hint = did_you_mean(name, known) or f"use one of: {', '.join(known)}"
                raise self._config.error(f"test_sequence has the unknown step {name!r}", hint)
            earlier = [entry[0] for entry in entries[:number]]
            if name == "idempotence" and "converge" not in earlier:
                raise self._config.error(
                    "test_sequence has idempotence before converge", "put converge first"
                )
            if name == "prepare" and earlier.count(name) >= max(earlier.count("create"), 1):
                continue  # Molecule prepares a machine only once.
            takes_files = name in ("side_effect", "verify")
            if words and not takes_files:
                self.notes.append(f"as in Molecule, the step {name} ignores {' '.join(words)}")
            files = [self._existing(word) for word in words if takes_files]
            if name == "create" and ["create"] in entries[:number]:
                self.notes.append(
                    "the nodes are created only once, although test_sequence repeats it"
                )
            elif name == "verify":
                steps.append(self._verification(files))
            elif name in _CONVERGING:
                steps.append(Step(name, self._converge()))
            elif name in _SEQUENCE and not (name == "cleanup" and ["create"] in entries[number:]):
                steps.append(Step(name, files or self._playbook(name)))
        if not any(step.files for step in steps):
            raise self._config.error("test_sequence runs no playbook", "add the step converge")
        return [step for step in steps if step.files]

    def _converge(self) -> list[Path]:
        files = self._playbook("converge") or yaml_files(self.folder, "playbook")
        return files or [self._existing("converge.yml")]

    def _playbook(self, step: str) -> list[Path]:
        driver = self.variables["MOLECULE_DRIVER_NAME"]
        sections = (f"provisioner.playbooks.{driver}", "provisioner.playbooks", "ansible.playbooks")
        names = [self._config.get(f"{section}.{step}", "") for section in sections]
        if not (name := next(filter(None, names), "")):
            return yaml_files(self.folder, step)[:1]
        if step == "converge" or (self.folder / name).exists():
            return [self._existing(name)]
        if name != f"{step}.yml":
            self.notes.append(f"{step} does not run, because {name} does not exist")
        return []

    def _existing(self, name: str) -> Path:
        if not (self.folder / name).exists():
            raise self._config.error(
                f"the scenario needs {os.path.relpath(self.folder / name)}, which does not exist",
                "create it, or correct its name in provisioner.playbooks or test_sequence",
            )
        return Path(os.path.normpath(self.folder / name))

    def _verification(self, files: Sequence[Path]) -> Step:
        if not self._config.get("verifier.enabled", True):
            step, reason = Step("verify", []), "its verifier is disabled"
        elif self._verifier == "ansible":
            step, reason = Step("verify", files or self._playbook("verify")), "it has no verify.yml"
            if yaml_files(self.folder, "verify"):
                reason = "its settings name a missing playbook instead of verify.yml"
            elif _tests_in(self._tests):
                reason += ", and its tests need `verifier: {name: testinfra}`"
        elif self._verifier == "testinfra":
            tests = [test for path in files or [self._tests] for test in _tests_in(path)]
            for pattern in self._config.words("verifier.additional_files_or_dirs"):
                names = glob.glob(pattern, root_dir=self._tests)  # noqa: PTH207 - it may have `..`
                tests += [self._tests / name for name in sorted(names)]
            step, reason = Step("testinfra", tests), f"{os.path.relpath(self._tests)} has no tests"
            reason += " named test_*.py" if self._tests.is_dir() else ": it does not exist"
        else:
            step, reason = Step("verify", []), f"the verifier {self._verifier} is not supported"
        if not step.files:
            self.notes.append(f"nothing verifies the scenario's result, because {reason}")
        return step


def _tests_in(path: Path) -> list[Path]:
    if path.is_file():
        return [path]
    folders = os.walk(os.path.normpath(path), followlinks=True)
    return sorted(test for folder, _, _ in folders for test in Path(folder).glob("test_*.py"))


def _as_text(values: Mapping[str, Any]) -> dict[str, str]:
    return {str(name): "" if value is None else str(value) for name, value in values.items()}


def _as_options(values: Mapping[str, Any]) -> list[str]:
    options = []
    for key, value in values.items():
        name = str(key).replace("_", "-")
        option = f"-{name}" if len(set(name)) == 1 else f"--{name}"  # such as -s and -vvv
        if value is True:
            options.append(option)
        elif value is not None and value is not False:
            options += [
                option,
                json.dumps(value, default=str) if isinstance(value, dict) else str(value),
            ]
    return options
