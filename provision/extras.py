"""Tell users how to install optional dependencies into provision's own environment."""

from __future__ import annotations

import importlib.util
import json
import os
import shlex
import sys
from pathlib import Path
from urllib.parse import unquote, urlsplit

DISTRIBUTION = "provision-cluster"


def install_command(extra: str) -> str:
    """Return the command that adds one of provision's extras, such as ``dask``.

    The command uses the tool that created the environment (uv, pipx or pip), and the source that
    provision was installed from.
    """
    requirement, editable = _requirement(extra)
    environment = Path(sys.prefix)
    if (environment / "uv-receipt.toml").exists():
        command = ["uv", "tool", "install"]
    elif (environment / "pipx_metadata.json").exists():
        command = ["pipx", "install", "--force"]
    elif importlib.util.find_spec("pip") is None:
        command = ["uv", "pip", "install", "--python", sys.executable]
    elif os.environ.get("VIRTUAL_ENV") == sys.prefix:
        command = ["pip", "install"]
    else:
        command = [sys.executable, "-m", "pip", "install"]
    return shlex.join([*command, *(["--editable"] if editable else []), requirement])


def _requirement(extra: str) -> tuple[str, bool]:
    """Return pip's requirement for provision with an extra, and whether it is editable.

    See https://packaging.python.org/en/latest/specifications/direct-url/
    """
    # Importing this at the top would delay every command by 45 ms.
    from importlib.metadata import PackageNotFoundError, distribution

    requirement = f"{DISTRIBUTION}[{extra}]"
    try:
        origin = json.loads(distribution(DISTRIBUTION).read_text("direct_url.json") or "{}")
    except PackageNotFoundError:
        return requirement, False
    url = origin.get("url", "")
    if "vcs_info" in origin:
        return f"{requirement} @ {origin['vcs_info']['vcs']}+{url}", False
    if "dir_info" in origin:
        return f"{unquote(urlsplit(url).path)}[{extra}]", origin["dir_info"].get("editable", False)
    return (f"{requirement} @ {url}" if url else requirement), False
