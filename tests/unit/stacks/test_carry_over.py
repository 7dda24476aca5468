"""Settings that a running service has ignored do not disturb it."""

import pytest

from provision.agent.docker.stack_specs import differences
from provision.docker_types import container
from provision.stacks.planning.earlier_releases.carry_over import LABEL, carry_over
from provision.stacks.planning.fitting import fit
from tests.unit.compose.todays_project import read
from tests.unit.stacks.snapshots import snapshot

AWAITING = "{image: b, depends_on: {a: {condition: service_completed_successfully}}}"
each_setting = pytest.mark.parametrize(
    "setting", ["container_name: front", "shm_size: 1g", "restart: 'on-failure:2'"]
)


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def stack(settings="", other="{image: b}"):
    return read({"compose.yaml": f"services: {{a: {{image: a, {settings}}}, b: {other}}}"}).stack


def earlier(settings=""):
    return stack(settings).services[0]


def deployed(wanted, old, *, lasting=(), warn=print):
    return carry_over(wanted, {"st_a": old} if old else {}, lasting, warn).services[0]


@each_setting
def test_an_unchanged_file_changes_nothing(setting):
    warnings = []
    assert not differences(earlier(), deployed(stack(setting), earlier(), warn=warnings.append))
    (warning,) = warnings
    assert setting.partition(":")[0] in warning
    assert deployed(stack(setting), earlier(setting), warn=pytest.fail) == earlier(setting)


@each_setting
def test_scaling_and_constraints_replace_no_task(setting):
    more = "deploy: {replicas: 2, placement: {constraints: [node.role==manager]}}"
    assert not differences(earlier(more), deployed(stack(f"{setting}, {more}"), earlier()))


@each_setting
@pytest.mark.parametrize("more", ["user: other", f"deploy: {{labels: {{{LABEL}: 1}}}}"])
def test_a_setting_applies_with_new_tasks_or_on_request(setting, more):
    wanted = stack(f"{setting}, {more}")
    assert deployed(wanted, earlier(), warn=pytest.fail) == deployed(wanted, None)


@each_setting
def test_a_setting_that_is_added_later_applies_at_once(setting):
    spec = deployed(stack(setting), deployed(stack(), None), warn=pytest.fail)
    assert spec["TaskTemplate"] == earlier(setting)["TaskTemplate"]


@pytest.mark.parametrize("more", ["", "deploy: {update_config: {failure_action: rollback}}"])
def test_a_server_keeps_restarting_through_all_edits(more):
    spec = earlier(more)
    for edit in (more, f"user: one, {more}", f"user: two, {more}"):
        spec = deployed(stack(f"restart: 'no', {edit}"), spec)
        assert set(differences(earlier(edit), spec)) <= {f"Labels.{LABEL}"}


def test_a_service_runs_once_if_it_is_new_or_did_so_or_has_that_policy():
    once, policy = "restart: 'no'", "deploy: {restart_policy: {condition: none}}"
    for settings, old in ((once, None), (once, earlier(once)), (f"{once}, {policy}", earlier())):
        spec = deployed(stack(settings), old, warn=pytest.fail)
        assert spec["TaskTemplate"]["RestartPolicy"] == {"Condition": "none"}


@pytest.mark.parametrize("settings", ["", "deploy: {restart_policy: {delay: 1s}}"])
def test_an_awaited_service_stops_repeating_unless_it_never_ends(settings):
    wanted, old = stack(settings, AWAITING), earlier(settings)
    assert deployed(wanted, old) == deployed(wanted, None)
    assert deployed(wanted, old, lasting=["st_a"]) == old
    ending = stack(f"command: migrate, {settings}", AWAITING)
    assert deployed(ending, old, lasting=["st_a"]) == deployed(ending, None)


def test_an_awaited_job_does_not_run_again():
    job = "deploy: {mode: replicated-job}"
    assert deployed(stack(job, AWAITING), earlier(job)) == earlier(job)


@pytest.mark.parametrize(
    ("before", "after", "mode"),
    [("", "", "vip"), ("", "user: other", "dnsrr"), ("ports: [80]", "ports: [80]", "dnsrr")],
)
def test_without_ipvs_only_new_tasks_and_dead_ports_get_dnsrr(before, after, mode):
    swarm = snapshot(earlier(before), without_ipvs=["n1"])
    fitted = fit(carry_over(stack(after), swarm.live, (), print), swarm, print)
    assert fitted.services[0]["EndpointSpec"]["Mode"] == mode


def test_a_service_keeps_the_aliases_that_it_has_in_each_network():
    old = earlier()
    (network,) = old["TaskTemplate"]["Networks"]
    wanted = stack()
    del wanted.services[0]["TaskTemplate"]["Networks"][0]["Aliases"]
    assert deployed(wanted, old)["TaskTemplate"]["Networks"] == [network]
    assert deployed(wanted, old) == old


def test_the_ids_of_secrets_are_no_reason_to_replace_tasks():
    old, wanted = earlier(), stack("shm_size: 1g")
    secret = {"SecretName": "s", "File": {"Name": "s"}}
    container(old)["Secrets"] = [secret | {"SecretID": "1"}]
    container(wanted.services[0])["Secrets"] = [secret]
    assert not container(deployed(wanted, old)).get("Mounts")
