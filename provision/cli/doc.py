"""provision doc: list the modules, or document a module, a collection or one of its roles."""

from collections.abc import Iterable
from pathlib import Path
from typing import Any

import click

from provision.agent.spec import Param, Spec
from provision.cli.context import common_options, settings
from provision.cli.json_output import json_option, print_json
from provision.cli.output import table
from provision.errors import UsageError, did_you_mean
from provision.installed_ansible import ansible_command
from provision.printing import heading
lazy from provision.located import load_yaml
lazy from provision.playbook.collections import DEFAULT_PATH, Collections, split_name
lazy from provision.playbook.foreign import ForeignSpec
lazy from provision.playbook.search import find_in_role
lazy from provision.runner.catalog import catalog as load_catalog


@click.command("doc")
@click.argument("module", required=False)
@json_option
@common_options
def command(module: str | None, as_json: bool = False) -> None:
    """Show a module's documentation, or list the modules.

    For a collection, such as provision.cluster, list its roles and playbooks. For one of its roles,
    such as provision.cluster.swarm, list the variables.
    """
    catalog = load_catalog()
    if module is None:
        specs = (catalog.find(name) for name in sorted(catalog.names()))
        rows = [(spec.fqcn, spec.summary) for spec in specs if spec is not None]
        if as_json:
            print_json([{"name": name, "summary": summary} for name, summary in rows])
        else:
            table(("MODULE", "DESCRIPTION"), rows)
        return
    spec = catalog.find(module)
    if spec is None:
        if _show_from_collection(module, as_json=as_json):
            return
        raise UsageError(
            f"there is no module '{module}'",
            hint=did_you_mean(module, catalog.names()) or "run `provision doc` to list the modules",
        )
    if as_json and isinstance(spec, ForeignSpec):
        print_json(_foreign_as_json(spec))
    elif as_json:
        print_json(_module_as_json(spec))
    elif isinstance(spec, ForeignSpec):
        _show_foreign(spec)
    else:
        _show(spec)


def _show_from_collection(name: str, *, as_json: bool) -> bool:
    """Show a collection, or its role and playbook of this name. Return whether any exists."""
    installed = Collections(
        settings(click.get_current_context()).ansible.get("collections_path", DEFAULT_PATH)
    )
    installed.add_playbook(Path.cwd())
    collection, short = split_name(name) if name.count(".") > 1 else (name, "")
    folder = installed.find(collection) if collection in installed.names() else None
    if folder is None:
        return False
    roles, playbooks = installed.role_names(collection), installed.playbook_names(collection)
    if short and short not in (*roles, *playbooks):
        return False
    role = folder / "roles" / short if short in roles else None
    playbook = installed.playbook(name) if short in playbooks else None

    if as_json and short:
        entry_points = _entry_points_as_json(role) if role else []
        print_json({"name": name, "role": role, "entry_points": entry_points, "playbook": playbook})
    elif as_json:
        document = {
            "name": name,
            "folder": folder,
            "roles": [f"{collection}.{entry}" for entry in roles],
            "playbooks": [f"{collection}.{entry}" for entry in playbooks],
        }
        print_json(document)
    elif short:
        if role:
            _show_role(name, role)
        if playbook:
            click.echo(f"playbook: {playbook}")
    else:
        for title, names in (("roles", roles), ("playbooks", playbooks)):
            heading(title)
            click.echo("\n".join(f"  {collection}.{entry}" for entry in names) or "  none")
        click.echo(f"\nfolder: {folder}\ncollections path: {folder.parents[2]}")
    return True


def _entry_points(folder: Path) -> dict[str, dict[str, Any]]:
    """Return the argument specs of a role by the name of their file of tasks."""
    file = find_in_role(folder, "meta", "argument_specs") or find_in_role(folder, "meta", "main")
    return _sections(file and load_yaml(file), "argument_specs")


def _show_role(name: str, folder: Path) -> None:
    for entry_point, spec in _entry_points(folder).items():
        heading(name if entry_point == "main" else f"{name}, tasks_from: {entry_point}")
        click.echo(f"  {spec.get('short_description', '')}\n")
        _show_params(_role_params(spec), "  ")
        click.echo()
    click.echo(f"role: {folder}")


