"""Tell users how to install optional dependencies into provision's own environment."""

import importlib.util
import json
import os
import shlex
import sys
from pathlib import Path
from urllib.parse import unquote, urlsplit
lazy from importlib.metadata import PackageNotFoundError, distribution

DISTRIBUTION = "provision-cluster"

_MODULES = {"ansible": "resolvelib", "filters": "netaddr", "dask": "distributed"}
"""Maps each extra to a module that shows that it is installed."""


def install_command(extra: str) -> str:
    """Return the command that adds one of provision's extras, such as ``dask``.

    The command uses the tool that created the environment (uv, pipx or pip), and the source that
    provision was installed from.
    """
    extras = [extra]
    if _is_uv_tool():
        command = ["uv", "tool", "install"]
        # uv removes the extras that the command does not name.
        extras += [name for name, module in _MODULES.items() if importlib.util.find_spec(module)]
    elif _is_pipx():
        command = ["pipx", "install", "--force"]
    else:
        command = _pip_install()
    requirement, editable = _requirement(",".join(sorted(set(extras))))
    return shlex.join([*command, *(["--editable"] if editable else []), requirement])


def _is_uv_tool() -> bool:
    return Path(sys.prefix, "uv-receipt.toml").exists()


def _is_pipx() -> bool:
    return Path(sys.prefix, "pipx_metadata.json").exists()


def _pip_install() -> list[str]:
    if importlib.util.find_spec("pip") is None:
        return ["uv", "pip", "install", "--python", sys.executable]
    if os.environ.get("VIRTUAL_ENV") == sys.prefix:
        return ["pip", "install"]
    return [sys.executable, "-m", "pip", "install"]


def _requirement(extra: str) -> tuple[str, bool]:
    """Return pip's requirement for provision with an extra, and whether it is editable.

    See https://packaging.python.org/en/latest/specifications/direct-url/
    """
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
