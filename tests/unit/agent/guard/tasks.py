"""Tasks for the controller that have the same results under both runners."""

import json

from tests.unit.agent.guard.lab import ABSENT, PRIVATE, SERVER, SHARED, Lab

URL = "http://{{ ansible_host }}:{{ web_port }}/"
SSH = "-p {{ ansible_port }} ops@{{ ansible_host }}"
FETCH = "import sys, urllib.request as r; print(r.urlopen(sys.argv[1]).read().decode())"


def url(host: str) -> str:
    return f"http://{host}:{{{{ web_port }}}}/"


def get(host: str) -> dict:
    return {"uri": {"url": url(host), "return_content": True, "timeout": 5}}


def reaching(lab: Lab) -> dict[str, tuple[dict, str]]:
    """Return tasks that pass, each with a part of its result."""
    lab.project.write("files/page", "copied")
    lab.project.write("ssh.cfg", f"Host alias\n HostName {SERVER}\n Port {lab.ssh_port}\n User cfg")
    folder, banner = lab.project.folder, {"search_regex": "SSH-2.0", "timeout": 5}
    remote = "ops@{{ ansible_host }}:" + str(folder)
    return {
        "address": (get("{{ ansible_host }}"), f"machine for {SERVER}"),
        "by_name": (get("{{ inventory_hostname }}"), "machine for web1.test"),
        "private": (get("{{ private_ip }}"), f"machine for {PRIVATE}"),
        "proxied": ({**get(SERVER), "environment": {"http_proxy": lab.proxy}}, "machine for"),
        "local": ({**get(SERVER), "delegate_to": None, "connection": "local"}, "machine for"),
        "job": ({**get(SERVER), "async": 30, "poll": 1}, "machine for"),
        "ssh_port": ({"wait_for": {"host": SERVER, "port": lab.ssh_port, **banner}}, "started"),
        "lookup": (
            {"debug": {"msg": f"{{{{ lookup('url', 'http://{SERVER}:{lab.port}') }}}}"}},
            "machine for",
        ),
        "python": ({"command": {"argv": ["python3", "-c", FETCH, URL]}}, "machine for"),
        "ssh": (
            {"command": f"/usr/bin/ssh -J db1.test {SSH} printenv MACHINE_USER"},
            '"stdout": "ops"',
        ),
        "alias": ({"shell": "ssh -F ssh.cfg alias 'echo $MACHINE_USER' | cat"}, '"stdout": "cfg"'),
        "scp": ({"shell": f"scp -O -P {lab.ssh_port} files/page '{remote}/a' && cat a"}, "copied"),
        "rsync": (
            {"shell": f"rsync -se 'ssh -p {lab.ssh_port}' files/page '{remote}/b' && cat b"},
            "copied",
        ),
        "text": ({"shell": "mkdir -p {{ inventory_hostname }} && echo {{ private_ip }}"}, PRIVATE),
        "facts": ({"setup": {"gather_subset": "network"}, "environment": {"API": URL}}, ""),
        "file": (
            {"copy": {"content": URL, "dest": f"{folder}/url"}, "environment": {"API": URL}},
            "",
        ),
        "scan": (
            {"command": "ssh-keyscan -p {{ ansible_port }} web1.test"},
            f"[web1.test]:{lab.ssh_port} {lab.host_key}",
        ),
        "forget": ({"command": "ssh-keygen -R web1.test"}, "found: line 1"),
        "trust": (
            {"known_hosts": {"name": "web1.test", "key": f"web1.test {lab.host_key}"}},
            '"changed": true',
        ),
        "append": (
            {"shell": "ssh-keyscan -H -p {{ ansible_port }} web1.test >> ~/.ssh/known_hosts"},
            "",
        ),
        "find": ({"command": "ssh-keygen -F [web1.test]:{{ ansible_port }}"}, lab.host_key),
    }


def refused(lab: Lab) -> dict[str, tuple[dict, str]]:
    """Return tasks that fail, each with a part of the reason."""
    lab.project.write("files/check.sh", f"#!/bin/sh\ncurl -m 3 http://{SERVER}:{lab.port}/\n")
    lab.project.write("library/in_c", "#!/bin/sh\n# WANT_JSON\ncurl -m 3 $(jq -r .url $1)\n")
    stopped = {"host": "db1.test", "port": lab.port, "state": "stopped", "timeout": 5}
    return {
        "absent": (get(ABSENT), "it has no machine, because the limit"),
        "stopped": ({"wait_for": stopped}, "it has no machine"),
        "shared": (get(SHARED), "several servers share it"),
        "curl": ({"command": f"curl -m 3 {URL}"}, "curl is given"),
        "raw": ({"raw": f"curl -m 3 {URL}"}, "curl is given"),
        "variable": ({"shell": "curl -m 3 $URL", "environment": {"URL": URL}}, "curl is given"),
        "stdin": ({"command": {"cmd": "curl -m 3 -K -", "stdin": f"url {URL}"}}, "curl is given"),
        "script": ({"script": "check.sh"}, "curl is given"),
        "module": ({"in_c": {"url": URL}}, "curl is given"),
        "pipe": (
            {"debug": {"msg": f"{{{{ lookup('pipe', 'curl -m 3 {SERVER}:{lab.port}') }}}}"}},
            "curl is given",
        ),
        "nested": ({"command": "ansible-playbook -i production none.yml"}, "their inventory"),
        "daemon": (
            {"command": f"rsync --contimeout=3 rsync://{SERVER}:{lab.port}/a"},
            "without ssh",
        ),
        "tunnel": ({"command": f"ssh -p 1 127.0.0.16 curl {URL}"}, "ssh connects to 127.0.0.16"),
    }


def mismatches(lab: Lab, run) -> str:
    """Run all tasks, and return a line for each result that is not as expected."""
    passing, failing = reaching(lab), refused(lab)
    results = run({name: task for name, (task, _) in (passing | failing).items()})

    def is_right(name: str, expected: str) -> bool:
        text = json.dumps(results[name])
        if name in passing:
            return expected in text and not results[name].get("failed")
        return expected in text and "in a rehearsal: " in text and results[name]["failed"]

    tasks = (passing | failing).items()
    wrong = [name for name, (_, expected) in tasks if not is_right(name, expected)]
    return "\n".join(f"{name}: {results[name]}" for name in wrong)


def mismatches_of_another_user(run) -> list[dict]:
    """Run tasks as nobody, and return the results that are not as expected."""
    become = {
        "become": True,
        "become_method": "su",
        "become_user": "nobody",
        "become_flags": "-l -s /bin/sh",  # -l clears the environment, as sudo does.
        "vars": {"ansible_python_interpreter": "/usr/bin/python3", "ansible_remote_tmp": "/tmp"},
    }
    curl = {"command": f"curl -m 3 {URL}", **become}
    results = run({"page": {**get(SERVER), **become}, "curl": curl})
    expected = {"page": f"machine for {SERVER}", "curl": "curl is given"}
    return [results[name] for name, text in expected.items() if text not in str(results[name])]
