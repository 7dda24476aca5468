"""Test how `service` chooses between systemctl and init scripts where systemd does not run."""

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
