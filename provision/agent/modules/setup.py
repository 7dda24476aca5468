"""Gather facts."""

from __future__ import annotations

import fnmatch
from typing import Any, Dict, List

from provision.agent import facts
from provision.agent.facts import local, subsets
from provision.agent.spec import Param, Spec
from provision.agent.task import ModuleTask

SPEC = Spec(
    name="setup",
    summary="Gather facts about the node.",
    params=(
        Param(
            "gather_subset",
            "all, min, hardware, network, virtual, mounts, ...; ``!name`` excludes one.",
            type="list",
            elements="str",
            default=["all"],
        ),
        Param(
            "filter",
            "Shell patterns of the facts to return, with or without the ansible_ prefix.",
            type="list",
            elements="str",
            default=[],
        ),
        Param(
            "gather_timeout",
            "Seconds to wait for programs and file servers.",
            type="int",
            default=10,
        ),
        Param("fact_path", "The folder with local facts.", type="path", default=local.DIRECTORY),
    ),
    returns=(("ansible_facts", "the facts with the prefix ansible_, and gather_subset"),),
    source="https://docs.ansible.com/ansible/latest/collections/ansible/builtin/setup_module.html",
)


def run(task: ModuleTask) -> Dict[str, Any]:
    args = task.args
    collectors = subsets.select_collectors(args["gather_subset"])
    local_facts = local.Local({}, [])
    if "local" in collectors:
        local_facts = local.collect(args["fact_path"], lambda path: task.run([path]))
    gathered = facts.collect(collectors, float(args["gather_timeout"]), local_facts.facts)
    if "env" in gathered:
        gathered["env"].update(task.env)
    result: Dict[str, Any] = {"changed": False}
    result["ansible_facts"] = _filtered(
        {"ansible_" + name: value for name, value in gathered.items()}, args["filter"]
    )
    if not any(args["filter"]):
        result["ansible_facts"].update(gather_subset=args["gather_subset"], module_setup=True)
    if local_facts.warnings:
        result["warnings"] = local_facts.warnings
    return result


def _filtered(gathered: Dict[str, Any], patterns: List[str]) -> Dict[str, Any]:
    requested = [pattern for pattern in patterns if pattern]
    if not requested:
        return gathered
    return {
        name: value
        for name, value in gathered.items()
        if any(
            fnmatch.fnmatchcase(spelling, pattern)
            for pattern in requested
            for spelling in (name, name[len("ansible_") :])
        )
    }
