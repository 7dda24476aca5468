"""``validate_argspec``: check a play's variables against the specification beside its playbook."""

from dataclasses import replace
from pathlib import Path
from typing import Any

from provision.agent.spec import FALSE_WORDS, TRUE_WORDS
from provision.errors import Location, PlaybookError, did_you_mean
from provision.located import LocatedDict, location_of
from provision.playbook.context import LoadState, playbook_variables, render_early
from provision.playbook.expressions import is_template
from provision.playbook.model import Settings, Task
from provision.playbook.role_metadata import check_options
from provision.playbook.values import key_location
from provision.templating import OMIT

_KEYWORD = "validate_argspec"
_EXTENSIONS = (".yml", ".yaml", ".json")


def validation_task(
    play: LocatedDict, path: Path, settings: Settings, state: LoadState, at: Location
) -> Task | None:
    """Return the task that checks a play's variables, or None if the play asks for none.

    Raises:
        PlaybookError: the specification is missing or has an error.
    """
    at = key_location(play, _KEYWORD, at)
    name = _spec_name(play, path, state, at)
    if name is None:
        return None
    file = _metadata_file(path, at)
    options = _options(state.read_yaml(file), name, file)
    context = {"type": "play", "name": name, "argument_spec_name": name, "path": str(file)}
    return Task(
        at=at,
        name=f"Validating arguments against arg spec {name}",
        action="validate_argument_spec",
        args={"argument_spec": options, "validate_args_context": context},
        settings=replace(settings, tags=settings.tags or ("always",)),
        file=path,
    )


def _spec_name(play: LocatedDict, path: Path, state: LoadState, at: Location) -> str | None:
    def rendered(key: str) -> Any:
        layers = (playbook_variables(path.parent), state.extra_vars, state.play_vars)
        hint = "use only -e and the play's vars"
        value = play.get(key)
        return render_early(key, value, layers, at, hint) if is_template(value) else value

    value = rendered(_KEYWORD)
    word = str(value).lower()
    if not value or value is OMIT or word in FALSE_WORDS:
        return None
    if not isinstance(value, bool | str):
        raise PlaybookError(f"{_KEYWORD} must be true, false or a name, not {value!r}", at=at)
    name = rendered("name") if word in TRUE_WORDS else value
    if not name:
        raise PlaybookError(
            f"{_KEYWORD} is true, but the play has no name that selects a specification",
            at=at,
            hint=f"give the play a name, or write `{_KEYWORD}: NAME`",
        )
    return str(name)


def _metadata_file(playbook: Path, at: Location) -> Path:
    stem = playbook.stem if playbook.suffix in _EXTENSIONS else playbook.name
    for extension in (*_EXTENSIONS, ""):
        file = playbook.absolute().with_name(f"{stem}.meta{extension}")
        if file.is_file():
            return file
    raise PlaybookError(
        f"{_KEYWORD} needs the file {stem}.meta.yml beside the playbook",
        at=at,
        hint="create it, with `argument_specs: {NAME: {options: ...}}`",
    )


def _options(metadata: Any, name: str, file: Path) -> Any:
    specs = metadata.get("argument_specs") if isinstance(metadata, dict) else None
    specs = specs if isinstance(specs, dict) else {}
    spec = specs.get(name)
    at = location_of(spec) or Location(str(file))
    if not isinstance(spec, dict) or "options" not in spec:
        raise PlaybookError(
            f"argument_specs has no entry '{name}' with options",
            at=at,
            hint=did_you_mean(name, [str(other) for other in specs if other != name])
            or f"write `argument_specs: {{{name}: {{options: ...}}}}`",
        )
    check_options(spec["options"], location_of(spec["options"]) or at)
    return spec["options"]
