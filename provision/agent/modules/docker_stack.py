"""Deploy a stack from objects that the controller prepares from Compose files."""

from __future__ import annotations

from typing import Any, Dict

from provision.agent.docker.connection import COLLECTION, CONNECTION, with_engine
from provision.agent.docker.engine_api import Engine
from provision.agent.docker.stack import StackChange
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SHARED_PARAMS = (
    Param("name", "The stack's name.", required=True),
    Param("state", default="present", choices=("present", "absent")),
    Param("prune", "Remove services that are not in the files.", type="bool", default=False),
    Param(
        "detach",
        "If false, wait until all tasks have run for 5 s. A failed or rolled back update is then "
        "a failure, and the message contains the tasks' errors.",
        type="bool",
        default=True,
    ),
    Param(
        "wait_timeout",
        "Not in community.docker. Seconds to wait with detach=false.",
        type="float",
        default=300.0,
    ),
    Param(
        "resolve_image",
        "When to pin an image's current digest: always, or when the image's name has changed. With "
        "never, each node pulls the image's tag itself.",
        choices=("always", "changed", "never"),
    ),
    Param(
        "with_registry_auth",
        "Send the credentials of docker_login to the nodes.",
        type="bool",
        default=False,
    ),
    Param(
        "absent_retries",
        "For absent: how often to check that everything is removed before failing.",
        type="int",
        default=0,
    ),
    Param("absent_retries_interval", "Seconds between two checks.", type="int", default=1),
)
RETURNS = (
    ("actions", "Sentences that describe the changes."),
    ("stack_spec_diff", "Changed settings: service -> setting -> [before, after]."),
)

SPEC = Spec(
    name="docker_stack",
    collection=COLLECTION,
    summary="Deploy a stack from prepared objects.",
    params=(
        *SHARED_PARAMS,
        Param(
            "services", "Specs of services, with names instead of IDs.", type="list", elements="raw"
        ),
        Param("networks", "{name, body}.", type="list", elements="raw"),
        Param("secrets", "{name, body}.", type="list", elements="raw", secret=True),
        Param("configs", "{name, body}.", type="list", elements="raw"),
        *CONNECTION,
    ),
    diff=True,
    returns=RETURNS,
    source="https://docs.docker.com/reference/api/engine/ (Service)",
)


def _run(task: ModuleTask, engine: Engine) -> Dict[str, Any]:
    change = StackChange(task, engine)
    return change.present() if task.args["state"] == "present" else change.absent()


run = with_engine(_run)
