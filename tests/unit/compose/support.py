"""Load compose files from strings. A dict provides the files that they refer to."""

from provision.compose import Source, load_stack
from provision.errors import DataError


def load(*texts, files=None, variables=None, name="st"):
    """Load a stack from the texts, as the files c1.yml, c2.yml, and so on in /srv/app."""

    def read(path, at):
        if path not in (files or {}):
            raise DataError(f"{path} does not exist", at=at)
        return files[path]

    sources = [Source(text, f"c{n}.yml", "/srv/app/", read) for n, text in enumerate(texts, 1)]
    return load_stack(name, sources, variables or {})


def service(text, **options):
    """Return the Spec of a file's only service."""
    (spec,) = load(text, **options).services
    return spec


def web(body, **options):
    """Return the Spec of a service that has an image and this YAML (one line, flow style)."""
    return service("services: {web: {image: i, %s}}" % body, **options)  # noqa: UP031


def container(body, **options):
    """Return the ContainerSpec of the service that `web` builds from this YAML."""
    return web(body, **options)["TaskTemplate"]["ContainerSpec"]
