"""Keep the port rules of a simulated machine in their file. They have no effect."""

from provision.agent.cluster.survey.network import RULES


def load(lab, machine, rules):
    lab.happen(f"{machine.name} loads port rules")
    machine.write(RULES[1:], rules)


def remove(lab, machine):
    machine.path(RULES).unlink(missing_ok=True)


def survey(machine):
    """Return the survey's part ``network``."""
    rules = machine.read(RULES[1:])
    restriction = rules.splitlines()[0].removeprefix("# ") if rules else None
    return {"restriction": restriction, "is_restricted": bool(rules), "has_nft": True}
