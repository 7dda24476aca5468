"""The options of `up` and `plan`, before provision.yaml completes them."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class UpOptions:
    """The values of the options. None keeps what provision.yaml or the cluster has.

    Parameters:
        node_releases, driver_options: texts of the form NAME=VALUE.
        playbook_folder: the folder whose group_vars and host_vars apply to a rehearsal.
        is_chosen: the limit is from provision, and not from the user.
    """

    servers: tuple[str, ...] = ()
    create: bool | None = None
    rehearse: bool | None = None
    limit: str | None = None
    playbook_folder: str | None = None
    is_chosen: bool = False
    nodes: int | None = None
    managers: int | None = None
    cpus: float | None = None
    memory: int | None = None
    disk: int | None = None
    subnet: str | None = None
    release: str | None = None
    node_releases: tuple[str, ...] = ()
    image: str | None = None
    has_consul: bool | None = None
    insecure_consul: bool | None = None
    autolock: bool | None = None
    drain_managers: bool | None = None
    driver: str | None = None
    driver_options: tuple[str, ...] = ()
    no_install: bool = False
    yes: bool = False
    delete_volumes: bool = False
    timeout: float = 180
    extra_vars: tuple[str, ...] = ()
