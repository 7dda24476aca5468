"""Run a case with ansible-playbook or provision in a new folder, and return its outcome."""

import base64
import os
import re
import shutil
import stat
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from tests import forked
from tests.compat import ansible_venv
from tests.compat.case import INVENTORY, Case
from tests.compat.node import Node

PROVISION = Path(sys.executable).with_name("provision")
LIMIT = 600.0
_RECAP = re.compile(r"^(?P<host>\S+)\s+: (?P<counts>ok=.*)$", re.MULTILINE)
_VARYING_OUTPUT = (
    re.compile(r"^\[ERROR\].*?(?=^(?:fatal|failed):)", re.MULTILINE | re.DOTALL),
    re.compile(r'"(?:delta|start|end)": "[^"]*", '),
    re.compile(r'(?<="censored": ")[^"]*'),
    re.compile(r"(?<=jid=)\S+"),
    re.compile(r"^Origin: .*\n", re.MULTILINE),
    re.compile(r"^\.\.\.rescuing\n", re.MULTILINE),
)
_EXCLUDED_PREFIXES = ("ANSIBLE_", "PROVISION_", "PYTEST_", "COVERAGE_")

Completed = subprocess.CompletedProcess[str]
Tool = Callable[[list[str], Path, dict[str, str]], Completed]


def run_ansible(case: Case, scratch: Path, node: Node | None = None) -> tuple[dict[str, Any], str]:
    """Run a case with ansible-playbook; return the outcome and the output."""
    program = ansible_venv.program("ansible-playbook", newest=True)
    environment = {
        "ANSIBLE_PIPELINING": "1",
        "ANSIBLE_NOCOLOR": "1",
        "ANSIBLE_LOCALHOST_WARNING": "0",
        "ANSIBLE_HOME": str(scratch / ".ansible"),
        # A socket's path must be short, and a shared connection must not outlive its node.
        "ANSIBLE_SSH_CONTROL_PATH_DIR": f"/tmp/compat-{os.getuid()}",
        "ANSIBLE_SSH_ARGS": "-o ControlMaster=auto -o ControlPersist=5s",
        "PATH": f"{program.parent}:{os.environ['PATH']}",
    }
    return _run(case, scratch, node, partial(_start, [program]), environment)


def run_provision(
    case: Case,
    scratch: Path,
    node: Node | None = None,
    *,
    as_ansible: bool = False,
) -> tuple[dict[str, Any], str]:
    """Run a case with `provision play`; return the outcome and the output."""
    environment = {"PROVISION_AS_ANSIBLE": "1"} if as_ansible else {}
    if case.ansible:
        programs = ansible_venv.program("ansible-playbook", newest=True).parent
        environment["PATH"] = f"{os.environ['PATH']}:{programs}"
    return _run(case, scratch, node, _provision_play, environment)


def _start(
    command: list[Any], arguments: list[str], folder: Path, env: dict[str, str]
) -> Completed:
    return subprocess.run(
        [*command, *arguments],
        cwd=folder,
        env=env,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=LIMIT,
        umask=0o022,
    )


def _provision_play(arguments: list[str], folder: Path, env: dict[str, str]) -> Completed:
    return forked.run(["play", *arguments], cwd=folder, env=env, timeout=LIMIT, merge_output=True)


def _run(
    case: Case, scratch: Path, node: Node | None, tool: Tool, variables: dict[str, str]
) -> tuple[dict[str, Any], str]:
    project, work = scratch / "project", scratch / "work"
    work.mkdir(parents=True)
    if case.companion.is_dir():
        shutil.copytree(case.companion, project)
    project.mkdir(exist_ok=True)
    shutil.copy(case.path, project)
    inventory = next(
        (name for name in ("hosts", "hosts.yml", "inventory") if (project / name).exists()), None
    )
    if inventory is None:
        inventory = "hosts"
        (project / inventory).write_text(node.inventory if node else INVENTORY)
    inherited_env = {
        key: text for key, text in os.environ.items() if not key.startswith(_EXCLUDED_PREFIXES)
    }
    environment = {
        **inherited_env,
        "LC_ALL": "C.UTF-8",
        "COMPAT": "from the environment",
        **variables,
    }
    output, runs = "", []
    with (
        _server(project) if case.server else nullcontext(0) as port,
        node.folder(work) if node else nullcontext(),
    ):
        for options in case.runs:
            arguments = [case.path.name, *([] if "-i" in options else ["-i", inventory])]
            arguments += ["-e", f"work={work}", *(["-e", f"port={port}"] if port else []), *options]
            result = tool(arguments, project, environment)
            output += result.stdout
            runs.append({"exit": result.returncode, "recap": _recap_counts(result.stdout)})
            if case.output:
                runs[-1]["output"] = _comparable_output(result.stdout, scratch)
            if any(word.startswith("--list-") for word in options):
                runs[-1]["listing"] = _listing(result.stdout)
    return {"runs": runs, "files": _folder_content(work, scratch)}, output


