"""Example stacks that run on a new cluster, also without a registry."""

import os
import secrets
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from provision import pins
from provision.access.swarm import name_of_host
from provision.access.swarm_reader import SwarmReader
from provision.agent.docker.networks import swarm_networks
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors, engine_of, manager_of
from provision.cluster.images.availability import ask_registry
from provision.cluster.images.pack import Settings, Tree, pack
from provision.cluster.images.push import nodes_without, push
from provision.cluster.images.source import archive_source
from provision.cluster.node_variables import declared_variables
from provision.cluster.project.project_file import FILE
from provision.cluster.steps.caller import current, progress
from provision.cluster.steps.operation import Operation
from provision.cluster.steps.step import CheckableStep, Step
from provision.compose.stack import Stack
from provision.docker_types import ServiceSpec
from provision.errors import UsageError
from provision.resources import resource
from provision.stacks import commands, project
from provision.stacks.example_images import (
    BUILT_TRAEFIK,
    OFFICIAL_TRAEFIK,
    UNSAFE_TRAEFIKS,
    add_traefik_files,
    add_web_files,
)
from provision.stacks.planning.images import written_name
from provision.stacks.request import DeployOptions
from provision.stacks.specs import repository, with_names
from provision.stacks.traefik_inputs import (
    PATHS,
    check_files,
    keep_running_files,
    running_variables,
)
from provision.threads import ThreadPool

_TRAEFIK_FILES = {
    "traefik-routes.yml": ("TRAEFIK_ROUTES",),
    "traefik-https.yml": ("TRAEFIK_CERTIFICATE", "TRAEFIK_KEY"),
    "traefik-acme.yml": ("TRAEFIK_ACME_EMAIL", "TRAEFIK_ACME_SERVER", "TRAEFIK_ACME_CA"),
    "traefik-acme-ca.yml": ("TRAEFIK_ACME_CA",),
}
"""The additional Compose files, and the variables that select each."""
_IMAGE_VARIABLES = {"web": "WEB_IMAGE", "traefik": "TRAEFIK_IMAGE"}


@dataclass(frozen=True, slots=True)
class Example:
    """An example stack.

    Parameters:
        file: the name of the Compose file in playbooks/stacks.
        image: the name of the image that provision can build for the example.
        settings: settings of the image.
        add_files: adds the image's files to a tree. Its second argument is a folder for downloads.
        summary: a description in one line, with the placeholder ``{port}``.
        needs_catalog: whether services have to be registered in Consul.
    """

    file: str
    image: str
    settings: Settings
    add_files: Callable[[Tree, Path, Cluster], None]
    summary: str
    needs_catalog: bool = False

    @property
    def path(self) -> Path:
        """Return the path of the Compose file."""
        return resource("playbooks", "stacks", self.file)


EXAMPLES: Mapping[str, Example] = {
    "web": Example(
        "web.yml",
        "provision-web:1",
        Settings(entrypoint=["/usr/local/bin/serve"], ports=["80"]),
        add_web_files,
        "a web service on port {port} of every node, with a secret and a health check",
    ),
    "traefik": Example(
        "traefik.yml",
        BUILT_TRAEFIK,
        Settings(entrypoint=["/usr/local/bin/traefik"], ports=["80"]),
        add_traefik_files,
        "Traefik on port {port} of every node, with routes from Consul's catalog",
        needs_catalog=True,
    ),
}


@dataclass(frozen=True, slots=True)
class LoadImage(Step[Operation]):
    """Build an example's image."""

    example: Example

    def describe(self) -> str:
        return f"build {self.example.image}, and load it on the nodes"

    def run(self, operation: Operation, /) -> None:
        load_image(operation.cluster, self.example)


@dataclass(frozen=True, slots=True)
class Deploy(CheckableStep[Operation]):
    """Deploy an example. The plan of the deployment has the effects on its services."""

    name: str
    image: str
    options: DeployOptions

    def describe(self) -> str:
        return f"deploy stack {self.name}"

    def run(self, operation: Operation, /) -> None:
        cluster, check = operation.cluster, current().check
        is_ours = self.image == EXAMPLES[self.name].image
        is_unbuilt = check and is_ours and nodes_without(cluster, self.image)
        commands.deploy(
            cluster,
            _stack(cluster, self.name, self.image, check=check),
            self.options,
            built={self.image: None} if is_unbuilt else {},
        )


