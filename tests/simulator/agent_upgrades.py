"""Simulate apt. A machine's files ``updates`` and ``engine-updates`` list outdated packages."""


def _simulation(names):
    return "".join(f"Inst {name} [1] (2 Debian)\n" for name in (names or "").split())


def simulate_engine(lab, machine, environment, version):
    return _simulation(machine.read("engine-updates"))


def simulate_system(lab, machine, environment):
    return None if machine.read("without-apt") else _simulation(machine.read("updates"))


def install(lab, machine, environment):
    lab.happen(f"{machine.name} installs updates")
    if "kernel" in (machine.read("updates") or ""):
        machine.write("run/reboot-required", "")
    if "libbroken" in (machine.read("updates") or ""):
        machine.write("container-faults", "start")
    machine.write("updates", "")


def upgradable(lab, machine, environment):
    files = ("updates", "engine-updates", "kept-back")
    return "\n".join(machine.read(name) or "" for name in files)
