"""Which machines of a simulated cluster get port rules, and when they lose them."""

from provision.agent.cluster.survey.network import RULES


def rules(machine):
    return machine.read(RULES[1:]) or ""


def test_up_closes_the_overlay_port_of_servers_and_down_opens_it(unformed):
    lab = unformed
    lab.form(driver="static")
    for machine in lab.machines.values():
        machine.path(RULES).unlink(missing_ok=True)
    with lab.unchanged():
        assert "restrict UDP 4789 to the nodes" in lab.run("plan")
    lab.run("up")
    for machine in lab.machines.values():
        assert "udp dport { 4789 } counter drop" in rules(machine)
        assert "2377" not in rules(machine)
    assert "restrict" not in lab.run("plan") + lab.run("up") + lab.run("bootstrap")
    servers = list(lab.machines.values())
    lab.run("down --yes")
    assert not any(map(rules, servers))


def test_a_server_that_leaves_is_no_longer_admitted(unformed):
    lab = unformed
    lab.form(driver="static")
    lab.run("up")
    first, third = lab[1], lab[3]
    assert f'"{third.name}"' in rules(first)
    lab.run("node remove 3 --yes")
    assert f'"{third.name}"' not in rules(first)
    assert not rules(third)


def test_only_up_brings_back_rules_that_were_turned_off(unformed):
    lab = unformed
    lab.form(driver="static")
    lab.run("up -e cluster_restrict_ports=false")
    lab.run("bootstrap")
    assert not rules(lab[1])
    lab.run("up")
    assert rules(lab[1])


def test_created_machines_get_no_rules(lab):
    lab.run("up")
    assert not any(map(rules, lab.machines.values()))
