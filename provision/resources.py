"""Find the playbooks, templates and image recipes that are installed with provision."""

from pathlib import Path

_PACKAGE = Path(__file__).parent


def resource(*parts: str) -> Path:
    """Return the path of a file or folder, such as ``resource("playbooks", "site.yml")``.

    In a checkout, resources are next to the package. In a wheel, they are in its ``_data`` folder.

    Raises:
        FileNotFoundError: there is no such file or folder.
    """
    for root in (_PACKAGE / "_data", _PACKAGE.parent):
        path = root.joinpath(*parts)
        if path.exists():
            return path
    raise FileNotFoundError("/".join(parts))


def shipped_collection() -> Path:
    """Return the folder of the collection ``provision.cluster``.

    It is next to the package, because Ansible searches ``sys.path``. In a checkout, it is a link
    to ``playbooks``.
    """
    return _PACKAGE.parent / "ansible_collections" / "provision" / "cluster"
