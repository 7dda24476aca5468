"""A failure that a server might not have had gets a hint."""

from types import SimpleNamespace

import pytest

from provision.cluster.rehearsal import differences


@pytest.mark.parametrize(("image", "has_hint"), [(None, True), ("noble", False)])
def test_a_missing_package_names_the_system_unless_the_project_chose_it(image, has_hint):
    message = "E: Package 'mysql-server' has no installation candidate"
    task = SimpleNamespace(outcomes=[SimpleNamespace(failed=True, message=message, details="")])
    run = SimpleNamespace(plays=[SimpleNamespace(tasks={1: task})])
    cluster = SimpleNamespace(declaration=SimpleNamespace(machines=[SimpleNamespace(image=image)]))
    hints = differences.other_system(cluster, run)
    assert any("--release noble" in hint for hint in hints) is has_hint
