"""Example stacks that run on a new cluster, also without a registry."""

from __future__ import annotations

import os
import secrets
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from provision.access.swarm import node_name
from provision.agent.task import ModuleFailed
from provision.cluster.act.steps import Action, CheckableAction
from provision.cluster.cluster import Cluster
from provision.cluster.connections.engines import engine_errors, manager_of
from provision.cluster.images.pack import Settings, Tree, pack
from provision.cluster.images.push import LineProgress, nodes_without, push
from provision.cluster.images.source import archive_source
from provision.cluster.node_variables import declared_variables
from provision.cluster.project.project_file import FILE
from provision.compose.stack import Stack
from provision.errors import UsageError
from provision.resources import resource
from provision.stacks import commands, project
from provision.stacks.example_images import APPLETS as APPLETS
from provision.stacks.example_images import (
    BUILT_TRAEFIK,
    OFFICIAL_TRAEFIK,
    add_traefik_files,
    add_web_files,
)
from provision.stacks.image_lookup import REGISTRY_TIMEOUT
from provision.stacks.planning.images import written_name
from provision.stacks.request import DeployOptions
from provision.stacks.specs import Row
from provision.stacks.traefik_inputs import PATHS, check_files, describe_dropped_files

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
        summary: a description in one line.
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
        "a web service on port 8080 of every node, with a secret and a health check",
    ),
    "traefik": Example(
        "traefik.yml",
        BUILT_TRAEFIK,
        Settings(entrypoint=["/usr/local/bin/traefik"], ports=["80"]),
        add_traefik_files,
        "Traefik on port 80 of every node, with routes from Consul's catalog",
        needs_catalog=True,
    ),
}


@dataclass(frozen=True, slots=True)
class LoadImage(Action[Cluster]):
    example: Example
    progress: LineProgress

    def describe(self) -> str:
        return f"build {self.example.image}, and load it on the nodes"

    def run(self, cluster: Cluster, /) -> None:
        load_image(cluster, self.example, self.progress)


@dataclass(frozen=True, slots=True)
class Deploy(CheckableAction[Cluster]):
    """Deploy an example. The plan of the deployment has the effects on its services."""

    name: str
    image: str
    options: DeployOptions
    progress: LineProgress

    def describe(self) -> str:
        return f"deploy stack {self.name}"

    def run(self, cluster: Cluster, /, *, check: bool = False) -> None:
        image = self.image
        is_unbuilt = check and image == EXAMPLES[self.name].image and nodes_without(cluster, image)
        commands.deploy(
            cluster,
            _stack(cluster, self.name, image, check=check),
            replace(self.options, check=check),
            lambda line: self.progress("", "dry run: " * check + line),
            built={image: None} if is_unbuilt else {},
        )


def plan(
    cluster: Cluster, name: str, options: DeployOptions, progress: LineProgress
) -> list[Action[Cluster]]:
    """Plan a deployment. Invalid variables and a missing swarm are refused before the build."""
    example = EXAMPLES[name]
    require(cluster, example)
    if name == "traefik":
        check_files(os.environ)
    (spec,) = _stack(cluster, name, example.image, check=True).services
    running = _service(cluster, name).get("Spec")
    if name == "traefik" and running and running["Mode"].keys() != spec["Mode"].keys():
        raise UsageError(
            "Traefik runs on one node with TRAEFIK_ACME_EMAIL and on all nodes without it, and a "
            "swarm cannot change that for a running service",
            hint="set the variable as in the last deployment, or first run "
            "`provision deploy rm traefik`, which keeps the certificates",
        )
    for warning in describe_dropped_files(running, os.environ) if running else ():
        progress("", warning)
    image = os.environ.get(_IMAGE_VARIABLES[name])
    if not image and name == "traefik":
        if reason := _why_not_official(cluster, running):
            progress("", f"note: a third party's build replaces {OFFICIAL_TRAEFIK}: {reason}")
        else:
            image = OFFICIAL_TRAEFIK
    deploy = Deploy(name, image or example.image, options, progress)
    is_missing = deploy.image == example.image and nodes_without(cluster, example.image)
    return [LoadImage(example, progress), deploy] if is_missing else [deploy]


def _why_not_official(cluster: Cluster, running: Row | None) -> str:
    """Return why the nodes cannot get Traefik's own image, or ""."""
    is_running = running and written_name(running) == OFFICIAL_TRAEFIK
    if is_running or not nodes_without(cluster, OFFICIAL_TRAEFIK):
        return ""
    if os.environ.get("PROVISION_PULL") == "never":
        return "PROVISION_PULL is never"
    name, manager = manager_of(cluster)
    try:
        manager.waiting(REGISTRY_TIMEOUT).get(f"/distribution/{OFFICIAL_TRAEFIK}/json")
    except ModuleFailed:
        return f"{name} cannot get it from its registry"
    return ""


def _service(cluster: Cluster, name: str) -> Row:
    with engine_errors():
        rows = manager_of(cluster)[1].get("/services")
    return next((row for row in rows if row["Spec"]["Name"] == f"{name}_{name}"), {})


def nodes_running(cluster: Cluster, name: str) -> list[str]:
    """Return the nodes to which the swarm has assigned an example's tasks."""
    manager, filters = manager_of(cluster)[1], {"service": [f"{name}_{name}"]}
    with engine_errors():
        tasks, rows = manager.get("/tasks", {"filters": filters}), manager.get("/nodes")
    ids = {task.get("NodeID") for task in tasks if task["DesiredState"] == "running"}
    return sorted(node_name(cluster.nodes, row) for row in rows if row["ID"] in ids)


def _stack(cluster: Cluster, name: str, image: str, *, check: bool) -> Stack:
    values = variables(cluster, check=check) | {_IMAGE_VARIABLES[name]: image}
    return project.read_stack(name, compose_files(EXAMPLES[name]), values)


def require(cluster: Cluster, example: Example) -> None:
    """Check the prerequisites of an example.

    Raises:
        UsageError: services are not registered in Consul.
    """
    if not example.needs_catalog or os.environ.get("TRAEFIK_ROUTES"):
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


def load_image(cluster: Cluster, example: Example, progress: LineProgress) -> None:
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
        for result in push(cluster, archive_source(archive), list(cluster.endpoints), progress):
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
