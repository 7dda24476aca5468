"""The paths that `synchronize` passes to rsync."""

from provision.runner.actions.synchronize import _remote
from provision.transport.target import Target
from tests.unit.runner.harness import Project


def test_a_remote_path_with_a_colon_is_on_the_host() -> None:
    target = Target("web", address="192.0.2.1")
    assert _remote(target, "/srv/10:00/", with_user=False) == "192.0.2.1:/srv/10:00/"
    assert _remote(target, "rsync://mirror/files", with_user=False) == "rsync://mirror/files"


def test_synchronize_refuses_an_empty_destination(project: Project) -> None:
    (result,) = project.tasks("- synchronize: {src: a, dest: ''}", "a", check=True).results("a")
    assert result["msg"] == "src and dest must not be empty"


def test_a_delegated_synchronize_copies_to_the_tasks_host(project: Project) -> None:
    rsync = project.write("bin/rsync", '#!/bin/sh\necho "$@"\n')
    rsync.chmod(0o755)
    tasks = f"""
        - synchronize: {{src: /from/, dest: /to}}
          delegate_to: localhost
          environment: {{PATH: {rsync.parent}}}
    """
    (result,) = project.tasks(tasks, "a").results("a")
    assert result["cmd"].endswith(" /from/ a:/to")
