"""Let the plugins of an Ansible that was installed for an older Python run in provision's."""

import ipaddress

from provision.agent.foreign_start import allow_older_ansible


def allow() -> None:
    """Restore the private names of the standard library that such plugins use."""
    allow_older_ansible()
    # ansible.utils 6.0 reads this attribute, and hides the error if it is missing. Tests such as
    # `in_network` would always be false.
    for network in (ipaddress.IPv4Network, ipaddress.IPv6Network):
        setattr(network, "_version", network.version)  # noqa: B010 - it has no declared type
