"""Rules of this project that no other tool checks."""

import ast
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).parents[2]
AGENT = sorted((ROOT / "provision" / "agent").rglob("*.py"))


def test_packages_import_only_lower_packages() -> None:
    linter = Path(sys.executable).with_name("lint-imports")
    process = subprocess.run([linter], cwd=ROOT, capture_output=True, text=True)
    assert process.returncode == 0, process.stdout


@pytest.mark.parametrize("file", AGENT, ids=lambda file: str(file.relative_to(ROOT)))
def test_agent_is_python_3_7_and_standard_library(file: Path) -> None:
    tree = ast.parse(file.read_text(), feature_version=(3, 7))
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            names = [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom) and node.level != 1:  # A sibling is in the agent.
            names = [node.module or ""]
        else:
            continue
        for name in names:
            top_package = name.partition(".")[0]
            is_agent_module = name == "provision.agent" or name.startswith("provision.agent.")
            assert is_agent_module or top_package in sys.stdlib_module_names, f"imports {name}"


def test_help_imports_no_slow_library() -> None:
    """`provision --help` spends most of its time on imports."""
    code = (
        "import sys\n"
        "from provision.cli.app import run\n"
        "run(['--help'])\n"
        "print(*sorted(m for m in sys.modules if '.' not in m))"
    )
    process = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True
    )
    loaded_modules = set(process.stdout.splitlines()[-1].split())
    assert "click" in loaded_modules
    assert not loaded_modules & {"paramiko", "fabric", "docker", "jinja2", "yaml", "rich", "pytest"}


@pytest.mark.parametrize(("lock", "extras"), [("runtime", ()), ("development", ("dev",))])
def test_every_dependency_is_locked_with_hashes(lock: str, extras: tuple[str, ...]) -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    dependencies = [*project["project"]["dependencies"], *project["dependency-groups"]["build"]]
    for extra in extras:
        dependencies += project["project"]["optional-dependencies"][extra]
    text = (ROOT / "requirements" / f"{lock}.txt").read_text()
    entries = re.findall(r"^([\w.-]+)==([\w.]+)(.*(?:\n    --hash=sha256:.*)+)", text, re.M)
    assert len(entries) == len(re.findall(r"^\w", text, re.M)), "an entry has no hash"
    assert "://" not in text, "an index is named"
    locked_versions = {name: version for name, version, _ in entries}
    for requirement in map(Requirement, dependencies):
        version = locked_versions.get(canonicalize_name(requirement.name), "")
        assert version and requirement.specifier.contains(version), f"`make lock`: {requirement}"


MAY_CREATE_TEMPLATES = {
    "cli/run.py",  # arguments of the module
    "commands/variables.py",  # -e
    "cluster/cluster.py",  # constants
    "cluster/inventories/merged.py",  # a constant
    "cluster/inventories/rehearsal.py",  # a constant
    "cluster/inventories/secrets.py",  # a constant that cannot be decrypted
    "rehearsal/choice/variables.py",  # expressions in the files of the project
    "runner/actions/template.py",
    "runner/foreign/variable_manager.py",  # passes the trust of the user's text to ansible-core
    "runner/variables/vars_prompt.py",
    "inventory/ini_format.py",
    "inventory/plugins.py",
    "inventory/script.py",
    "inventory/sources.py",
    "inventory/substitutes.py",
    "inventory/toml_format.py",
    "inventory/variable_files.py",
    "located.py",
    "templating/values.py",  # copies text that is a template already
    "playbook/actions.py",
    "playbook/arguments.py",
    "playbook/plays.py",
    "testing/molecule/images.py",  # a scenario's Dockerfile.j2 and its variables
    "templating/lookups/files.py",  # template files
    "runner/task/registration.py",  # It keeps the trust of the text that it puts in braces.
    "templating/templar.py",  # values decrypted with the user's password
    "templating/template_files.py",  # ansible_managed, a setting of the user
    "runner/variables/vars_plugins.py",  # only text that the user's plugin marks as trusted
}
"""Files that may mark text as a template, because they read it from a user of this machine."""


def test_only_text_of_this_machines_users_can_be_a_template() -> None:
    """Add a file to MAY_CREATE_TEMPLATES only if no node or template can produce its input."""
    marking_files = set()
    for file in (ROOT / "provision").rglob("*.py"):
        name = str(file.relative_to(ROOT / "provision"))
        for call in ast.walk(ast.parse(file.read_text())):
            if not isinstance(call, ast.Call):
                continue
            function = getattr(call.func, "id", None) or getattr(call.func, "attr", None)
            options = {
                keyword.arg: getattr(keyword.value, "value", None) for keyword in call.keywords
            }
            is_marked = function in (
                "LocatedStr",
                "DecryptedText",
                "VaultText",
                "trust",
                "FallbackTemplate",
            )
            if (is_marked and options.get("unsafe") is not True) or options.get("trusted") is True:
                marking_files.add(name)
            # Templates and expressions are compiled in one place, which checks them.
            if function in ("from_string", "compile_expression", "eval", "exec"):
                assert name == "templating/compiler.py", name
            if function in ("code_of", "from_code"):  # The second loads what templates include.
                assert name in ("templating/compiler.py", "templating/template_files.py"), name
    assert marking_files == MAY_CREATE_TEMPLATES


MAY_COMPARE_DRIVERS = {
    "cli/machine/create.py",  # It translates the names that docker-machine has for drivers.
    # These compare the names of Molecule's drivers.
    "testing/molecule/images.py",
    "testing/molecule/platforms.py",
}
DRIVER_NAME = re.compile(
    r"'(docker|vagrant|static)'|SERVER_DRIVER|(Docker|Vagrant|Static)Driver\b(?!\()"
)


