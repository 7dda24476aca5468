"""Run modules that were written for Ansible's library. Runs on nodes as ``python3 FOLDER``.

This file is the ``__main__`` of a folder with a module and everything it imports. It imports the
library once, and forks for each request, so that no state passes from one task to the next.

A request is a line of JSON on stdin, so that no parameter is on a command line or in a file. Two
lines answer it: the ID of the module's process, and its exit status and output. The library gets
the parameters in the same way as in ``ansible.module_utils.testing``. The module's secrets follow
its errors, so that the controller can hide them even if the module has crashed.
"""

from __future__ import annotations

import atexit
import dataclasses
import gc
import glob
import importlib
import inspect
import io
import json
import os
import runpy
import site
import sys
import tempfile
import traceback
from contextlib import suppress
from typing import IO, Any, Dict, Iterable, Iterator, List, NoReturn

SECRETS_PREFIX = "provision-secrets: "
"""Begins the line of stderr that lists the values of ``no_log`` parameters as JSON."""

_BASIC = "ansible.module_utils.basic"
_SYSTEM_FILES = (
    "/etc/ld.so.cache", "/etc/localtime", "/etc/nsswitch.conf", "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/pki/tls/openssl.cnf", "/etc/ssl/certs/ca-certificates.crt", "/etc/ssl/openssl.cnf",
    "/usr/lib/locale",
)  # fmt: skip
"""What a process reads once, apart from Python's own folders."""
_BUFFERED = (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom)
_PRELOADED = (
    "argparse", "base64", "configparser", "csv", "ctypes", "decimal", "difflib", "email", "glob",
    "gzip", "hmac", "http", "ipaddress", "logging", "pathlib", "pkgutil", "socket", "tarfile",
    "urllib", "uuid", "xml", "zipfile",
)  # fmt: skip
"""Standard packages that stay imported once a module has needed them."""
_LIBRARIES = (
    "MySQLdb", "OpenSSL", "bcrypt", "boto3", "botocore", "bson", "cryptography", "dns", "docker",
    "jinja2", "kubernetes", "lxml", "packaging", "passlib", "psycopg", "psycopg2", "pymongo",
    "pymysql", "redis", "requests", "urllib3", "yaml",
)  # fmt: skip
"""Installed packages that stay imported, too. Others may read the node's state when they are
imported, as ``apt`` reads its settings, and a later task must see the new state."""


def main() -> None:
    requests, replies = os.fdopen(os.dup(0), "rb"), os.fdopen(os.dup(1), "wb")
    with open(os.devnull, "r+b") as null:
        os.dup2(null.fileno(), 0)
        os.dup2(null.fileno(), 1)
    installation = _installation()
    libraries: Dict[str, int] = {}
    gc.disable()
    allow_older_ansible()
    _preload([_BASIC, "ansible.module_utils._internal._json._profiles._module_legacy_c2m"])
    _preload(["ansible.module_utils._internal._json._profiles._module_legacy_m2c"])
    shorten_stack_walks()
    for line in requests:
        if _installation() != installation or _times(libraries) != libraries:
            return  # A task has installed something, so the agent starts a new process.
        with _buffer() as stdout, _buffer() as stderr, _buffer() as imports:
            child = os.fork()
            if not child:
                os.setsid()
                _send(replies, os.getpid())
                requests.close()
                replies.close()
                os.dup2(stdout.fileno(), 1)
                os.dup2(stderr.fileno(), 2)
                _run_and_exit(json.loads(line), imports)
            status = os.waitpid(child, 0)[1]
            rc = os.WEXITSTATUS(status) if os.WIFEXITED(status) else -os.WTERMSIG(status)
            _send(replies, [rc, _read(stdout), _read(stderr)])
            names = _read(imports).split()
            if names:
                _preload(names)
                libraries = _times(_library_files())


def allow_older_ansible() -> None:
    """Let ansible-core 2.19 to 2.21 be imported on Python 3.15.

    They patch a private function of ``dataclasses``, which 3.15 no longer has or calls.
    """
    vars(dataclasses).setdefault("_is_type", None)


