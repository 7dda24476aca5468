"""Print the first name server in Docker's settings, if one of Docker's bridges has its address."""

import json
import subprocess

with open("/etc/docker/daemon.json", encoding="utf-8-sig") as file:
    settings = json.load(file)
bridges = (settings.get("bridge"), "docker0", "docker_gwbridge")
for line in subprocess.check_output(["ip", "-o", "-4", "address"], text=True).splitlines():
    _, interface, _, network = line.split()[:4]
    address = network.partition("/")[0]
    if interface in bridges and address in settings.get("dns", [])[:1]:
        print(address)