def compares_a_driver(source: str) -> bool:
    """Return whether code tests a driver against a built-in one, or looks it up in a table."""
    tree = ast.parse(source)
    constants = {
        ast.unparse(node.targets[0] if isinstance(node, ast.Assign) else node.target): node.value
        for node in tree.body
        if isinstance(node, ast.Assign | ast.AnnAssign) and node.value
    }
    for definition in tree.body:
        for node in ast.walk(definition):
            match node:
                case ast.Compare() | ast.Subscript():
                    parts = [node]
                case ast.Call(ast.Name("isinstance") | ast.Attribute(attr="get" | "startswith")):
                    parts = [node]
                case ast.Match(subject, cases):
                    parts = [subject, *(case.pattern for case in cases)]
                case _:
                    continue
            names = [n.id for part in parts for n in ast.walk(part) if isinstance(n, ast.Name)]
            parts += [constants[name] for name in names if name in constants]
            text = " ".join(map(ast.unparse, parts))
            # "docker" is also a program, and "static" a state of systemd's units.
            is_about_drivers = "driver" in f"{getattr(definition, 'name', '')} {text}".lower()
            if is_about_drivers and DRIVER_NAME.search(text):
                return True
    return False


@pytest.mark.parametrize(
    "source",
    [
        "cluster.driver.name == 'docker'",
        "state.driver not in ('vagrant', None)",
        "node.driver != SERVER_DRIVER",
        "isinstance(main, StaticDriver)",
        "USERS = {'docker': 'root'}\nUSERS.get(machine.driver)",
        "match driver.name:\n case 'vagrant': pass",
        "def choose_driver(name): return name == 'static'",
    ],
)
def test_comparisons_with_a_driver_are_recognized(source: str) -> None:
    assert compares_a_driver(source)


def test_only_machines_compares_the_names_of_drivers() -> None:
    """A driver of another package would silently take one branch. Ask for a capability instead."""
    package = ROOT / "provision"
    sources = {str(file.relative_to(package)): file.read_text() for file in package.rglob("*.py")}
    comparing_files = {
        name
        for name, source in sources.items()
        if not name.startswith("machines/") and "driver" in source.lower()
        if DRIVER_NAME.search(source.replace('"', "'")) and compares_a_driver(source)
    }
    assert comparing_files == MAY_COMPARE_DRIVERS


def test_no_file_names_a_package_mirror() -> None:
    """The project must work with the registries and mirrors that its users have configured."""
    tracked_files = subprocess.run(
        ["git", "ls-files"], cwd=ROOT, capture_output=True, text=True, check=True
    ).stdout.split()
    mirror = re.compile(r"https?://(deb|security|snapshot|archive)\.debian\.org|pypi\.org/simple")
    for name in tracked_files:
        path = ROOT / name
        if path.suffix in {".md", ".py", ".yml", ".j2", ".toml", ".sh", ""} and path.is_file():
            text = path.read_text(encoding="utf-8", errors="replace")
            assert name == "tests/unit/test_project_rules.py" or not mirror.search(text), name


def test_functions_do_not_use_a_command_instead_of_a_function_of_the_same_name() -> None:
    """A click command is callable and truthy, so neither mypy nor an `if` reveals the mistake."""
    mistakes = []
    for path in (ROOT / "provision" / "cli").rglob("*.py"):
        tree = ast.parse(path.read_text(encoding="utf-8"))
        functions = [node for node in tree.body if isinstance(node, ast.FunctionDef)]
        commands = {
            function.name
            for function in functions
            if any(
                ast.unparse(part).partition("(")[0].endswith(".command")
                for part in function.decorator_list
            )
        }
        for function in functions:
            local_names, used_names = set[str](), set[str]()
            for node in [node for part in function.body for node in ast.walk(part)]:
                if isinstance(node, ast.ImportFrom):
                    local_names |= {alias.asname or alias.name for alias in node.names}
                elif isinstance(node, ast.Name):
                    (used_names if isinstance(node.ctx, ast.Load) else local_names).add(node.id)
            local_names |= {node.arg for node in ast.walk(function) if isinstance(node, ast.arg)}
            mistakes += [
                f"{path.name}: {function.name}: {name}"
                for name in used_names & commands - local_names
            ]
    assert mistakes == []


def test_ruff_checks_python_programs_without_a_suffix() -> None:
    ruff = Path(sys.executable).with_name("ruff")
    checked_files = subprocess.run(
        [ruff, "check", "--show-files", "."], cwd=ROOT, capture_output=True, text=True, check=True
    ).stdout.splitlines()
    programs = [
        file.resolve()
        for folder in ("ci", "images", "playbooks", "scripts")
        for file in (ROOT / folder).rglob("*")
        if file.is_file() and re.match(rb"#!.*python", file.read_bytes())
    ]
    assert programs
    assert set(programs) - {Path(name).resolve() for name in checked_files} == set()


DIARY = re.compile(
    r"\*\*not reached\*\*|\| goal \||\b(?:is|are|was|were) tested (?:by hand|manually|again)\b"
    r"|\bour (?:test )?machines?\b|\b(?:we|I) (?:found|measured|ran|saw|tested|tried)\b"
    r"|\b(?:on|since|as of) 20\d\d-\d\d-\d\d\b|(?<![\w\[/])issue #?\d+\b",
    re.IGNORECASE,
)
"""Phrases of a work log: goals, trials, dates and issue numbers."""


def test_pages_describe_the_product_and_not_the_work_on_it() -> None:
    pages = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("playbooks/**/*.md")]
    phrases = [
        f"{page.relative_to(ROOT)}: {phrase}"
        for page in pages
        for phrase in DIARY.findall(" ".join(page.read_text(encoding="utf-8").split()))
    ]
    assert phrases == []
