"""Repair a swarm that an update without a placement has crashed, as 0.5.0 sent it."""

import json

import pytest

from tests.integration.faults import scripts
from tests.integration.faults.patient import patient
from tests.waiting import eventually

pytestmark = [
    *(pytest.mark.cluster, pytest.mark.scenario, pytest.mark.long),
    pytest.mark.timeout(1800),
]

READ = "docker exec $(docker ps -qf name=shop_db) /busybox cat /data/row /run/secrets/key || true"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with patient(tmp_path_factory.mktemp("workspace"), nodes=3) as cluster:
        for number in (2, 3):
            cluster.sh(number, scripts.IMAGE)
        cluster.sh(
            2, "docker run --rm -v shop_data:/d 127.0.0.1:9/box /busybox sh -c 'echo 1 >/d/row'"
        )
        cluster.sh(1, "docker secret create key -", "secret")
        deploy(cluster)
        yield cluster


def deploy(cluster, **settings):
    service = {
        "image": "127.0.0.1:9/box",
        "command": ["/busybox", "sh", "-c", scripts.SERVE],
        "labels": dict.fromkeys("abcdef", "in a random order"),
        "volumes": ["data:/data"],
        "secrets": ["key"],
        "deploy": {"endpoint_mode": "dnsrr", **settings},
    }
    parts = {"volumes": {"data": {}}, "secrets": {"key": {"external": True}}}
    (cluster.folder / "compose.yaml").write_text(json.dumps({"services": {"db": service}, **parts}))
    cluster("deploy stack shop")


def inspect(cluster):
    return json.loads(cluster.sh(1, "curl -sf --unix-socket /run/docker.sock d/services/shop_db"))


def test_the_hint_of_status_brings_back_the_swarm_with_its_data(cluster):
    if int(cluster.sh(1, "docker version -f {{.Server.Version}}").split(".")[0]) >= 29:
        pytest.skip("this Docker accepts the update")
    cluster("swarm autolock on")  # This also writes a snapshot, and changes the log's key.
    members, before, service = (
        cluster.sh(1, "docker node ls -q"),
        inspect(cluster),
        inspect(cluster),
    )
    del service["Spec"]["TaskTemplate"]["Placement"]
    service["Spec"]["Mode"]["Replicated"]["Replicas"] = 2
    cluster.sh(
        1,
        "curl -m 60 --unix-socket /run/docker.sock --json @- "
        f"d/services/shop_db/update?version={service['Version']['Index']} || true",
        json.dumps(service["Spec"]),
    )

    _, _, command = eventually(
        cluster.report,
        "status names the cause",
        accept=lambda report: "has no placement" in json.dumps(report[1]),
        timeout=400,
    )
    assert command == ["provision", "bootstrap"]
    assert "a recovery cannot help" in cluster("recover swarm --yes", expect=2)
    assert "update of service shop_db was taken back" in cluster("bootstrap")

    cluster.follow_hints()
    assert inspect(cluster)["Spec"] == before["Spec"]
    assert cluster.sh(1, "docker node ls -q") == members
    eventually(lambda: cluster.sh(2, READ) == "1\nsecret", "the service has its data", interval=2)
    cluster.assert_data()


@pytest.mark.parametrize(
    "edit",
    [
        {"labels": {"provision.data": "disposable"}},
        {"labels": {"provision.data": "shared"}, "replicas": 2},
    ],
)
def test_the_same_edits_now_leave_docker_running(cluster, edit):
    def engines():
        return [cluster.sh(number, "cat /run/docker.pid") for number in (1, 2, 3)]

    before = engines()
    deploy(cluster)
    deploy(cluster, **edit)
    assert engines() == before
    assert "Placement" in inspect(cluster)["Spec"]["TaskTemplate"]