def shorten_stack_walks() -> None:
    """Keep ansible-core from reading the source of every frame to find who deprecates something."""
    with suppress(ImportError):
        stack: Any = importlib.import_module("ansible.module_utils._internal._stack")
        if getattr(stack, "_inspect", None) is inspect:
            stack._inspect = _InspectWithoutSources()


class _InspectWithoutSources:
    """The module ``inspect``, with a ``stack`` that looks up no source lines."""

    def __getattr__(self, name: str) -> Any:
        return getattr(inspect, name)

    @staticmethod
    def stack(context: int = 0) -> List[inspect.FrameInfo]:
        frame: Any = sys._getframe(1)
        if context:
            return inspect.getouterframes(frame, context)
        frames = []
        while frame is not None:
            file, function = frame.f_code.co_filename, frame.f_code.co_name
            frames.append(inspect.FrameInfo(frame, file, frame.f_lineno, function, None, None))
            frame = frame.f_back
        return frames


def _library_files() -> List[str]:
    modules = [module for name, module in sys.modules.items() if _is_in(name, _LIBRARIES)]
    return [vars(module).get("__file__") or "" for module in modules if inspect.ismodule(module)]


def _is_in(name: str, packages: Iterable[str]) -> bool:
    return name.partition(".")[0] in packages


def _installation() -> Dict[str, int]:
    """Return the times of change of what decides the result of an import."""
    sites = [*getattr(site, "getsitepackages", list)(), site.USER_SITE or ""]
    return _times((sys.executable, *sys.path[1:], *sites, *_startup_paths(sites), *_SYSTEM_FILES))


def _times(paths: Iterable[str]) -> Dict[str, int]:
    times = {}
    for path in paths:
        with suppress(OSError, ValueError):
            info = os.stat(path)
            times[path] = info.st_ctime_ns + info.st_ino
    return times


def _startup_paths(sites: List[str]) -> Iterator[str]:
    """Yield the files that extend ``sys.path`` at startup, and the folders that they name."""
    for name in ("sitecustomize", "usercustomize"):
        yield getattr(sys.modules.get(name), "__file__", None) or ""
    for folder in sites:
        for path in glob.glob(os.path.join(glob.escape(folder), "*.pth")):
            yield path
            with suppress(OSError), open(path, "rb") as file:
                yield from (os.path.join(folder, os.fsdecode(line.rstrip())) for line in file)


def _preload(names: List[str]) -> None:
    for name in names:
        with suppress(Exception, SystemExit):  # The module's own import reports the error.
            importlib.import_module(name)
    sys.stdout.flush()
    gc.freeze()  # Otherwise, a collection in the child would copy all pages.


def _buffer() -> IO[bytes]:
    """Return a file without a name. Unlike a pipe, background processes may keep it open."""
    with suppress(AttributeError, OSError):  # Python 3.7 and macOS have no files in memory.
        return open(os.memfd_create("output"), "w+b", 0)  # novermin
    return tempfile.TemporaryFile(buffering=0)


def _read(file: IO[bytes]) -> str:
    file.seek(0)
    return file.read().decode("utf-8", "surrogateescape")


def _send(replies: IO[bytes], value: Any) -> None:
    replies.write(json.dumps(value).encode("ascii") + b"\n")
    replies.flush()


def _run_and_exit(request: Dict[str, Any], imports: IO[bytes]) -> NoReturn:
    """Run a module, and end as Python would, but without taking the library apart."""
    status, inherited = 1, len(sys.modules)
    secrets = _Secrets()
    try:
        gc.enable()
        status = _run(request, secrets)
        if "threading" in sys.modules:
            sys.modules["threading"]._shutdown()
        atexit._run_exitfuncs()
        unclosed = [value for value in gc.get_objects() if type(value) in _BUFFERED]
        for file in (*unclosed, sys.stdout, sys.stderr):
            with suppress(OSError, ValueError):
                file.flush()
        gc.collect()
        names = list(sys.modules)[inherited:]
        imports.write(" ".join(n for n in names if _is_in(n, _PRELOADED + _LIBRARIES)).encode())
    finally:
        with suppress(Exception):
            secrets.report()
        os._exit(status)


