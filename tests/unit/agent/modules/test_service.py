"""Test how `service` and `service_facts` use systemctl and init scripts."""

import pytest


@pytest.mark.parametrize("answers", [True, False])
def test_an_imitation_of_systemctl_is_used_if_it_answers(call, tmp_path, monkeypatch, answers):
    script = "echo LoadState=loaded; echo ActiveState=active" if answers else "exit 1"
    (tmp_path / "systemctl").write_text(f"#!/bin/sh\n{script}\n")
    (tmp_path / "systemctl").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr("provision.agent.modules.service.service_manager", lambda: "sysvinit")
    result = call("service", name="example-shop", state="started")
    if answers:
        assert result["status"]["ActiveState"] == "active"
    else:
        assert "no /etc/init.d/example-shop" in result["msg"]


SYSTEMCTL = """#!/bin/sh
case $1 in
list-units)
    echo "ssh.service loaded active running Shell"
    echo "shop.service loaded failed failed Shop"
    echo "getty@tty1.service loaded active running Getty" ;;
list-unit-files)
    printf '%s enabled enabled\\n' ssh.service shop.service getty@.service
    echo "sshd.service alias -"
    echo "idle.service disabled enabled" ;;
show)
    [ "$4 $5" = "sshd.service idle.service" ] && printf 'ActiveState=%s\\n\\n' active inactive ;;
esac
"""


def test_service_facts_list_init_scripts_aliases_and_failed_units(call, tmp_path, monkeypatch):
    for name, script in {
        "systemctl": SYSTEMCTL,
        "service": "#!/bin/sh\necho ' [ + ]  ssh'",
    }.items():
        (tmp_path / name).write_text(script)
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr("provision.agent.modules.service_facts.RUNNING_SYSTEMD", str(tmp_path))
    services = call("service_facts")["ansible_facts"]["services"]
    assert {name: (entry["state"], entry.get("status")) for name, entry in services.items()} == {
        "ssh": ("running", None),
        "ssh.service": ("running", "enabled"),
        "sshd.service": ("active", "alias"),
        "shop.service": ("stopped", "failed"),
        "idle.service": ("inactive", "disabled"),
        "getty@.service": ("unknown", "enabled"),
        "getty@tty1.service": ("running", "active"),
    }
