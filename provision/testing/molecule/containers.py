"""Run platforms on their own images, in containers that are removed with the test's cluster."""

import json
import re
import shlex
import sys
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from provision.errors import MachineError, UsageError
from provision.machines import capabilities
from provision.machines.docker import boot, guests
from provision.machines.docker.engine import Engine, docker_errors
from provision.machines.docker.guests import name_of
from provision.machines.docker.network import network_name
from provision.machines.store import ClusterStore
from provision.notices import Notice
from provision.printing import inform
from provision.testing.molecule.images import INIT, Image
from provision.transport.pool import SessionPool
from provision.transport.session import Request
from provision.transport.target import Target

_PASSED_ON = (
    "capabilities", "cgroupns_mode", "cpus", "devices", "dns_servers", "env", "etc_hosts",
    "exposed_ports", "hostname", "labels", "links", "memory", "memory_swap", "mounts",
    "network_mode", "networks", "networks_cli_compatible", "pid_mode", "platform", "privileged",
    "published_ports", "restart_policy", "restart_retries", "runtime", "security_opts", "shm_size",
    "stop_signal", "sysctls", "tmpfs", "tty", "ulimits", "user", "volumes",
)  # fmt: skip
"""The settings of a platform that are parameters of the module docker_container."""
SETTINGS = (
    *_PASSED_ON, "buildargs", "command", "command_handling", "docker_networks", "dockerfile",
    "override_command", "pull", "registry", "systemd",
)  # fmt: skip
_NETWORK_SETTINGS = (
    "attachable", "driver", "driver_options", "enable_ipv6", "internal", "ipam_config",
    "ipam_driver", "ipam_driver_options", "scope",
)  # fmt: skip
# A shell as process 1 collects orphans, so a daemon that has stopped does not seem to run.
_IDLE = ["sh", "-c", "while :; do sleep 3600; done"]
_WITH_CGROUPS = """for dir in /sys/fs/cgroup /sys/fs/cgroup/*; do
    mount -o remount,bind,rw "$dir" 2>/dev/null
done; exec "$@"
"""
_AWAIT_SYSTEMD = """
grep -qaE '/init|/systemd' /proc/1/cmdline && command -v systemctl || exit 0
for attempt in $(seq 150); do
    case $(systemctl is-system-running) in running|degraded) break;; esac; sleep 0.2
done
"""


