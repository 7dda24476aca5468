"""Run the agent's code for marks in a machine's folder."""

from unittest.mock import patch

from provision.agent.cluster import ownership


def write_mark(lab, machine, text):
    paths = {name: f"{machine.root}{getattr(ownership, name)}" for name in ("MARK", "CERTIFICATE")}
    with patch.multiple(ownership, **paths):
        ownership.write_mark(text)


def files_with_key(lab, machine, key):
    """Answer as if the playbook had installed the keys of the inventory."""
    keys = lab.store.secrets.with_name("access.yml").read_text()
    return ["/root/.ssh/authorized_keys"] if key in keys else []


def has_own_consul(lab, machine):
    return False
