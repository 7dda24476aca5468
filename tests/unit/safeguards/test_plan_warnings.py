"""`plan` warns of what the dry run of the roles has found on a node."""

from provision.cluster.steps import playbooks
from provision.runner.events import HostFinished


def plan_with_facts(lab, monkeypatch, facts):
    """Return the output of `plan` on simulated nodes, of which one gets these facts."""
    simulated_run, host = playbooks.run, next(iter(lab.machines))

    def run(books, inventory, options, subscribers, **arguments):
        result = {"ansible_facts": facts}
        subscribers[0](HostFinished(task_id=0, host=host, status="ok", result=result))
        return simulated_run(books, inventory, options, subscribers=subscribers, **arguments)

    monkeypatch.setattr(playbooks, "run", run)
    return " ".join(lab.run("plan --exit-on-change").split())


def test_plan_says_why_a_record_of_a_later_release_is_refused(lab, monkeypatch):
    output = plan_with_facts(lab, monkeypatch, {"swarm_record_refusal": "it has format 2"})
    assert "warning: `bootstrap` would fail: it has format 2" in output
