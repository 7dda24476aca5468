"""A system for which Docker builds no more packages gets its last ones only on request."""

from pathlib import Path
from typing import Any

import pytest

from tests.unit.roles.test_sources import CREATED, NO_ANSWER, outcome

DEBIAN_11 = {"ansible_facts": {"distribution": "Debian", "distribution_release": "bullseye"}}


@pytest.mark.parametrize("variables", [{}, CREATED, {"docker_cluster_source": "docker-ce"}])
def test_debian_11_is_refused_by_default(tmp_path: Path, variables: dict[str, Any]) -> None:
    message = outcome(tmp_path, "docker", 200, **DEBIAN_11, **variables)
    assert "no longer builds packages for Debian bullseye" in message


@pytest.mark.parametrize(
    ("status", "variables", "source"),
    [
        (200, {"docker_source": "docker-ce"}, "docker-ce"),
        (200, {"docker_version": "28"}, "docker-ce"),
        (200, {"docker_source": "distribution"}, "distribution"),
        (200, {"docker_cluster_source": "distribution"}, "distribution"),
        (NO_ANSWER, CREATED, "distribution"),
    ],
)
def test_debian_11_gets_a_chosen_engine_or_the_fallback(
    tmp_path: Path, status: int, variables: dict[str, Any], source: str
) -> None:
    assert outcome(tmp_path, "docker", status, **DEBIAN_11, **variables) == source