class _Secrets:
    """Collects the values that a module has declared as secret."""

    def __init__(self) -> None:
        self._modules: List[Any] = []
        self._tracker: Any = None

    def watch(self, basic: Any) -> None:
        """Remember each ``AnsibleModule``, and what the registry of ansible-core 2.22 receives."""

        def new(cls: Any, *args: Any, **kwargs: Any) -> Any:
            self._modules.append(object.__new__(cls))
            return self._modules[-1]

        with suppress(AttributeError):
            basic.AnsibleModule.__new__ = staticmethod(new)
        with suppress(AttributeError):
            self._tracker = basic._secrets._secret_masker.track_new_secrets()

    def report(self) -> None:
        values = set(self._tracker.flush()) if self._tracker else set()
        for module in self._modules:
            values.update(getattr(module, "no_log_values", ()))
        if not values:  # A later release of ansible-core may keep them in yet another place.
            for module in self._modules:
                options = getattr(module, "argument_spec", None)
                values.update(_no_log_values(options, getattr(module, "params", None)))
        texts = [
            os.fsdecode(value) if isinstance(value, bytes) else str(value)
            for value in values
            if value
        ]
        if texts:
            os.write(2, "\n{}{}\n".format(SECRETS_PREFIX, json.dumps(texts)).encode("ascii"))


def _no_log_values(options: Any, params: Any, is_secret: bool = False) -> List[Any]:
    """Return the texts and numbers in the parameters that a module declares as ``no_log``."""
    if isinstance(params, list):
        return [value for item in params for value in _no_log_values(options, item, is_secret)]
    if not isinstance(params, dict):
        is_text_or_number = isinstance(params, (str, int, float)) and not isinstance(params, bool)
        return [params] if is_secret and is_text_or_number else []
    values = []
    for name, item in params.items():
        option = (options or {}).get(name) or {}
        is_inner_secret = is_secret or bool(option.get("no_log"))
        values += _no_log_values(option.get("options"), item, is_inner_secret)
    return values


def _run(request: Dict[str, Any], secrets: _Secrets) -> int:
    _use_folder(request["folder"])
    # Modules that restart themselves with another Python read these names.
    names = {"_module_fqn": request["name"], "_modlib_path": sys.path[0]}
    try:
        basic: Any = importlib.import_module(_BASIC)
        basic._ANSIBLE_ARGS = json.dumps({"ANSIBLE_MODULE_ARGS": request["params"]}).encode("ascii")
        basic._ANSIBLE_PROFILE = "legacy"
        # Without this, each deprecated import formats a traceback that nobody reads.
        basic._PARSED_MODULE_ARGS = request["params"]
        secrets.watch(basic)
        runpy.run_module(request["name"], init_globals=names, run_name="__main__", alter_sys=True)
    except SystemExit as error:
        if error.code is None or isinstance(error.code, int):
            return (error.code or 0) & 0xFF
        sys.stderr.write("{}\n".format(error.code))
        return 1
    except BaseException as error:  # noqa: BLE001 - the module may raise anything, and the result reports it
        trace = error.__traceback__ and error.__traceback__.tb_next
        while trace and "runpy" in trace.tb_frame.f_code.co_filename:
            trace = trace.tb_next
        text = "".join(traceback.format_exception(type(error), error, trace))
        message = "Task failed: Module failed: {} ({})".format(error, type(error).__name__)
        result = {"failed": True, "msg": message, "exception": text}
        sys.stdout.write("\n" + json.dumps(result) + "\n")
        return 1
    return 0


def _use_folder(folder: str) -> None:
    """Import from another module's folder, which has the same files as are imported already."""
    first, sys.path[0] = sys.path[0], folder
    for name in sys.modules if folder != first else ():
        if name.startswith("ansible"):
            paths = vars(sys.modules[name]).get("__path__")
            if isinstance(paths, list):
                paths[:] = [path.replace(first, folder, 1) for path in paths]


if __name__ == "__main__":
    main()