def _listing(output: str) -> list[str]:
    """Return the output of options such as ``--list-tasks``, starting at the playbook's name."""
    _, start, rest = output.partition("\nplaybook: ")
    return (start + rest).splitlines()


def _comparable_output(output: str, scratch: Path) -> list[str]:
    """Return the lines from the first play to the recap, without parts that differ between runs.

    The [ERROR] lines before failures are removed, because they repeat the result in other words.
    """
    _, heading, rest = output.partition("\nPLAY")
    text, recap, _ = f"{heading}{rest}".replace(str(scratch), "SCRATCH").partition("\nPLAY RECAP")
    for pattern in _VARYING_OUTPUT:
        text = pattern.sub("", text)
    return (text + recap).split("\n")


def _recap_counts(output: str) -> dict[str, dict[str, int]]:
    """Return each host's nonzero counts from the recap."""
    _, _, recap = output.rpartition("PLAY RECAP")
    counts_by_host = {}
    for line in _RECAP.finditer(recap):
        pairs = (word.split("=") for word in line["counts"].split())
        counts_by_host[line["host"]] = {
            name: int(number) for name, number in pairs if number != "0"
        }
    return dict(sorted(counts_by_host.items()))


def _folder_content(work: Path, scratch: Path) -> dict[str, Any]:
    """Return a description of each file and folder by its relative path."""
    entries: dict[str, Any] = {}
    for path, bits in _opened(work):
        mode = f"{bits:04o}"
        name = str(path.relative_to(work))
        if path.is_symlink():
            entries[name] = {"link": str(path.readlink()).replace(str(scratch), "SCRATCH")}
        elif path.is_dir():
            entries[name] = {"folder": mode}
        else:
            entries[name] = {"mode": mode, "content": _file_content(path, scratch)}
    return entries


def _opened(folder: Path) -> Iterator[tuple[Path, int]]:
    """Yield everything below a folder with its mode, and make it readable for its owner.

    A case may leave a mode such as 0640 on a folder, which only root could enter.
    """
    for path in sorted(folder.iterdir()):
        mode = path.lstat().st_mode
        bits = stat.S_IMODE(mode)
        if stat.S_ISDIR(mode):
            path.chmod(bits | stat.S_IRWXU)
            yield path, bits
            yield from _opened(path)
        elif stat.S_ISREG(mode) and not os.access(path, os.R_OK):
            path.chmod(bits | stat.S_IRUSR)
            yield path, bits
            path.chmod(bits)  # Another hard link has the same mode.
        else:
            yield path, bits


def _file_content(path: Path, scratch: Path) -> list[str]:
    """Return the lines of a file, without the scratch folder's path."""
    data = path.read_bytes()
    try:
        text = data.decode()
    except UnicodeDecodeError:
        return ["base64", base64.b64encode(data).decode()]
    return text.replace(str(scratch), "SCRATCH").split("\n")


class _Handler(SimpleHTTPRequestHandler):
    """Serve files, and return the body of POST and PUT requests."""

    def log_message(self, format: str, *args: Any) -> None:
        pass

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_response(201 if self.path == "/created" else 200)
        self.send_header("Content-Type", self.headers.get("Content-Type", "text/plain"))
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_POST  # noqa: N815


@contextmanager
def _server(folder: Path) -> Iterator[int]:
    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(_Handler, directory=str(folder)))
    thread = threading.Thread(target=server.serve_forever, daemon=True)
    thread.start()
    try:
        yield server.server_port
    finally:
        server.shutdown()
        server.server_close()
        thread.join()
