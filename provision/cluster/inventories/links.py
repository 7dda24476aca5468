"""The settings that lead to a cluster's servers, which no test, copy or rehearsal may have."""

import re

ADDRESS_VARIABLES = ("ansible_host", "ansible_ssh_host", "ansible_connection")
"""The variables that can send a node's tasks to another machine."""

CLUSTER_ADDRESSES = (
    "cluster_address",
    "cluster_listen_address",
    "docker_cluster_store",
    "swarm_advertise_address",
    "swarm_data_path_address",
    "swarm_listen_address",
)
"""The variables with the addresses at which nodes find each other."""

CONSUL_CONFIG = "consul_extra_config"

JOIN_KEYS = ("retry_join", "retry_join_wan", "start_join", "start_join_wan", "primary_gateways")
"""The keys of Consul's configuration with which an agent joins others."""

_STRING = r'"(?:\\.|[^"\\])*"'
_COMMENT = r"(?:#|//)[^\n]*\n"
_LIST = rf'\[(?:{_STRING}|{_COMMENT}|/(?!/)|[^\]"#/])*\]'


def assignments(*keys: str) -> re.Pattern[str]:
    """Return a pattern for the lines of HCL that set these keys. Its only group is the key."""
    return re.compile(rf'(?i)"?\b({"|".join(keys)})"?\s*=\s*(?:{_STRING}|{_LIST}),?')


JOINS = assignments(*JOIN_KEYS)