@dataclass
class Containers:
    """The containers of a scenario.

    Parameters:
        images: the image of each platform.
        folder: the scenario's folder, at which relative paths of volumes begin.
        nodes: the addresses of the platforms that have a stand-in.
    """

    store: ClusterStore
    images: Mapping[str, Image]
    folder: Path
    nodes: Mapping[str, str]
    _engine: Engine = field(default_factory=Engine)
    _sessions: SessionPool = field(default_factory=SessionPool)

    def start(self) -> dict[str, str]:
        """Create or resume the containers, and return their addresses in the network of the nodes.

        Raises:
            MachineError: an image cannot be built, or a container does not run.
        """
        engine, store = self._engine, self.store
        own = {c.name: c for c in guests.containers(engine, store.root, store.name)}
        with self._sessions:
            for platform, image in self.images.items():
                name = name_of(store.name, platform)
                with docker_errors(f"start platform {platform}"):
                    if name in own and own[name].status == "created":
                        own.pop(name).remove(v=True)
                    if name in own:
                        own[name].start()
                    else:
                        self._create(platform, image)
        return {name: address for name in self.images if (address := self._wait(name))}

    def _create(self, platform: str, image: Image) -> None:
        api, settings = self._engine.client.api, image.settings
        name = name_of(self.store.name, platform)
        if api.containers(all=True, filters={"name": f"^/{re.escape(name)}$"}):
            raise UsageError(
                f"the name {name} is taken by a container that is not part of this cluster",
                hint="name another cluster with --on",
            )
        args = {"hostname": platform} | {k: settings[k] for k in _PASSED_ON if k in settings}
        args |= {"name": name, "image": image.build(self._engine), "pull": "never"}
        args["labels"] = settings.get("labels", {}) | self._labels
        if isinstance(tmpfs := args.get("tmpfs"), dict):  # Podman's form
            args["tmpfs"] = [f"{path}:{options}" for path, options in tmpfs.items()]
        args |= self._networking(platform, settings)
        own = self._engine.client.images.get(args["image"]).attrs["Config"]
        args["command"] = command(settings, own.get("Cmd") or [])
        program = [*(own.get("Entrypoint") or ()), *args["command"]]
        is_local = self._engine.url.startswith("unix:")
        mask = (capabilities.engine_bounding_mask() if is_local else None) or -1
        if args.get("privileged"):
            needs_capabilities = bool(capabilities.missing(mask))
        else:
            needs_capabilities = settings["systemd"] and bool(INIT.search(" ".join(program)))
        if needs_capabilities:
            inform(
                Notice.note(f"platform {platform} has a node's capabilities, but is not privileged")
            )
            profile = json.dumps(json.loads(capabilities.seccomp_profile().read_text()))
            args |= {
                "privileged": False,
                "capabilities": capabilities.names(mask),
                "security_opts": [f"seccomp={profile}", "apparmor=unconfined"],
            }
            # The host's own cgroups must stay read-only if the scenario mounts them that way.
            if "/sys/fs/cgroup" not in f"{args.get('volumes')} {args.get('mounts')}":
                args |= {"entrypoint": ["sh"], "command": ["-c", _WITH_CGROUPS, "sh", *program]}
        self._call("docker_container", args)

    @property
    def _labels(self) -> dict[str, str]:
        return guests.labels(self.store.root, self.store.name)

    def _networking(self, platform: str, settings: Mapping[str, Any]) -> dict[str, Any]:
        """Return the parameters with which platforms reach each other by their own names."""
        args: dict[str, Any] = {"networks": [], "links": []}
        mode = str(settings.get("network_mode", "default"))
        if self.nodes and mode in ("bridge", "default"):
            args["network_mode"] = network_name(self.store.name)
            args["networks"].append({"name": args["network_mode"], "aliases": [platform]})
            args["etc_hosts"] = {**self.nodes, **settings.get("etc_hosts", {})}
        elif mode.startswith("container:"):
            args["network_mode"] = f"container:{self._container(mode.partition(':')[2])}"
        elif mode != "default":
            args["network_mode"] = self._network(mode)
        for network in settings.get("networks", ()):
            name = self._network(str(network["name"]))
            aliases = [] if name in ("bridge", "host", "none") else [platform]
            aliases += network.get("aliases") or ()
            args["networks"].append(network | {"name": name, "aliases": aliases})
        for target, _, alias in (str(link).partition(":") for link in settings.get("links", ())):
            args["links"].append(f"{self._container(target)}:{alias or target}")
        return {key: value for key, value in args.items() if value}

    def _container(self, name: str) -> str:
        return name_of(self.store.name, name) if name in self.images else name

    def _network(self, name: str) -> str:
        """Return the Engine's network with this name, or else one that only this cluster has."""
        existing = [network["Name"] for network in self._engine.client.api.networks()]
        if name in existing:
            return name
        if (own := name_of(self.store.name, name)) not in existing:
            lists = (image.settings.get("docker_networks", ()) for image in self.images.values())
            given: dict[str, Any] = next((n for ns in lists for n in ns if n["name"] == name), {})
            args = {key: given[key] for key in _NETWORK_SETTINGS if key in given}
            self._call("docker_network", args | {"name": own, "labels": self._labels})
        return own

    def _call(self, module: str, args: dict[str, Any]) -> None:
        args["docker_host"] = self._engine.url
        if folder := self._engine.address.certificates:
            files = {"ca_path": "ca", "client_cert": "cert", "client_key": "key"}
            args |= {key: f"{folder}/{stem}.pem" for key, stem in files.items()}
            args["validate_certs"] = True
        local = Target("localhost", "local", python=sys.executable, directory=str(self.folder))
        # This pool waits after Ctrl-C. Otherwise, the container could appear after the cleanup.
        with ThreadPoolExecutor(1) as pool:
            reply = pool.submit(self._sessions.get(local).call, Request(module, args))
            result = reply.result().result
        if result.get("failed"):
            raise MachineError(
                f"cannot create {args['name']}: {result.get('msg')}",
                hint="correct the platform's settings, or add --release to test on a stand-in",
            )

    def _wait(self, platform: str) -> str:
        name = name_of(self.store.name, platform)
        try:
            boot.execute(self._engine, name, ["sh", "-c", _AWAIT_SYSTEMD])
        except MachineError as error:
            raise MachineError(
                f"platform {platform} does not run: {error.message}",
                hint="check its command and privileges, or add --release to test on a stand-in; "
                f"last log lines:\n{boot.logs(self._engine, name)}",
            ) from None
        with docker_errors(f"inspect {name}"):
            attached = self._engine.client.api.inspect_container(name)["NetworkSettings"]
        return str(attached["Networks"].get(network_name(self.store.name), {}).get("IPAddress", ""))


def command(settings: Mapping[str, Any], own: list[str]) -> list[str]:
    """Return a platform's command. ``own`` is that of its image."""
    given = settings.get("command")
    if not settings.get("override_command", True) or given in ("", []):
        return own
    if given is None:  # Only a scenario that creates its own containers has the key.
        return own if "command" in settings and INIT.search(" ".join(own)) else _IDLE
    words = [*map(str, given if isinstance(given, list) else [given])]
    if isinstance(given, list) and settings.get("command_handling") == "correct":
        return words
    try:
        return shlex.split(" ".join(words))
    except ValueError as error:
        message = f"the command of platform {settings['name']} is not valid: {error}"
        raise UsageError(message, hint="correct its quotes") from None
