"""docker_prune removes only the requested kinds, and nothing if a filter would be ignored."""

import pytest

from provision.agent.modules import docker_prune
from provision.agent.task import ModuleFailed, ModuleTask


def prune(fake, **args):
    return docker_prune.run(
        ModuleTask(docker_prune.SPEC.validate({"docker_host": fake.host, **args}))
    )


def test_only_the_requested_kind_is_pruned_with_its_filters(fake):
    fake.answers["POST", "/volumes/prune"] = (200, {"VolumesDeleted": ["a"], "SpaceReclaimed": 1})
    assert prune(fake, volumes=True, volumes_filters={"label": "cache"})["volumes"] == ["a"]
    ((_, _, path, query, _),) = fake.requests
    assert (path, query) == ("/volumes/prune", {"filters": '{"label": ["cache"]}'})


def test_a_wrong_filter_stops_all_pruning(fake):
    for filters in (
        {"name": "a"},
        {"label": ""},
        {"label": []},
        {"label": {"a": "b"}},
        {"until": "2 days"},
    ):
        with pytest.raises(ModuleFailed, match="nothing was pruned"):
            prune(fake, containers=True, images=True, images_filters=filters)
    assert not fake.requests