def plan(cluster: Cluster, name: str, options: DeployOptions) -> list[Step[Operation]]:
    """Plan a deployment. Invalid variables and a missing swarm are refused before the build."""
    example = EXAMPLES[name]
    if name == "traefik":
        check_files(os.environ)
    require(cluster, example, environment_of(cluster, name))
    (spec,) = _stack(cluster, name, example.image, check=True).services
    image = os.environ.get(_IMAGE_VARIABLES[name]) or example.image
    if name == "traefik":
        running = _running(cluster, name)
        _refuse_other_mode(running, spec)
        image = _traefik_image(cluster, running)
    deploy = Deploy(name, image, options)
    is_missing = image == example.image and nodes_without(cluster, example.image)
    return [LoadImage(example), deploy] if is_missing else [deploy]


def _refuse_other_mode(running: ServiceSpec | None, spec: ServiceSpec) -> None:
    if running and running["Mode"].keys() != spec["Mode"].keys():
        raise UsageError(
            "Traefik runs on one node with TRAEFIK_ACME_EMAIL and on all nodes without it, and a "
            "swarm cannot change that for a running service",
            hint="first run `provision deploy rm traefik`, which keeps the certificates",
        )


def _traefik_image(cluster: Cluster, running: ServiceSpec | None) -> str:
    """Return the image that the user has chosen, now or before, or else Traefik's own.

    Raises:
        UsageError: the nodes cannot get that one, or the chosen one is known to be unsafe.
    """
    chosen = os.environ.get("TRAEFIK_IMAGE")
    if chosen in UNSAFE_TRAEFIKS:
        raise UsageError(
            f"{chosen} may be a Traefik with a known bypass of authentication",
            hint=f"unset TRAEFIK_IMAGE, or set it to {BUILT_TRAEFIK}",
        )
    if chosen:
        return chosen
    kept = written_name(running) if running and chosen is None else ""
    is_users_own = kept and repository(kept) not in ("traefik", repository(BUILT_TRAEFIK))
    if is_users_own:
        return kept
    reason = _why_not_official(cluster, running)
    if not reason:
        return OFFICIAL_TRAEFIK
    if kept == BUILT_TRAEFIK:
        return kept
    build = "a third party's build from PyPI"
    if pins.TRAEFIK_WHEEL.version != pins.TRAEFIK.version:
        build += f", which lacks the fixes after {pins.TRAEFIK_WHEEL.version}"
    raise UsageError(
        f"the nodes cannot get {OFFICIAL_TRAEFIK}: {reason}",
        hint=f"send it with `provision image push {OFFICIAL_TRAEFIK}`, or set "
        f"TRAEFIK_IMAGE={BUILT_TRAEFIK} to trust {build}",
    )


def _why_not_official(cluster: Cluster, running: ServiceSpec | None) -> str:
    """Return why the nodes cannot get Traefik's own image, or ""."""
    if running and written_name(running) == OFFICIAL_TRAEFIK:
        return ""
    lacking = nodes_without(cluster, OFFICIAL_TRAEFIK)
    if lacking and os.environ.get("PROVISION_PULL") == "never":
        return "PROVISION_PULL is never"

    def reason(node: str) -> str:
        fault = ask_registry(engine_of(cluster, node), OFFICIAL_TRAEFIK).fault
        return f"{node} cannot pull it, because {fault.value}" if fault else ""

    # Workers may have no way out, although a manager has one.
    with ThreadPool(16) as pool:
        return next(filter(None, pool.map(reason, lacking)), "")


def _running(cluster: Cluster, name: str) -> ServiceSpec | None:
    """Return the Spec of an example's service, with networks by name, or None."""
    manager = manager_of(cluster)[1]
    with engine_errors():
        services = SwarmReader(manager).services()
        networks = {row["Id"]: row["Name"] for row in swarm_networks(manager)}
    specs = [service.row["Spec"] for service in services if service.name == f"{name}_{name}"]
    return with_names(specs[0], networks) if specs else None


