"""Turn two records of a host into changes. These functions change nothing."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import combinations

from provision.agent.record.reading import Section
from provision.rehearsal.changes import file_changes
from provision.rehearsal.changes.file_changes import Sides
from provision.rehearsal.secrecy import Trust, names_secret
from provision.report.changes import Change
from provision.terminal import quantity

_HASHES = {
    "user": "its password changes",
    "key": "its options change",
    "image": "it is another image",
    "config": "its content changes",
    "secret": "its content changes",
    "Consul key": "its value changes",
}
"""What it means that the property ``hash`` differs."""
_SHOWN_IF_NEW = {
    "user": ("groups",),
    "key": ("comment",),
    "label": ("value",),
    "mount": ("type",),
    "swarm": ("role",),
    "container": ("image", "ports"),
    "service": ("image", "replicas", "ports"),
}
_COMMON_SETTINGS = ("image", "networks", "ports", "replicas", "state")
"""Other settings of containers and services often have secrets."""
_WITHOUT_SECRETS = ("key", "package", "port")
"""The names of these kinds are versions, numbers and fingerprints."""
_OWN_TO_MACHINE = ("ID", "hash", "start", "reload")
_MOST_SINGLE_RULES = 8
_CHAIN = re.compile(r"ip6?tables( -t \S+)? -A \S+|nft [^:]*")
_VERDICT = re.compile(r" -[gj] (?!f2b-)\S+|\b(accept|drop|reject|return)\b|\b(goto|jump) \S+")
"""fail2ban adds its rules in no fixed order."""

Properties = Mapping[str, str]


def compare(sides: Sides) -> list[Change]:
    """Return how the new state differs from the old one, without any secret."""
    changes = file_changes.compare(sides) + section_changes(sides)
    return [_screened(sides, change) for change in changes]


def _screened(sides: Sides, change: Change) -> Change:
    is_plain = change.kind in _WITHOUT_SECRETS
    hide = sides.screen.without_known if is_plain else sides.screen.name
    return replace(change, name=hide(change.name), text=hide(change.text))


def section_changes(sides: Sides) -> list[Change]:
    """Return the changes of everything but files."""
    special = {"package": _packages, "unit": _units, "port": _ports, "firewall rule": _rules}
    changes: list[Change] = []
    unread = {*sides.old.unread, *sides.new.unread}
    for kind in {**sides.old.sections, **sides.new.sections}:
        if kind in unread:
            continue
        old, new = sides.old.sections.get(kind, {}), sides.new.sections.get(kind, {})
        if not sides.is_same_machine:
            old, new = _without_own_values(kind, old), _without_own_values(kind, new)
        found = special[kind](sides, old, new) if kind in special else _plain(sides, kind, old, new)
        changes += [replace(c, task=c.task or sides.tasks.get((kind, c.name), "")) for c in found]
    return changes


def _without_own_values(kind: str, section: Section) -> Section:
    own = ("ID",) if kind in ("config", "key") else _OWN_TO_MACHINE
    return {
        name: {key: value for key, value in properties.items() if key not in own}
        for name, properties in section.items()
    }


def _differing(old: Section, new: Section) -> list[str]:
    return [name for name in sorted(old.keys() | new.keys()) if old.get(name) != new.get(name)]


def _plain(sides: Sides, kind: str, old: Section, new: Section) -> Iterator[Change]:
    users = [record.sections.get("user", {}) for record in (sides.old, sides.new)]
    for name in _differing(old, new):
        if name in old and name in new and kind in ("container", "service"):
            yield _of_workload(sides, kind, name, old[name], new[name])
            continue
        if name in old and name in new:
            details = "; ".join(_properties(kind, old[name], new[name]))
            yield Change("~", kind, name, f"{kind} {name} ({details})")
            continue
        is_users_own = kind == "group" and (name in users[0]) != (name in users[1])
        if is_users_own or kind == "kernel setting":  # A module brings its own settings along.
            continue
        properties = new.get(name) or old[name]
        shown = [
            f"{key}: {properties[key]}" for key in _SHOWN_IF_NEW.get(kind, ()) if properties[key]
        ]
        text = f"{kind} {name}" + (f" ({'; '.join(shown)})" if shown else "")
        yield Change("+" if name in new else "-", kind, name, text)


def _of_workload(sides: Sides, kind: str, name: str, old: Properties, new: Properties) -> Change:
    """Return the change of a container or a service, with two lines for each setting."""
    keys = sorted({*old, *new} - {"start"})
    settings = [key for key in keys if old.get(key, "") != new.get(key, "")]
    if not settings:
        return Change("!", kind, name, f"{kind} {name} restarts")
    lines = []
    for key in settings if sides.shows_content else ():
        for sign, value in (("-", old.get(key)), ("+", new.get(key))):
            if value:
                shown = sides.screen.line(value, _trust_in_setting(key, value))
                lines.append(f"{sign} {sides.screen.name(key)}: {shown}")
    return Change("~", kind, name, f"{kind} {name} ({', '.join(settings)})", lines=tuple(lines))


def _trust_in_setting(name: str, value: str) -> Trust | None:
    is_of_engine = name[0].isupper()  # such as Memory, unlike `environment NAME`
    if names_secret(name) or not (is_of_engine or name in _COMMON_SETTINGS):
        return Trust.NOTHING
    return None if value.isdigit() else Trust.NUMBERS


def _properties(kind: str, old: Properties, new: Properties) -> Iterator[str]:
    for key in (key for key in new if old.get(key) != new[key]):
        if key == "hash":
            yield _HASHES[kind]
        else:
            label = "" if key == "value" else f"{key}: "
            yield f"{label}{old.get(key) or 'none'} becomes {new[key] or 'none'}"


def _packages(sides: Sides, old: Section, new: Section) -> Iterator[Change]:
    for sign, packages, others in (("+", new, old), ("-", old, new)):
        names = sorted(packages.keys() - others.keys())
        chosen = [name for name in names if packages[name]["automatic"] == "no"] or names
        count = len(names) - len(chosen)
        dependencies = f", and {count} {'dependency' if count == 1 else 'dependencies'}" * bool(
            count
        )
        by_task: dict[str, list[str]] = {}
        for name in chosen:
            by_task.setdefault(sides.tasks.get(("package", name), ""), []).append(name)
        for number, (task, group) in enumerate(by_task.items(), 1):
            name, rest = ", ".join(group), dependencies * (number == len(by_task))
            noun = "package" if len(group) == 1 else "packages"
            yield Change(sign, "package", name, f"{noun} {name}{rest}", task)
    for name in sorted(old.keys() & new.keys()):
        before, after = ({**side[name], "automatic": ""} for side in (old, new))
        if details := "; ".join(_properties("package", before, after)):
            yield Change("~", "package", name, f"package {name} ({details})")


def _units(sides: Sides, old: Section, new: Section) -> Iterator[Change]:
    absent = {"boot": "disabled", "state": "inactive"}
    for name in _differing(old, new):
        before, after = old.get(name, absent), new.get(name, absent)
        was_running, runs = before["state"] == "active", after["state"] == "active"
        if not sides.is_same_machine:
            # Whether a step of the boot has run depends on whether the machine has booted since.
            is_boot_step = name.startswith("systemd-") and "static" in (
                before["boot"],
                after["boot"],
            )
            if not is_boot_step:
                yield from _leftover_unit(name, before, after)
            continue
        events = []
        if before["boot"] != after["boot"] and name in new and after["boot"] != "static":
            events.append(f"is {after['boot']}")
        if after["state"] == "failed" and before["state"] != "failed":
            events.append("fails")
        elif was_running != runs:
            events.append("starts" if runs else "stops")
        elif runs and before["start"] != after["start"]:
            events.append("restarts")
        elif runs and before["reload"] != after["reload"] and after["reload"]:
            events.append("reloads")
        if events:
            yield Change("!", "unit", name, f"{name} {' and '.join(events)}")


def _leftover_unit(name: str, fresh: Properties, changed: Properties) -> Iterator[Change]:
    for sign, own, other in (("+", changed, fresh), ("-", fresh, changed)):
        facts = {
            f"is {own['boot']}": own["boot"] in ("enabled", "masked")
            and own["boot"] != other["boot"],
            "runs": own["state"] == "active" and other["state"] != "active",
        }
        if text := " and ".join(fact for fact, holds in facts.items() if holds):
            yield Change(sign, "unit", name, f"{name} {text}")


def _ports(sides: Sides, old: Section, new: Section) -> Iterator[Change]:
    closed, opened = _random_ports(sides, old, new), _random_ports(sides, new, old)
    redrawn = {
        name
        for use in closed.keys() & opened.keys()
        for pair in zip(closed[use], opened[use], strict=False)
        for name in pair
    }
    for name in (name for name in _differing(old, new) if name not in redrawn):
        before, after = (side.get(name, {}).get("address") for side in (old, new))
        if before and after and before != after:
            yield Change("~", "port", name, f"port {name} (address: {before} becomes {after})")
        elif before != after:
            verb = "is open" if not sides.is_same_machine else "opens" if after else "closes"
            text = f"port {name} {verb} on {after or before}"
            yield Change("+" if after else "-", "port", name, text)


def _random_ports(sides: Sides, own: Section, others: Section) -> dict[str, list[str]]:
    """Return the ports that only one side has and that may be random, by program and address."""
    ports: dict[str, list[str]] = {}
    for name in sorted(own.keys() - others.keys()):
        program = own[name].get("program", "")
        # On one machine, another high number is more likely the edit itself.
        may_be_random = program.startswith("rpc.") if sides.is_same_machine else bool(program)
        if may_be_random:
            use = f"{program} {name.partition('/')[2]} {own[name]['address']}"
            ports.setdefault(use, []).append(name)
    return ports


def _rules(sides: Sides, old: Section, new: Section) -> Iterator[Change]:
    kind, task = "firewall rule", sides.tasks.get(("firewall rule", ""), "")
    for sign, rules, others in (("+", new, old), ("-", old, new)):
        texts = [sides.screen.line(rule) for rule in rules if rule not in others]
        if len(texts) <= _MOST_SINGLE_RULES:
            yield from (Change(sign, kind, text, f"{kind} {text}", task) for text in texts)
            continue
        texts.sort(
            key=lambda text: not ("-user-" in text or " -P " in text)
        )  # ufw's own come last.
        lines = tuple(f"{sign} {text}" for text in texts)
        yield Change(sign, kind, "", quantity(len(texts), kind), task, lines)
    for chain, first, second in _swapped_rules(old, new):
        lines = (f"+ {sides.screen.line(first)}", "  comes before")
        lines += (f"+ {sides.screen.line(second)}",)
        yield Change("~", kind, chain, f"the order of the firewall rules in {chain}", task, lines)


def _swapped_rules(old: Section, new: Section) -> Iterator[tuple[str, str, str]]:
    """Yield each chain with two rules that decide differently and have changed their order."""
    positions = {rule: number for number, rule in enumerate(old)}
    chains: dict[str, dict[str, str]] = {}
    for rule in (rule for rule in new if rule in old):
        chain, verdict = _CHAIN.match(rule), _VERDICT.search(rule)
        if chain and verdict:
            chains.setdefault(chain[0], {})[rule] = verdict[0]
    for name, verdicts in chains.items():
        for first, second in combinations(verdicts, 2):
            if positions[first] > positions[second] and verdicts[first] != verdicts[second]:
                yield name, first, second
                break
