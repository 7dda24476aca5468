"""A dry run of the role consul reports the parts that a node lacks."""

import pytest

from tests.unit.roles.selection import named_tasks, run_in_role
from tests.unit.roles.test_consul import SEED, value
from tests.unit.runner.local_sessions import LocalSessions

TOKENS = {"management", "operator", "dns", "services", "monitoring", "agent a", "registration a"}


@pytest.mark.parametrize("missing", [None, "agent a", "registration a"])
def test_a_missing_token_is_a_change(tmp_path, missing):
    seed = value("consul_seed_id")
    tokens = [{"Description": f"provision: {name} ({seed})"} for name in TOKENS - {missing}]
    variables = {
        "provision_consul_servers": ["a"],
        "consul_acl_seed": SEED,
        "consul_installed_version": "2.0.4",
        "consul_stage": 3,
        "consul_stages": [3],
        "consul_status": {"leader": "a"},
    }
    run = run_in_role(
        tmp_path,
        "consul",
        named_tasks("consul", "stage.yml", "Create the missing tokens"),
        sessions=LocalSessions(lambda target, request: {"status": 200, "json": tokens}),
        extra_vars=variables,
        check=True,
    )
    assert run.exit_code == 0, run.results("a")[-1]
    assert any(result.get("changed") for result in run.results("a")) == bool(missing)