def environment_of(cluster: Cluster, name: str) -> dict[str, str]:
    """Return the environment. Traefik's variables that it lacks have their running values."""
    running = _running(cluster, name) if name == "traefik" else None
    return {**(running_variables(running, os.environ) if running else {}), **os.environ}


def nodes_running(cluster: Cluster, name: str) -> list[str]:
    """Return the nodes to which the swarm has assigned an example's tasks."""
    reader = SwarmReader(manager_of(cluster)[1])
    with engine_errors():
        tasks = reader.tasks({"service": [f"{name}_{name}"]})
        nodes = reader.nodes()
    ids = {task.node_id for task in tasks if task.desired_state == "running"}
    return sorted(name_of_host(cluster.nodes, node.host_name) for node in nodes if node.id in ids)


def _stack(cluster: Cluster, name: str, image: str, *, check: bool) -> Stack:
    environment = environment_of(cluster, name)
    values = variables(cluster, environment, check=check) | {_IMAGE_VARIABLES[name]: image}
    stack = project.read_stack(name, compose_files(EXAMPLES[name], environment), values)
    if name == "traefik" and (running := _running(cluster, name)):
        keep_running_files(stack, running, os.environ)
    return stack


def require(
    cluster: Cluster, example: Example, environment: Mapping[str, str] = os.environ
) -> None:
    """Check the prerequisites of an example.

    Raises:
        UsageError: services are not registered in Consul.
    """
    if not example.needs_catalog or environment.get("TRAEFIK_ROUTES"):
        return
    for host in cluster.nodes:
        variables = declared_variables(cluster, host.name)
        if variables.get("consul_enabled") is False:
            cluster.require_consul()
        # The consul role also registers services if monitoring is enabled.
        if variables.get("consul_services", variables.get("monitoring")) is not True:
            raise UsageError(
                f"services on {host.name} are not registered in Consul, where Traefik finds them",
                hint="name a file of routes in TRAEFIK_ROUTES; or "
                f"set `consul: {{services: true}}` in the cluster's {FILE}, and run "
                f"`provision bootstrap consul` in that folder; `provision init {cluster.name}` "
                "writes the file if the cluster has none",
            )


def load_image(cluster: Cluster, example: Example) -> None:
    """Build an example's image and load it on the nodes, unless all of them have it.

    Raises:
        ProvisionError: the image cannot be built or loaded.
    """
    if not nodes_without(cluster, example.image):
        return
    with tempfile.TemporaryDirectory(prefix="provision-example-") as scratch:
        progress("", f"building {example.image}")
        folder, archive = Path(scratch, "download"), Path(scratch, "image.tar")
        folder.mkdir()
        tree = Tree()
        example.add_files(tree, folder, cluster)
        pack(example.image, tree, example.settings, archive)
        for result in push(cluster, archive_source(archive), list(cluster.endpoints)):
            if result.error is not None:
                raise result.error


def compose_files(example: Example, environment: Mapping[str, str] = os.environ) -> list[str]:
    """Return an example's Compose files, with those that Traefik's variables select."""
    optional = _TRAEFIK_FILES if example is EXAMPLES["traefik"] else {}
    selected = [file for file, names in optional.items() if any(map(environment.get, names))]
    return [str(example.path.with_name(file)) for file in (example.file, *selected)]


def variables(
    cluster: Cluster, environment: Mapping[str, str] = os.environ, *, check: bool = False
) -> dict[str, str]:
    """Return the environment plus a variable with the password that the example ``web`` needs."""
    path, password = password_file(cluster), secrets.token_urlsafe(12)
    if path.exists():
        password = path.read_text(encoding="ascii").strip()
    elif not check:
        cluster.store.write_file(path, password + "\n")
    files = {n: str(Path(environment[n]).absolute()) for n in PATHS if environment.get(n)}
    return {"WEB_ACCOUNTS": f"/private:admin:{password}\n", **environment, **files}


def password_file(cluster: Cluster) -> Path:
    """Return the file with the password of the example's account ``admin``."""
    return cluster.store.directory / "examples" / "web.password"
