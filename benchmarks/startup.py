#!/usr/bin/env python3
"""Measure the startup time of --help and of --syntax-check with the shipped site.yml.

benchmarks/startup.py [--rounds N]
"""

import argparse

from common import peers
from common.measure import Contender, interleaved
from common.results import save

from provision.resources import resource


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=9)
    rounds = parser.parse_args().rounds
    site = resource("playbooks", "site.yml")
    ansible_playbook = peers.peer("ansible-playbook")
    figures = interleaved(
        [
            Contender("provision", [peers.peer("provision"), "--help"]),
            Contender("ansible-playbook --help", [ansible_playbook, "--help"]),
            Contender(
                "provision --syntax-check",
                [peers.peer("provision"), "play", "--syntax-check", site],
            ),
        ],
        rounds,
    )
    save("startup", "start-up", figures)


if __name__ == "__main__":
    main()
