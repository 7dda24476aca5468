"""Run each callback plugin of ansible-core, ansible.posix and community.general with both tools.

The list comes from the installed packages. A new plugin that replaces the output runs at once. Any
other fails a test until it is listed below, because it could send data to an outside service.
"""

import json
import re
import socketserver
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from urllib.parse import unquote_plus

import pytest

from tests.compat.plugin_runs import TOOLS, Runner

SETTINGS = {
    "ansible.builtin.junit": {"JUNIT_OUTPUT_DIR": "{folder}"},
    "ansible.builtin.tree": {"ANSIBLE_CALLBACK_TREE_DIR": "{folder}"},
    "ansible.posix.cgroup_perf_recap": {"CGROUP_CONTROL_GROUP": "absent-so-that-it-is-disabled"},
    "ansible.posix.profile_roles": {},
    "ansible.posix.profile_tasks": {},
    "ansible.posix.timer": {},
    "community.general.cgroup_memory_recap": {
        "CGROUP_MAX_MEM_FILE": "most_memory",
        "CGROUP_CUR_MEM_FILE": "memory",
    },
    "community.general.context_demo": {},
    # With a server, its library would also ask the metadata services of clouds.
    "community.general.elastic": {},
    "community.general.jabber": {},  # Its port is fixed. It is disabled without settings.
    "community.general.log_plays": {"ANSIBLE_LOG_FOLDER": "{folder}"},
    "community.general.logentries": {
        "LOGENTRIES_API": "127.0.0.1",
        "LOGENTRIES_PORT": "{port}",
        "LOGENTRIES_ANSIBLE_TOKEN": "token",
    },
    "community.general.logstash": {"LOGSTASH_SERVER": "127.0.0.1", "LOGSTASH_PORT": "{port}"},
    "community.general.mail": {"SMTPHOST": "127.0.0.1"},  # Its port is in ansible.cfg.
    "community.general.nrdp": {
        "NRDP_URL": "http://127.0.0.1:{port}",
        **dict.fromkeys(("NRDP_TOKEN", "NRDP_HOSTNAME", "NRDP_SERVICENAME"), "example"),
    },
    "community.general.opentelemetry": {
        "ANSIBLE_OPENTELEMETRY_STORE_SPANS_IN_FILE": "{folder}/spans"
    },
    "community.general.print_task": {},
    "community.general.say": {"PATH": "{project}/bin", "SPEECH": "{folder}/speech"},
    "community.general.slack": {"SLACK_WEBHOOK_URL": "http://127.0.0.1:{port}"},
    "community.general.splunk": {
        "SPLUNK_URL": "http://127.0.0.1:{port}",
        "SPLUNK_AUTHTOKEN": "token",
    },
    "community.general.sumologic": {"SUMOLOGIC_URL": "http://127.0.0.1:{port}"},
    "community.general.syslog_json": {"SYSLOG_SERVER": "127.0.0.1", "SYSLOG_PORT": "{port}"},
}
"""The variables that point each plugin at its own folder, or at its own server on this machine."""
NOT_RUN = {
    "community.general.loganalytics": "It sends to a fixed address of Azure.",
    "community.general.logdna": "It sends to a fixed address of LogDNA.",
}
OWN_OUTPUT = ("ansible.builtin.default", "ansible.posix.json", "community.general.yaml")
"""provision's console takes the place of these plugins. The recorded cases compare its output."""
WORDS = re.compile(
    r"Configure|Finish|Greet|Restart|Rescue|Included|Imported|Come late|Fail on one host"
    r"|goodbye|'\w+_ok'=\d+"
)
"""Names and results in the project. A plugin must record each as often with both tools."""


def replaces_output(file: Path) -> bool:
    return bool(re.search(r"CALLBACK_TYPE = .stdout", file.read_text()))


def failures(errors: str) -> set[tuple[str, str]]:
    """Return the plugins that have raised an error, and their methods."""
    of_ansible = re.findall(r"dispatch '(\w+)' failed for plugin '(?:[\w.]+\.)?(\w+)'", errors)
    of_provision = re.findall(r"(\w+) of the callback plugin '(?:[\w.]+\.)?(\w+)' failed", errors)
    return {(plugin, method) for method, plugin in (*of_ansible, *of_provision)}


def without_wording(output: str) -> str:
    """Remove times, IDs, and the texts in which the tools differ on purpose."""
    for pattern in (
        r"\[ERROR\]: .*\nOrigin: .*\n(\n(?:[ \d].*\n)+\n)?",
        r"[\dT-]*\d\d:\d\d:\d\d[\d.Z]*",
        r"[\da-f]{8}-[\da-f-]{27}",
        r"the output has been hidden[^\"\n]*",
        # Releases of ansible-core differ in these keys of results.
        r"\"(changed_when_result|failed|include|include_role|skipped)\": ?[^\s,}]+",
        r"\"include_args\": ?{[^}]*}",
        r",",
    ):
        output = re.sub(pattern, "", output)
    return "\n".join(" ".join(line.split()) for line in output.splitlines() if line.strip())


def event_summary(output: str) -> str:
    """Return the events of ansible.posix.jsonl without the results, whose internal keys differ."""
    events = map(json.loads, output.splitlines())
    return "\n".join(
        f"{e.get('_event')} {e.get('task') or e.get('play')} {list(e.get('hosts', ()))}"
        for e in events
    )


