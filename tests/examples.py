"""Set how many random examples Hypothesis runs per test.

    pytest tests/unit --hypothesis-profile thorough

`make test-fast` uses the profile ``fast``.
"""

import os
from typing import Any

from hypothesis import settings
from hypothesis.internal.conjecture import engine, providers

IS_FULL_SIZE = bool(os.environ.get("PROVISION_TEST_FULL_SIZE"))
"""Whether tests with the marker ``scaled`` run in their long form, as in `make test-long`."""

DEFAULT = 100
PROFILES = {"project": DEFAULT, "fast": DEFAULT // 10, "thorough": 20 * DEFAULT}
"""The default number of examples per test in each profile."""


def register_profiles() -> None:
    """Register the profiles, and use ``project`` unless the command line selects another one."""
    for name, number in PROFILES.items():
        # Tests have no deadline, because they also run on slow and busy machines.
        settings.register_profile(name, deadline=None, max_examples=number)
    settings.load_profile("project")
    # Examples on nodes are slow, and the default limit is as long as the timeout of a test.
    engine.MAX_SHRINKING_SECONDS = 20
    # Hypothesis also draws the constants of all imported files. The examples of a seeded test would
    # then depend on the tests that ran before it.
    assert hasattr(providers, "_get_local_constants")
    providers._get_local_constants = providers.Constants


def examples(number: int, **options: Any) -> settings:
    """Set the number of examples for one test. The active profile scales this number."""
    return settings(max_examples=max(1, number * settings().max_examples // DEFAULT), **options)
