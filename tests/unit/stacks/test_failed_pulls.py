"""A task without its image is recognized by the errors that Docker 29.7.2 gives for a pull."""

from types import SimpleNamespace

import pytest

from provision.agent.task import ModuleFailed
from provision.stacks.steps.waiting import FAILED_PULL, AwaitHealth

PULLS = [
    "No such image: app:1",
    'failed to resolve reference "127.0.0.1:9/app:1": failed to do request',
    'Get "http://127.0.0.1:9/v2/": dial tcp 127.0.0.1:9: connect: connection refused',
    'Head "http://127.0.0.1:5000/v2/app/manifests/1": no basic auth credentials',
    "pull access denied for app, repository does not exist or may require 'docker login'",
    "manifest unknown",
    "name unknown",
    "unauthorized",
    "denied",
    "toomanyrequests: slow down",
    "received unexpected HTTP status: 503 Service Unavailable",
    "unknown: <html>no</html>",
]
OTHERS = [
    "task: non-zero exit (1)",
    "Canceled: context canceled",
    'starting container failed: exec: "/app": permission denied: unknown',
    'invalid mount config for type "bind": bind source path does not exist: /srv/v2/data',
]


def hint(error):
    failure = ModuleFailed(f"no task of service web can start: {error}", service="web")
    return AwaitHealth({}, 0, ())._hint(SimpleNamespace(stack="shop"), failure)


@pytest.mark.parametrize("error", PULLS + OTHERS)
def test_only_a_failed_pull_counts(error):
    assert bool(FAILED_PULL.search(error)) == (error in PULLS)
    assert ("image push" in hint(error)) == (error in PULLS)


def test_the_log_of_a_task_is_not_taken_for_its_error():
    assert "service logs" in hint("exit (1)\nlast log lines of web:\n  | database: unauthorized")
