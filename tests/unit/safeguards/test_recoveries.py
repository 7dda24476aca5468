"""A recovery starts the servers that it has stopped, and repeats no finished work."""

from provision.agent.engine_api import Engine
from provision.cluster.swarm.recover import restart_interrupted


def test_only_a_server_that_ran_before_the_recovery_starts_again(lab):
    server = {"image": "web:1", "restart": "on-failure"}
    lab.deploy(web=server, finished=server | {"image": "job:1"}, once=server | {"restart": "no"})
    running = {i: t for i, t in lab.swarm.rows["tasks"].items() if t["DesiredState"] == "running"}
    for task in running.values():
        task["Status"]["State"], task["DesiredState"] = "complete", "shutdown"
    lab[3].containers.clear()
    assert restart_interrupted(Engine(lab[1].name), running) == ["shop_web"]
    assert [task.service for task in lab.running()] == ["shop_web"]
    assert restart_interrupted(Engine(lab[1].name), running) == []
