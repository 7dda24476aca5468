"""Run ansible-core's integration targets, and compare the results with their lists.

    python -m tests.compat.integration_targets [NAME...]

The command fails if a target does not end as ``targets/sandbox.txt`` or ``targets/node.txt`` says.
"""

import argparse
import os
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from tests.compat.targets import listing, node, sandbox, script, source
from tests.compat.targets.listing import Entry
from tests.compat.targets.script import Mode

LISTS = [Path(listing.__file__).with_name(name) for name in ("sandbox.txt", "node.txt")]
LOGS = sandbox.CHECKOUT / "reports" / "integration-targets"
LIMIT = 1200.0


def main() -> int:
    """Run the given targets, or all that can run here, and print a line for each."""
    options = _parser().parse_args()
    mode = Mode(by_ansible=options.ansible, continues=options.continues)
    entries = {name: entry for file in LISTS for name, entry in listing.read(file).items()}
    tests = source.download()
    expected = [
        entries.get(name, Entry(name)) for name in options.names or source.candidates(tests)
    ]
    if not options.names:
        expected = [entry for entry in expected if entry.kind != "unrunnable"]
    LOGS.mkdir(parents=True, exist_ok=True)
    surprises = 0
    with node.temporary() as machine, ThreadPoolExecutor(options.jobs) as pool:
        names = [entry.name for entry in expected]
        places = pool.map(partial(run, tests, mode, machine), names)
        for entry, place in zip(expected, places, strict=True):
            is_listed = place == ("" if mode.by_ansible else entry.place)
            surprises += not is_listed
            result = f"differs at {place}" if place else "passes"
            print(f"{entry.name:40} {result}{'' if is_listed else ', unlike its list'}", flush=True)
    kinds = Counter(entry.kind or "pass" for entry in expected)
    print("listed: " + ", ".join(f"{count} {kind}" for kind, count in kinds.most_common()))
    print(f"{surprises} of {len(expected)} differ from their list; logs: {LOGS}")
    return 1 if surprises else 0


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("names", nargs="*", metavar="NAME", help="run only these targets")
    parser.add_argument("-j", "--jobs", type=int, default=os.cpu_count())
    parser.add_argument("--ansible", action="store_true", help="use ansible-playbook")
    parser.add_argument(
        "--continue",
        dest="continues",
        action="store_true",
        help="go on after failed assertions, and mark each with DIFFERS in the log",
    )
    return parser


def run(tests: Path, mode: Mode, machine: node.Node, name: str) -> str:
    """Run a target, and return the place at which it fails; "" if it passes."""
    suffix = ".ansible" if mode.by_ansible else ".continued" if mode.continues else ""
    log = LOGS / f"{name}{suffix}.log"
    commands = script.write(tests, name, mode, host_variables=node.host_variables(tests, name))
    run_script = machine.run if source.needs_node(tests, name) else sandbox.run
    try:
        with log.open("w", encoding="utf-8") as output:
            status = run_script(tests, commands, output, LIMIT)
    except subprocess.TimeoutExpired:
        return f"the limit of {LIMIT:.0f} s"
    return listing.place(log.read_text(errors="replace"), name) if status else ""


if __name__ == "__main__":
    sys.exit(main())
