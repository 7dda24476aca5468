"""Generate pages of the documentation; see scripts/generate-docs."""

from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from provision.agent.spec import Param, Spec
from provision.invocation.known_settings import SETTINGS
from provision.playbook.keywords import KEYWORDS
from provision.runner.catalog import catalog as module_catalog
from provision.templating.fallbacks import FALLBACKS
from provision.templating.filters import FILTERS
from provision.templating.lookups import LOOKUPS
from provision.templating.tests import TESTS
from tests.compat.case import all_cases
from tests.differential.differences import all_differences
from tests.reference import commands, environment, project_file
from tests.reference.markdown import NOTE, replace_table, table

_LEVELS = ("play", "role", "block", "task", "handler")


def pages(root: Path) -> dict[Path, str]:
    """Return the content of each generated page by its path."""
    folder = root / "docs" / "reference"
    runner, compatibility = folder / "runner.md", folder / "compatibility.md"
    return {
        folder / "commands.md": "\n".join(commands.page()) + "\n",
        folder / "provision-yaml.md": "\n".join(project_file.page()) + "\n",
        folder / "environment.md": "\n".join(environment.page()) + "\n",
        folder / "keywords.md": "\n".join(_keywords()) + "\n",
        folder / "modules.md": "\n".join(_modules()) + "\n",
        folder / "filters.md": "\n".join(_filters()) + "\n",
        runner: _with_settings(runner.read_text(encoding="utf-8")),
        compatibility: _with_differences(compatibility.read_text(encoding="utf-8")),
    }


def _keywords() -> Iterator[str]:
    yield from ("# Keywords", "", NOTE)
    yield "This page lists the playbook keywords and where you can use them.\n"
    yield (
        "A keyword whose template gives `omit` counts as not written. If `dry_run` is undefined,\n"
        'a task with `check_mode: "{{ dry_run | default(omit) }}"` takes the value of its block,\n'
        "import, role or play, or else of the command line. A connection variable that is `omit`\n"
        "leaves the choice to the keyword. A list or a mapping drops an entry that is `omit`.\n"
        "Conditions cannot be `omit`, and `hosts` and `loop` read it as an empty list.\n"
        "As in Ansible, `omit` in `delegate_to` runs the task on its own host, even if its block\n"
        "has a `delegate_to`.\n"
    )
    yield from table(
        ("keyword", *_LEVELS, ""),
        (
            (f"`{k.name}`", *("•" if level in k.levels else "" for level in _LEVELS), k.doc)
            for k in sorted(KEYWORDS, key=lambda k: k.name)
        ),
    )


def _modules() -> Iterator[str]:
    catalog = module_catalog()
    specs: list[Spec] = []
    for name in catalog.names():
        spec = catalog.find(name)
        assert spec is not None
        specs.append(spec)
    yield from ("# Modules", "", NOTE)
    yield from table(
        ("module", "check mode", "diff", ""),
        (
            (
                f"[`{s.fqcn}`](#{_anchor(s.fqcn)})",
                _yes_or_no(s.check_mode),
                _yes_or_no(s.diff),
                s.summary,
            )
            for s in specs
        ),
    )
    for spec in specs:
        yield from ("", f"## {spec.fqcn}", "", spec.summary, "")
        if spec.params:
            yield from table(("parameter", "type", "default", ""), _params(spec.params, ""))
        if spec.refused:
            yield ""
            yield from table(
                ("not supported", ""), ((f"`{n}`", reason) for n, reason in spec.refused)
            )
        if spec.returns:
            yield ""
            yield from table(("returns", ""), ((f"`{n}`", text) for n, text in spec.returns))


def _params(params: Iterable[Param], prefix: str) -> Iterator[tuple[Any, ...]]:
    for param in params:
        name = prefix + param.name
        kind = f"{param.type} of {param.elements}" if param.elements else param.type
        default = "required" if param.required else _literal(param.default)
        doc = [param.doc]
        if param.choices:
            doc.append("One of " + ", ".join(_choice(choice) for choice in param.choices) + ".")
        if param.aliases:
            doc.append("Also " + ", ".join(f"`{alias}`" for alias in param.aliases) + ".")
        yield f"`{name}`", kind, default, " ".join(part for part in doc if part)
        yield from _params(param.options, f"{name}.")


def _choice(value: Any) -> str:
    return f"`{value}`" if str(value).isprintable() else f"`{value!r}`"


def _literal(value: Any) -> str:
    return "" if value is None else f"`{value!r}`"


def _filters() -> Iterator[str]:
    yield from ("# Filters, tests, lookups", "", NOTE)
    for title, plugins in (("Filters", FILTERS), ("Tests", TESTS), ("Lookups", LOOKUPS)):
        yield from (f"## {title}", "", _names(plugins), "")
        full_names = [name for name in sorted(plugins) if _needs_full_name(name, plugins)]
        if full_names:
            yield from (
                "By their full names only:",
                "",
                ", ".join(f"`{n}`" for n in full_names),
                "",
            )
    yield "Names with a collection, such as `ansible.builtin.combine`, work as well."
    yield from ("", "## Filters and tests of collections", "")
    yield "If their collection is not installed, provision uses its own version of these."
    yield "`json_query` and the address filters need the"
    yield "[extra `filters`](runner.md#filters-of-collections)."
    for kind, functions in FALLBACKS.items():
        yield from ("", f"{kind.title()}s: " + ", ".join(f"`{name}`" for name in sorted(functions)))


def _needs_full_name(name: str, plugins: Mapping[str, Any]) -> bool:
    collection, _, short_name = name.rpartition(".")
    return (
        collection not in ("", "ansible.builtin") and plugins.get(short_name) is not plugins[name]
    )


def _names(plugins: Mapping[str, Any]) -> str:
    return ", ".join(f"`{name}`" for name in sorted(plugins) if "." not in name)


def _with_differences(page: str) -> str:
    differences = ((case.differs, f"`{case.name}`") for case in all_cases() if case.differs)
    page = replace_table(
        page, "differences", ("what differs, and why", "the case that shows it"), differences
    )
    of_modules = sorted((found.subject, found.text) for found in all_differences())
    return replace_table(page, "modules", ("where", "what differs, and why"), of_modules)


def _with_settings(page: str) -> str:
    settings = ((f"`{s.key}`", f"`[{s.section}]`", f"`{s.variable}`", s.doc) for s in SETTINGS)
    return replace_table(page, "settings", ("setting", "section", "variable", "as"), settings)


def _anchor(fqcn: str) -> str:
    return fqcn.replace(".", "")


def _yes_or_no(value: bool) -> str:
    return "yes" if value else "no"
