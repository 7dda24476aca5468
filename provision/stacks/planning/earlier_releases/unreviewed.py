"""Recognize the services that were deployed before harmful settings were refused."""

from collections.abc import Mapping

from provision.agent.docker.stack_specs import IMAGE_LABEL
from provision.compose.stack import Stack
from provision.docker_types import ServiceSpec, service_labels
from provision.errors import DataError
from provision.stacks.planning.earlier_releases.spec_settings import agree, describe, settings_of

REVIEWED = "provision.reviewed"


def was_reviewed(spec: ServiceSpec) -> bool:
    return REVIEWED in service_labels(spec)


def refuse_unread_dotenv(stack: Stack, running: Mapping[str, ServiceSpec]) -> None:
    """Raise DataError if a service runs with the values that its files have without ``.env``.

    Such a stack was deployed with -c, which did not read that file. It may be for development.
    """
    if stack.unread_dotenv is None or all(map(was_reviewed, running.values())):
        return
    files, without_file = stack.unread_dotenv.files, stack.unread_dotenv.without_file
    options = " ".join(f"--env-file {file}" for file in files)
    for name, with_file in stack.unread_dotenv.with_file.items():
        old = running.get(name)
        if old is None and name not in without_file:
            effect = f"add service {name}"
        elif old and name in without_file and not was_reviewed(old):
            settings = _changed_by_dotenv(old, without_file[name], with_file)
            effect = settings and f"change the {settings} of service {name}"
        else:
            continue
        if effect:
            raise DataError(
                f"stack {stack.name} runs without the values in {' and '.join(files)}, which "
                f"would {effect}",
                hint=f"add `{options}` to use them, or `--env-file /dev/null` to go on "
                "without them",
            )


def _changed_by_dotenv(old: ServiceSpec, without_file: ServiceSpec, with_file: ServiceSpec) -> str:
    """Return the names of the running settings that have their values from before ``.env``."""
    running, before, after = map(settings_of, (old, without_file, with_file))
    changed = []
    for key in sorted(before.keys() | after.keys()):
        if agree(running, before, [key]) and not agree(running, after, [key]):
            changed.append(key)
    names = describe(changed)
    return ", ".join(dict.fromkeys("image" if IMAGE_LABEL in name else name for name in names))
