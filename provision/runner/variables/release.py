"""Let a project's check of ``ansible_version`` accept the oldest release that provision follows."""

import re
from collections.abc import Iterable
from typing import Any

from provision.installed_ansible import OLDEST_FOLLOWED, installed_ansible, version_fields
from provision.templating import Scope


def with_oldest_release(conditions: Iterable[Any], scope: Scope) -> Scope | None:
    """Return a scope with the oldest ``ansible_version``, for a task that refuses the newest.

    Without an installed ansible-core, provision stands for all releases that it follows. Return
    None if one is installed, or if the conditions do not read that variable.
    """
    if not any(re.search(r"\bansible_version\b", str(condition)) for condition in conditions):
        return None
    if installed_ansible() is not None:
        return None
    return scope.child({"ansible_version": version_fields(*OLDEST_FOLLOWED)})
