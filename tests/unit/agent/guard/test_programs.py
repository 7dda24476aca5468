"""A command line with a server's name or address starts only programs that cannot reach it."""

import pytest

from provision.agent.guard import children, programs
from provision.agent.guard.refusal import Refused
from provision.agent.guard.ssh_tools import TOOLS, guarded_arguments
from provision.agent.guard.table import Machine, Server, Settings, Table

MACHINE = Machine("198.51.100.2", 22, "198.51.100.2")
SERVERS = [
    Server(["web1"], "192.0.2.1", 2200, ["web1", "192.0.2.1", "2001:db8::1"], machine=MACHINE),
    Server(["box"], "127.0.0.1", 2222, ["box"], machine=Machine("127.0.0.1", 40022, "")),
    Server(["a"], "192.0.2.9", 2201, shared=["192.0.2.9"], machine=MACHINE),
    Server(["b"], "192.0.2.9", 2202, shared=["192.0.2.9"], absence="it is left out"),
]


@pytest.fixture
def table(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", "/home/me")
    tools = {name: f"/usr/bin/{name}" for name in TOOLS}
    settings = Settings("/guard", tools, [str(tmp_path / "production")], home="/home/me")
    return Table.decode(Table(SERVERS, settings).encoded)


@pytest.fixture
def check(table, tmp_path):
    files = {
        "production/hosts": "web1",
        "production/group_vars/all.yml": "",
        "quiet.sh": "#!/bin/sh\n# for web1\ncurl $1",
        "bin/loud": "#!/usr/bin/env bash\nsay() { echo $1; }\nsay hi; curl web1",
        "notes.sh": "say() { echo $1; }\nsay web1",
        "tool.py": "#!/usr/bin/env python3\nhost = 'web1'",
        "tool.pl": "my $host = 'web1';",
        "trust.sh": "ssh-keyscan web1 >> ~/.ssh/known_hosts",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)

    def check(script, **variables):
        environment = {**children.variables(table, {}), **variables}
        programs.check(table, ["sh", "-c", script], environment, str(tmp_path))

    return check


@pytest.mark.parametrize(
    "script",
    [
        "echo web1 >> hosts && mkdir -p web1/keys",
        "openssl req -subj /CN=web1 -addext subjectAltName=IP:192.0.2.1",
        "curl -o backups/web1 -T web1.tar -d web10 192.0.2.10 --web1",
        "curl localhost:8080 2222a",
        "# curl web1\ncurl other",
        "cat <<'END' > notes\n$(curl web1)\nEND\necho done",
        'for h in web1; do if [[ -n $h && -d a ]]; then echo "$(date): $h" 2>&1; fi; done',
        "case web1 in web*) echo $((1 + 2));; esac",
        "timeout 5 sshpass -e ssh web1 'curl web1' | awk '{print $1}'",
        "git commit -m 'deploy web1'",
        "sudo tee -a /etc/hosts <<< '192.0.2.1 web1'",
        "python3 -u check.py web1; ./tool.py",
        "./quiet.sh other",
        "bash -eo pipefail notes.sh",
        "ansible-inventory -i production --list; helm -f production/group_vars/all.yml",
    ],
)
def test_what_cannot_reach_a_server_starts(check, script):
    check(script)


@pytest.mark.parametrize(
    "script",
    [
        "curl http://user@WEB1.:80/health",
        "curl web1/health",
        "curl 'http://[2001:DB8:0::1]:80'",
        "mysql -h192.0.2.1",
        "nc 192.0.2.9 80",
        "nc localhost 2222",
        "h=web1; curl $h",
        "curl ${HOST:-web1}",
        'echo "$(curl web1)"',
        "echo `curl web1`",
        "cat <(curl web1)",
        "cat <<END\n$(curl web1)\nEND",
        "psql <<END\n\\connect db me web1\nEND",
        "echo web1 | xargs -n1 ping",
        "echo curl web1 | sh",
        "eval 'curl web1'",
        "echo > /dev/tcp/web1/80",
        "openssl s_client -connect web1:443",
        "git clone http://web1/shop",
        "find . -exec curl web1 ';'",
        "awk 'BEGIN { system(\"curl web1\") }'",
        "sudo ssh web1",
        "/usr/bin/ssh web1",
        "PATH=/usr/bin ssh web1",
        "env -i python3 check.py web1",
        "bash -lc 'ssh web1'",
        "export PYTHONPATH=lib; python3 check.py web1",
        "python3 -I check.py web1",
        "./echo web1",
        "./quiet.sh web1",
        "cd bin && ./loud",
        "perl tool.pl",
        ". ./trust.sh",
        "ansible-playbook -i ./production/ site.yml",
        "provision play site.yml --inventory=production/hosts",
    ],
)
def test_what_could_reach_a_server_is_refused(check, script):
    with pytest.raises(Refused, match="in a rehearsal: "):
        check(script)


def test_only_variables_that_can_be_a_destination_count(check):
    check("curl other", no_proxy="web1", USER="web1")
    with pytest.raises(Refused):
        check("psql", PGHOST="web1")


@pytest.mark.parametrize(
    ("host", "port", "expected"),
    [
        ("web1", 80, ("198.51.100.2", 80)),
        ("::ffff:192.0.2.1", 2200, ("198.51.100.2", 22)),
        ("192.0.2.9", 2201, ("198.51.100.2", 22)),
        ("localhost", 2222, ("127.0.0.1", 40022)),
        ("localhost", 80, ("localhost", 80)),
        ("192.0.2.50", 2200, ("192.0.2.50", 2200)),
    ],
)
def test_a_connection_leads_to_the_machine_of_its_server(table, host, port, expected):
    assert table.lead(host, port) == expected


@pytest.mark.parametrize(("host", "port"), [("192.0.2.9", 80), ("192.0.2.9", 2202), ("box", 80)])
def test_a_connection_without_such_a_machine_is_refused(table, host, port):
    with pytest.raises(Refused):
        table.lead(host, port)


def test_ssh_loses_everything_that_could_lead_to_the_server(table):
    given = (
        "-F /dev/null -S /socket -oProxyCommand=false me@web1 -p 2200 -o ControlPath=/a -t ls -l"
    )
    words = guarded_arguments(table, "bin", "ssh", given.split())
    assert words[:6] == ["-p", "22", "-l", "me", "-S", "none"]
    assert words[-5:] == ["-t", "--", "198.51.100.2", "ls", "-l"]
    assert not {"/socket", "ProxyCommand=false", "ControlPath=/a"} & set(words)


@pytest.mark.parametrize(
    ("kind", "line"),
    [
        ("machines", "ssh -F /dev/null other.test"),
        ("bin", "ssh -F /dev/null -J web1 other.test"),
        ("bin", "ssh -F /dev/null -R 80:192.0.2.1:80 web1"),
        ("bin", "rsync -a web1::files ."),
        ("bin", "rsync -e ./tunnel web1:files ."),
    ],
)
def test_the_wrappers_refuse_what_they_cannot_lead(table, kind, line):
    name, *arguments = line.split()
    with pytest.raises(Refused):
        guarded_arguments(table, kind, name, arguments)


def test_ssh_to_another_host_stays_as_it_is(table):
    arguments = ["-F", "/dev/null", "-oUserKnownHostsFile=/a", "git@other.test", "ls"]
    assert guarded_arguments(table, "bin", "ssh", arguments) == arguments
