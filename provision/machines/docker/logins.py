"""Give the Docker SDK the logins that the ``docker`` command uses.

On its own, the SDK asks all credential helpers before each build, and fails if one of them does.
"""

from contextlib import suppress
from typing import Any

from docker.auth import AuthConfig

from provision.agent.docker.registries import DOCKER_HUB, all_logins, find_login, registry_key
from provision.agent.task import ModuleFailed


class Logins(AuthConfig):
    """The user's logins. If a helper fails, its registry is asked without a login.

    Parameters:
        loaded: the SDK's own reading, which also covers the older formats of the file.
    """

    def __init__(self, loaded: AuthConfig) -> None:
        super().__init__({"auths": loaded.auths})

    @property
    def is_empty(self) -> bool:
        """Return False, because the SDK replaces an empty configuration with its own."""
        return False

    def resolve_authconfig(self, registry: str | None = None) -> Any:
        key = registry_key(registry or DOCKER_HUB)
        with suppress(ModuleFailed):
            if login := find_login(key):
                return {**login, "serveraddress": key}
        return super().resolve_authconfig(registry)

    def get_all_credentials(self) -> dict[str, Any]:
        logins = {registry_key(name): login for name, login in self.auths.items() if login}
        with suppress(ModuleFailed):
            logins |= {key: {**login, "serveraddress": key} for key, login in all_logins().items()}
        return logins
