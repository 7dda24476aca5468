"""Print the arguments, IPv4 networks, that overlap an address or a route of this node."""

import ipaddress
import re
import subprocess
import sys

# VPNs replace the default route with a few large ones, which say nothing about networks in use.
SHORTEST_PREFIX = 8

table = subprocess.check_output(["ip", "-4", "route", "show", "table", "all"], text=True)
destinations = re.findall(r"(?m)^(?:local )?(\d+\.[\d./]+) ", table)
routes = [ipaddress.ip_network(text, strict=False) for text in destinations]
for candidate in map(ipaddress.ip_network, sys.argv[1:]):
    if any(route.prefixlen >= SHORTEST_PREFIX and route.overlaps(candidate) for route in routes):
        print(candidate)
