"""Run the commands for images, stacks and monitoring, and upgrade the node that has them."""

import json
from functools import partial

import pytest

from tests.contract.outputs import MONITORING, assert_outputs_kept, printed
from tests.integration.cluster.every_command.lab import names

pytestmark = [pytest.mark.cluster, pytest.mark.scenario, pytest.mark.timeout(900)]

NODES = 1
COMMANDS = names(
    "image pack, image push, image registry, deploy stack, deploy releases, deploy rollback, "
    "deploy prune, deploy exec, deploy example, deploy rm, monitoring install, "
    "monitoring status, monitoring ui, swarm upgrade, consul upgrade, node upgrade"
)


def test_images_and_stacks_are_deployed(lab):
    image = "127.0.0.1:1/idle:1"
    lab(f"image pack {image} --deb busybox-static -o idle.tar --entrypoint /bin/busybox")
    assert "1 loaded" in lab("image push idle.tar")
    service = {"image": image, "command": "sleep 1d", "stop_grace_period": "1s"}
    service["volumes"] = ["/srv:/data"]
    service["deploy"] = {"endpoint_mode": "dnsrr"}
    (lab.folder / "compose.yaml").write_text(json.dumps({"services": {"idle": service}}))
    assert "has its home" in lab("deploy stack shop")
    assert "current" in lab("deploy releases shop")
    assert "running release 1" in lab("deploy rollback shop --to 1")
    assert "removed 0 images" in lab("deploy prune shop")
    assert "inside" in lab("deploy exec idle /bin/busybox echo inside")
    lab("deploy example web")
    assert lab("docker service ls --format {{.Replicas}}").split() == ["1/1", "1/1"]
    lab("deploy rm --yes shop web")
    lab("image registry")
    assert "idle" in lab("image push --registry idle.tar")


def test_monitoring_finds_its_targets(lab):
    lab("monitoring install 1")
    assert_outputs_kept(
        printed(partial(lab.run, expect=None), lab.cluster, (MONITORING,)), lab.cluster
    )
    assert "activeTargets" in lab.page("monitoring ui", "/api/v1/targets")


def test_programs_and_the_system_are_upgraded(lab):
    lab("swarm upgrade")
    lab(f"scp @1:{lab.on(1, 'command -v consul')} consul")
    lab("consul upgrade --file consul")
    lab.wait_until_healthy()
    (lab.folder / "own.yml").write_text(
        "[{hosts: all, tasks: [{command: touch /run/reboot-required}]}]"
    )
    assert "rebooting" in lab("node upgrade 1 --yes --playbook own.yml")


def test_the_cluster_is_verified_and_has_its_data(lab):
    lab.finish()
