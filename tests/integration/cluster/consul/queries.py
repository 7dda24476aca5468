"""Read the keys, the secrets and the health of a Consul cluster."""

import yaml

from tests.integration.cluster.conftest import CommandLine


def kv(lab: CommandLine, *arguments: str, expect: int = 0) -> str:
    return lab.run("consul", "kv", *arguments, expect=expect).stdout.strip()


def secrets(lab: CommandLine) -> dict[str, str]:
    text = (lab.state / "group_vars" / "all" / "secrets.yml").read_text()
    return {str(key): str(value) for key, value in yaml.safe_load(text).items()}


def assert_consul_is_healthy(lab: CommandLine) -> None:
    assert not any(lab.verify("-k", "consul").values())
