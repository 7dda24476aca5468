"""The container of a killed snapshot does not keep a machine's volume in use."""

from unittest.mock import Mock, call

from provision.machines.docker import volumes
from provision.machines.docker.labels import COPYING


def test_only_the_containers_that_copy_a_volume_are_removed_before_it():
    docker = Mock()
    docker.volume.name = "lab-db-docker"
    docker.engine.client.containers.list.return_value = [docker.copier]
    volumes.remove_volume(docker.engine, docker.volume)
    listing, *removals = docker.mock_calls
    assert listing.kwargs["filters"] == {"label": COPYING, "volume": "lab-db-docker"}
    assert removals == [call.copier.remove(force=True, v=True), call.volume.remove()]