def _role_params(spec: dict[str, Any]) -> tuple[Param, ...]:
    params = []
    for name, option in _sections(spec, "options").items():
        text = option.get("description", "")
        keys = option.keys() & {"type", "elements", "required", "default", "choices"}
        params.append(
            Param(
                name,
                " ".join(map(str, text)) if isinstance(text, list) else text,
                options=_role_params(option),
                **{key: option[key] for key in keys},
            )
        )
    return tuple(params)


def _sections(parent: Any, key: str) -> dict[str, dict[str, Any]]:
    """Return the mappings below a key. `play --syntax-check` reports values of other types."""
    sections = parent.get(key) if isinstance(parent, dict) else None
    if not isinstance(sections, dict):
        return {}
    return {name: value if isinstance(value, dict) else {} for name, value in sections.items()}


def _show_foreign(spec: ForeignSpec) -> None:
    heading(spec.fqcn)
    if spec.refusal:
        click.echo(f"  {spec.refusal}: {spec.hint}")
    else:
        parameters = ansible_command("ansible-doc", spec.fqcn)
        click.echo(f"  {spec.summary}\n\nfile: {spec.path}\nparameters: {parameters}")


def _show(spec: Spec) -> None:
    heading(spec.fqcn)
    click.echo(f"  {spec.summary}\n")
    if spec.params:
        heading("parameters")
        _show_params(spec.params, "  ")
    if spec.refused:
        heading("not supported")
        for name, reason in spec.refused:
            click.echo(f"  {click.style(name, fg='cyan')}: {reason}")
    if spec.returns:
        heading("returns, in addition to changed")
        for name, text in spec.returns:
            click.echo(f"  {click.style(name, fg='cyan')}: {text}")
    check = "yes" if spec.check_mode else "no: skipped in check mode"
    click.echo(f"\ncheck mode: {check}; diff: {'yes' if spec.diff else 'no'}")
    if spec.source:
        click.echo(f"see also: {spec.source}")


def _show_params(params: Iterable[Param], indent: str) -> None:
    for param in params:
        kind = f"{param.type} of {param.elements}" if param.elements else param.type
        marks = [kind]
        if param.required:
            marks.append("required")
        elif param.default is not None:
            marks.append(f"default {param.default!r}")
        if param.choices:
            marks.append("one of " + ", ".join(str(choice) for choice in param.choices))
        if param.aliases:
            marks.append("also " + ", ".join(param.aliases))
        if param.secret:
            marks.append("never shown")
        click.echo(f"{indent}{click.style(param.name, fg='cyan')} ({'; '.join(marks)})")
        if param.doc:
            click.echo(f"{indent}    {param.doc}")
        _show_params(param.options, indent + "    ")


def _entry_points_as_json(folder: Path) -> list[dict[str, Any]]:
    return [
        {
            "name": name,
            "summary": spec.get("short_description", ""),
            "parameters": [_param_as_json(param) for param in _role_params(spec)],
        }
        for name, spec in _entry_points(folder).items()
    ]


def _foreign_as_json(spec: ForeignSpec) -> dict[str, Any]:
    return {
        "name": spec.fqcn,
        "summary": spec.summary,
        "file": None if spec.refusal else spec.path,
        "refusal": spec.refusal,
        "hint": spec.hint,
    }


def _module_as_json(spec: Spec) -> dict[str, Any]:
    return {
        "name": spec.fqcn,
        "summary": spec.summary,
        "parameters": [_param_as_json(param) for param in spec.params],
        "unsupported": dict(spec.refused),
        "returns": dict(spec.returns),
        "has_check_mode": spec.check_mode,
        "has_diff": spec.diff,
    }


def _param_as_json(param: Param) -> dict[str, Any]:
    return {
        "name": param.name,
        "description": param.doc,
        "type": param.type,
        "elements": param.elements,
        "is_required": param.required,
        "default": param.default,
        "choices": list(param.choices or ()),
        "aliases": list(param.aliases),
        "is_secret": param.secret,
        "parameters": [_param_as_json(option) for option in param.options],
    }
