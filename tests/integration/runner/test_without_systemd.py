"""Modules give Ansible's results where systemd is installed, but does not run.

An interpreter that enters a chroot, or new namespaces, makes one node stand for these systems.
"""

import json
import subprocess

import pytest

from tests.compat.side_by_side import report, reports, write
from tests.integration.conftest import new_lab

pytestmark = [pytest.mark.node, pytest.mark.long, pytest.mark.timeout(1200)]

SET_UP = """
set -e
mkdir /image
tar -C / -c --one-file-system --exclude=./image . | tar -C /image -x
cat > /usr/local/bin/in-chroot <<'END'
#!/bin/sh
exec unshare -m -u sh -c 'mount --rbind /dev /image/dev; mount --rbind /proc /image/proc
    exec chroot /image /usr/bin/python3 "$@"' sh "$@"
END
cat > /usr/local/bin/in-container <<'END'
#!/bin/sh
exec unshare -m -u -p -f --mount-proc sh -c 'mount -t tmpfs none /run
    /usr/bin/python3 "$@"' sh "$@"
END
printf '#!/bin/sh\\nSYSTEMD_OFFLINE=1 exec /usr/bin/python3 "$@"\\n' > /usr/local/bin/in-offline
chmod +x /usr/local/bin/in-*
"""
UNIT = "[Service]\nExecStart=/bin/sleep 999\n[Install]\nWantedBy=multi-user.target\n"
REQUESTS = (
    *({"enabled": value} for value in (True, True, False, False)),
    *({"state": state} for state in ("started", "restarted", "reloaded", "stopped")),
    {"state": "started", "enabled": True},
    {"enabled": False},
    {"name": "missing", "enabled": True},
    {"name": "missing", "state": "started"},
)
ONLY_SYSTEMD = (
    *({"masked": value} for value in (True, True, False)),
    {"daemon_reload": True},
    {"daemon_reload": True, "enabled": False},
)
TASKS = [
    {"shell": f"printf '{UNIT}' > /lib/systemd/system/idle.service"},
    *({"systemd": {"name": "idle"} | request} for request in (*REQUESTS, *ONLY_SYSTEMD)),
    *({"service": {"name": "idle", "use": "systemd"} | request} for request in REQUESTS),
    *({"timezone": {"name": name}} for name in ("Europe/Oslo", "Europe/Oslo", "Etc/UTC")),
    {"service_facts": None},
    {"setup": {"gather_subset": "min"}},
]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    lab = new_lab(tmp_path_factory.mktemp("lab"))
    try:
        (node,) = lab.grow(1)
        script = f"apt-get update -qq && apt-get install -qq -y tzdata\n{SET_UP}"
        ssh = ["ssh", "-F", str(node.ssh_config), node.name, script]
        subprocess.run(ssh, stdin=subprocess.DEVNULL, check=True)
        yield node
    finally:
        lab.destroy()


@pytest.mark.parametrize("system", ["chroot", "container", "offline"])
def test_modules_end_as_under_ansible(tmp_path, node, system):
    host = {
        "ansible_host": node.name,
        "ansible_ssh_common_args": f"-F {node.ssh_config}",
        "ansible_python_interpreter": f"/usr/local/bin/in-{system}",
    }
    outcome = "[{'changed': result is changed, 'failed': result is failed}]"
    record = {"set_fact": {"seen": f"{{{{ seen | default([]) + {outcome} }}}}"}}
    tasks = []
    for task in TASKS:
        tasks += [task | {"register": "result", "ignore_errors": True}, record]
    plays = [{"hosts": "web1", "gather_facts": False, "tasks": tasks}, report("seen")]
    write(tmp_path, {"hosts": json.dumps({"all": {"hosts": {"web1": host}}}), "site.yml": plays})
    expected, actual = reports(tmp_path)
    assert expected[1] == {"changed": True, "failed": False}
    rows = zip(TASKS, expected, actual, strict=True)
    assert [row for row in rows if row[1] != row[2]] == []


def test_service_facts_equal_ansibles_where_systemd_runs(tmp_path, node):
    host = {"ansible_host": node.name, "ansible_ssh_common_args": f"-F {node.ssh_config}"}
    # These start on demand and end by themselves, which can happen between the two runs.
    brief = "user|systemd-(timedated|hostnamed|localed)"
    seen = "{{ services | dict2items | rejectattr('key', 'match', '" + brief + "') | items2dict }}"
    tasks = [{"service_facts": None}, {"set_fact": {"seen": seen}}]
    plays = [{"hosts": "web1", "gather_facts": False, "tasks": tasks}, report("seen")]
    write(tmp_path, {"hosts": json.dumps({"all": {"hosts": {"web1": host}}}), "site.yml": plays})
    expected, actual = reports(tmp_path)
    assert {"ssh", "ssh.service"} <= expected.keys()
    assert actual == expected
