"""Manage secrets of a swarm."""

from __future__ import annotations

from provision.agent.docker.connection import COLLECTION, with_engine
from provision.agent.docker.stored_data import make_run_function, params
from provision.agent.spec import Spec

SPEC = Spec(
    name="docker_secret",
    collection=COLLECTION,
    summary="Create, replace or remove a swarm secret. Run this on a manager.",
    params=params("secret"),
    mutually_exclusive=(("data", "data_src"),),
    returns=(
        ("secret_id", "Its ID."),
        ("secret_name", "Its name, which includes the version with rolling_versions."),
    ),
    source="https://docs.docker.com/reference/api/engine/ (Secret)",
)


run = with_engine(make_run_function("secret", lambda task: {}))
