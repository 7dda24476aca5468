"""Replace all that would leave this process with the simulation, including playbooks."""

import base64
import json
import pkgutil
import subprocess
from contextlib import suppress
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from provision.access.view import Finding
from provision.agent.cluster import data, sources
from provision.agent.docker.engine_api import Engine, EngineError, query_string
from provision.cluster.cluster import Cluster
from provision.cluster.commands.up.dry_run import _Results
from provision.cluster.inventories.description import written_login
from provision.cluster.swarm.install import NEEDS_RESTART, Outdated
from provision.runner.events import HostFinished
from tests.simulator.driver import Driver
from tests.simulator.swarm import refusal

_UNRELATED = """survey.system.refuse survey.system.changes survey.network.refuse
survey.network_check.preflight survey.preflight.warn survey.versions.prepare survey.versions.finish
survey.docker.request survey.docker.refuse survey.docker.changes
commands.bootstrap.steps.copy_to_new_nodes commands.bootstrap.steps.trust_everywhere
commands.bootstrap.forming.reconcile consul.reconcile.reconcile consul.backup.record_issuer
images.push.copy_to_new_nodes commands.up.pending_repairs.reconcile"""
"""Functions in ``provision.cluster`` that examine or set up what the machines do not have."""


def replace_outside(lab, patch):
    agents = lab.agents

    def bug(error):
        raise error

    def engine_request(method, path, body=None):
        with suppress(EngineError):
            return json.loads(agents.request(agents.current, method, path, body))

    def fetch(engine, method, path, query=None, body=None, headers=None):
        machine = lab.machines.get(engine.host, agents.current)
        if path.startswith("/services/") and (login := (headers or {}).get("X-Registry-Auth")):
            lab.logins[body["Name"]] = json.loads(base64.urlsafe_b64decode(login))
        return "json", agents.request(machine, method, path + query_string(query), body).encode()

    def open_file(path, *arguments, **options):
        root = agents.current.root if path.startswith(("/proc/", "/run/provision")) else ""
        return Path(f"{root}{path}").open(*arguments, **options)

    def no_stream(*arguments, **options):
        raise refusal(501, "streams are not simulated")

    locate, drivers = (
        data.locate,
        {name: Driver(lab, name) for name in ("fake", "static", "docker")},
    )
    patch("socket.socket.connect", lambda *_: pytest.fail("a connection left the simulation"))
    patch("os.chown", lambda *_: None)
    patch("os.fsync", lambda descriptor: None)
    for module in (data, sources):
        patch(module, "open", open_file, raising=False)
    replacements = {
        "cli.app._explain_unexpected_error": bug,
        "machines.registry._BUILT_IN": {},
        "machines.registry._third_party": lambda: {
            n: SimpleNamespace(load=lambda d=d: lambda options: d) for n, d in drivers.items()
        },
        "transport.pool.SessionPool.get": lambda pool, target, become=None: SimpleNamespace(
            call=partial(agents.call, agents.reach(target.name))
        ),
        "transport.pool.SessionPool.has_reached": lambda pool, name: name in lab.machines,
        "cluster.executor.lock.RENEWAL": 3600,
        "cluster.connections.node_ssh.stream": agents.stream,
        "cluster.connections.node_ssh.start": lambda *_, **__: pytest.fail("ssh was started"),
        "cluster.connections.engines._over_tls": lambda cluster, node: Engine(
            agents.reach(node).name, api_version="1.45"
        ),
        "cluster.inventories.description.configured_login": written_login,
        "cluster.rehearsal.logins_program.call": lambda *_, **__: {
            "listening": [("0.0.0.0", 22)],
            "users": {},
        },
        "cluster.consul.backup.find": lambda cluster, name: cluster.nodes[0],
        "cluster.steps.playbooks.load_playbook": lambda path, *_, **__: Path(path).stem,
        "cluster.steps.playbooks.run": partial(_play, lab),
        "verify.checks.base.Check.findings": lambda check, view: (
            [Finding(check.name, "fails", is_final=True)] * (check.name in lab.failing_checks)
        ),
        "stacks.observe.overlay_mtu": lambda *_: None,
        "stacks.observe.lacking_features": lambda *_: {},
        "agent.docker.engine_api.Engine.fetch": fetch,
        "agent.docker.engine_api.Engine.open": no_stream,
        "agent.cluster.survey.engine.is_running": lambda: True,
        "agent.cluster.restart.RECORD": None,
        "agent.cluster.data.FOLDER_MARKS": None,
        "agent.cluster.data._engine": engine_request,
        "agent.cluster.data.locate": lambda source: locate(
            str(agents.current.path(source)) if source[0] == "/" else source
        ),
        "agent.cluster.data.sys": agents.streams,
        "agent.cluster.data_packing.sys": agents.streams,
        "agent.cluster.data_staging.sys": agents.streams,
        "agent.cluster.data_packing._RETRY_SECONDS": (0,),
        **{
            f"agent.cluster.{module}.subprocess": SimpleNamespace(
                **vars(subprocess) | {"run": agents.run_program, "Popen": agents.start_program}
            )
            for module in ("data", "data_packing", "data_extraction", "data_staging")
        },
        **{
            f"{module}.time": lab
            for module in (
                "waiting",
                "agent.docker.convergence",
                "agent.docker.stack",
                "cluster.swarm.restore_steps",
            )
        },
        **{f"cluster.{name}": lambda *_, **__: {} for name in _UNRELATED.split()},
    }
    # A module that is imported after a replacement would keep it, so all are imported first.
    for name in replacements:
        pkgutil.resolve_name(f"provision.{name}")
    for name, replacement in replacements.items():
        patch(f"provision.{name}", replacement)


def _play(lab, playbooks, inventory, options, subscribers, **_):
    names = options.limit.split(",") if options.limit else list(lab.machines)
    for name in names if playbooks[0] in ("reboot", "docker_upgrade") else ():
        lab.machines[name].restart_engine()
        lab.machines[name].boots += playbooks == ["reboot"]
    has_role = playbooks[0] in ("install", "docker", "tls", "monitoring")
    for name in (name for name in lab.outdated if has_role and name in names):
        if options.extra_vars.get("docker_restart", True) and not options.check:
            lab.machines[name].restart_engine()
        result = {"ansible_facts": {NEEDS_RESTART: True}}
        for subscriber in (s for s in subscribers if isinstance(s, Outdated | _Results)):
            subscriber(HostFinished(task_id=0, host=name, status="ok", result=result))
    lab.happen(f"play {playbooks[0]} {options.limit or 'all'}{' --check' * options.check}")
    if playbooks == ["swarm"] and not options.check:
        lab.join(Cluster.open(lab.store.root, next(iter(inventory.hosts)).partition("-")[0]))
    return SimpleNamespace(exit_code=0, recap={})
