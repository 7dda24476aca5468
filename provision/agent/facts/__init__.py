"""Facts about a node, with Ansible's names but without the prefix ``ansible_``.

Most are read from files, so that the agent can send all of them within milliseconds when it starts.
Names and structure follow Ansible's documentation of facts:
https://docs.ansible.com/ansible/latest/playbook_guide/playbooks_vars_facts.html
"""

from __future__ import annotations

from typing import Any, Dict, Optional

from provision.agent.facts import local, sources
from provision.agent.facts.subsets import COLLECTOR_NAMES, COLLECTORS, Names

HELLO_TIMEOUT = 2.0
"""Seconds that an agent's start may wait for programs and unavailable file servers."""


def collect(
    names: Names = COLLECTOR_NAMES,
    timeout: float = HELLO_TIMEOUT,
    local_facts: Optional[Any] = None,
) -> Dict[str, Any]:
    """Return the unprefixed facts of these collectors. Facts that cannot be read are omitted.

    Parameters:
        names: names from ``subsets.COLLECTORS``.
        timeout: seconds for the programs that some facts need.
        local_facts: the value of ``local``. By default, local facts are collected only if none
            of them is an executable.
    """
    programs = sources.Programs(timeout)
    for collector in COLLECTORS.values():
        if collector.name in names:
            programs.start(collector.programs)
    facts: Dict[str, Any] = {}
    for collector in COLLECTORS.values():
        if collector.name in names and collector.name != "local":
            facts.update(collector.collect(programs))
    if "local" in names:
        if local_facts is not None:
            facts["local"] = local_facts
        elif not local.programs():
            facts["local"] = local.collect().facts
    return facts


def hello() -> Dict[str, Any]:
    """Return the facts for the agent's first message. Omit ``local`` if it needs programs."""
    return collect()