class Receiver(socketserver.StreamRequestHandler):
    """Stores what it receives, and answers as much as clients of HTTP and SMTP need."""

    def handle(self) -> None:
        if self.server.is_mail:
            self.wfile.write(b"220\r\n")
        length, in_letter = None, False
        for line in self.rfile:
            self.server.received.append(line)
            if self.server.is_mail:
                in_letter = line.lower() == b"data\r\n" or (in_letter and line != b".\r\n")
                if line.lower() == b"data\r\n":
                    self.wfile.write(b"354\r\n")
                elif not in_letter:
                    self.wfile.write(b"250\r\n")
            elif line.lower().startswith(b"content-length:"):
                length = int(line.split(b":")[1])
            elif line == b"\r\n" and length is not None:
                self.server.received.append(self.rfile.read(length))
                self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")
                return


class DatagramReceiver(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        self.server.received.append(self.request[0])


@contextmanager
def server_for(name: str) -> Iterator[socketserver.BaseServer]:
    """Run a server on a free port. When the block ends, it has stored all that was sent."""
    if name.endswith("syslog_json"):
        server = socketserver.UDPServer(("127.0.0.1", 0), DatagramReceiver)
    else:
        server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Receiver)
    server.received, server.is_mail = [], name.endswith("mail")
    thread = threading.Thread(target=server.serve_forever, args=(0.01,))
    thread.start()
    with server:
        try:
            yield server
        finally:
            server.shutdown()
            thread.join()


def run_plugins(runner: Runner, tool: str, names: list[str]) -> tuple[dict[str, list[str]], str]:
    """Return the ``WORDS`` in the record of each plugin and in the output, and the warnings."""
    variables = {
        "ANSIBLE_CALLBACKS_ENABLED": ",".join(names),
        "ANSIBLE_STDOUT_CALLBACK": "community.general.null",
        "PYTHONPATH": str(runner.libraries(tool)),
    }
    with ExitStack() as stack:
        servers = {name: stack.enter_context(server_for(name)) for name in names}
        for name, server in servers.items():
            places = {"folder": name, "port": server.server_address[1], "project": runner.project}
            variables |= {key: value.format(**places) for key, value in SETTINGS[name].items()}
        mail_server = servers.get("community.general.mail")
        mail_port = mail_server.server_address[1] if mail_server else 0
        speaker = '#!/bin/sh\necho "$*" >>"$SPEECH"\n'
        files = {f"{name}/.keep": "" for name in names} | {
            "ansible.cfg": f"[callback_mail]\nsmtpport = {mail_port}\nsender = a@example.com\n",
            "bin/say": speaker,
            "memory": "1",
        }
        result = runner.run(tool, "site.yml", files=files, variables=variables)
    assert result.returncode == 2, result.stdout + result.stderr
    records = {"output": result.stdout}
    for name, server in servers.items():
        stored = [file.read_bytes() for file in (runner.project / name).iterdir()]
        records[name] = unquote_plus(b"\n".join([*stored, *server.received]).decode())
    if tool == "provision":
        assert not re.search(r"msg\W+hidden", str(records)), "a task with no_log was recorded"
    return {name: sorted(WORDS.findall(text)) for name, text in records.items()}, result.stderr


def test_each_installed_callback_plugin_is_run_or_listed(runner: Runner) -> None:
    plugins = runner.plugins("callback")
    others = {name for name, file in plugins.items() if not replaces_output(file)}
    assert others <= SETTINGS.keys() | NOT_RUN.keys()
    assert others & SETTINGS.keys() and others != plugins.keys()


@pytest.mark.long
@pytest.mark.timeout(1200)  # It runs both tools for each plugin.
def test_each_plugin_that_replaces_the_output_prints_the_same(runner: Runner) -> None:
    outputs: dict[str, dict[str, list[str]]] = {tool: {} for tool in TOOLS}
    for name, file in runner.plugins("callback").items():
        if not replaces_output(file) or name in OWN_OUTPUT:
            continue
        variables = {"ANSIBLE_STDOUT_CALLBACK": name}
        results = {tool: runner.run(tool, "site.yml", variables=variables) for tool in TOOLS}
        errors, expected_errors = results["provision"].stderr, results["ansible"].stderr
        assert failures(errors) <= failures(expected_errors), errors
        assert "miss the event" not in errors and "is not used" not in errors
        for tool, result in results.items():
            assert result.returncode == 2, result.stdout + result.stderr
            output = event_summary(result.stdout) if name.endswith("jsonl") else result.stdout
            # Some plugins fail with the newest ansible-playbook, which then prints less.
            if failures(errors) == failures(expected_errors):
                outputs[tool][name] = without_wording(output).splitlines()
    assert outputs["provision"] == outputs["ansible"]


@pytest.mark.long
@pytest.mark.parametrize("with_splunk", [False, True], ids=["without splunk", "splunk"])
def test_each_other_plugin_records_the_same(runner: Runner, with_splunk: bool) -> None:
    """splunk runs alone, because it deletes a part of each result that sumologic needs."""
    installed = [name for name in SETTINGS if name in runner.plugins("callback")]
    names = [name for name in installed if name.endswith("splunk") == with_splunk]
    expected_records, expected_errors = run_plugins(runner, "ansible", names)
    records, errors = run_plugins(runner, "provision", names)
    # This plugin fails if a task ends before its thread has measured once.
    unexpected = {entry for entry in failures(errors) if entry[0] != "cgroup_memory_recap"}
    assert unexpected <= failures(expected_errors), errors
    assert "miss the event" not in errors
    assert set(re.findall(r"'([\w.]+)' is not used", errors)) <= {"community.general.jabber"}
    assert records == expected_records
