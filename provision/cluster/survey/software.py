"""Find out which Consul and Docker a node has installed, and where they came from."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from provision.access.view import ClusterView, Node
from provision.cluster.model.upgrade_path import VERSION, numbers
from provision.resources import resource
from provision.runner.events import Event, HostFinished
from provision.terminal import clean

# Starting these programs takes most of a survey's time.
_VERSION_COMMANDS = ("consul version", "dockerd --version")

# The roles write the reason for a fallback to these files before they install Debian's package.
# For each program, the arguments are an earlier answer and the node's time before it, if any.
SURVEY_SCRIPT = """
version() {
    answer=$1 since=$2
    shift 2
    if [ -n "$answer" ] && is_unchanged "$1" "$since"; then echo "$answer"; else "$@"; fi
}
is_unchanged() (
    program=$(command -v "$1") || exit
    IFS=:
    # A folder changes when a program in it is added, replaced or removed.
    for path in "$program" $PATH; do
        [ ! -e "$path" ] || set -- "$@" "$path"
    done
    since=$2
    shift 2
    newer=$(find -H "$@" -maxdepth 0 -newerct "$since") && [ -z "$newer" ]
)
echo "consul=$(version "$1" "$2" consul version 2>/dev/null | head -n 1)"
echo "consul_path=$(command -v consul)"
echo "consul_fallback=$(head -n 1 /var/lib/provision/consul-fallback 2>/dev/null)"
echo "docker=$(version "$3" "$4" dockerd --version 2>/dev/null)"
echo "docker_fallback=$(head -n 1 /etc/docker/provision-fallback 2>/dev/null)"
dpkg-query -W -f '${Package}=${db:Status-Status}\\n' docker.io docker-ce 2>/dev/null || true
"""


@dataclass(frozen=True, slots=True)
class Program:
    """An installed program. All fields are "" if it is not installed.

    Parameters:
        source: a value of ``consul_source`` or ``docker_source``; "" if it is unknown.
        fallback: the reason why Debian's package replaced the vendor's release; otherwise "".
    """

    version: str = ""
    source: str = ""
    fallback: str = ""


@dataclass(frozen=True, slots=True)
class Software:
    """The programs of one node or image."""

    consul: Program = Program()
    docker: Program = Program()

    @classmethod
    def parse(cls, output: str) -> Software:
        """Read the output of SURVEY_SCRIPT."""
        values = dict(line.partition("=")[::2] for line in output.splitlines())

        def program(name: str, version: str, source: str) -> Program:
            # The reason is stored in the inventory, where braces would begin a template.
            reason = re.sub(r"[{}]", "", clean(values.get(f"{name}_fallback", "")))[:300]
            return Program(version, source, reason if source == "distribution" else "")

        consul = docker = Program()
        if match := re.match(rf"Consul v({VERSION.pattern})", values.get("consul", "")):
            # HashiCorp's own package has the same path, but no distribution has a newer version.
            is_package = values.get("consul_path") in ("/usr/bin/consul", "/bin/consul")
            is_package = is_package and numbers(match[1]) < (1, 9)
            consul = program("consul", match[1], "distribution" if is_package else "release")
        if match := re.match(r"Docker version (\d+(?:\.\d+)*)", values.get("docker", "")):
            sources = {"docker.io": "distribution", "docker-ce": "docker-ce"}
            source = next((s for name, s in sources.items() if values.get(name) == "installed"), "")
            docker = program("docker", match[1], source)
        return cls(consul, docker)

    @property
    def fallbacks(self) -> list[str]:
        """Return the reasons for all fallbacks."""
        return [program.fallback for program in (self.consul, self.docker) if program.fallback]


class SeenVersions:
    """Collect the versions that a playbook reads, so that a later survey can use them again."""

    def __init__(self) -> None:
        self._answers: dict[tuple[str, str], tuple[str, str]] = {}

    def __call__(self, event: Event) -> None:
        if not isinstance(event, HostFinished) or event.delegate:
            return
        result = event.result
        for command in _VERSION_COMMANDS:
            if result.get("cmd") == command.split() and result.get("rc") == 0:
                first_line = str(result.get("stdout", "")).partition("\n")[0]
                if start := result.get("start"):
                    self._answers[event.host, command] = first_line, str(start)

    def arguments(self, node: str) -> list[str]:
        """Return the arguments of SURVEY_SCRIPT for a node."""
        answers = (self._answers.get((node, command), ("", "")) for command in _VERSION_COMMANDS)
        return [text for answer in answers for text in answer]


def is_consul_unused(view: ClusterView) -> bool:
    """Return whether all nodes answer, and none runs a Consul agent or has the data of one."""
    script = resource("playbooks", "roles", "consul", "files", "is-unused").read_text("utf-8")
    return all(
        view.run(node, "sh", "-c", script).stdout.strip() == "unused"
        for node in view.nodes
        if node.consul
    )


def survey(
    view: ClusterView, nodes: Sequence[Node], seen: SeenVersions | None = None
) -> dict[Node, Software]:
    """Return the software of the nodes that answer, in the order of ``nodes``.

    Parameters:
        seen: earlier answers. A node uses them if the program has not changed since.
    """

    def ask(node: Node) -> str:
        arguments = seen.arguments(node.name) if seen else ()
        command = ("sh", "-c", SURVEY_SCRIPT, "sh", *arguments)
        return view.output(node, *command, action="list its software")

    outputs, _ = view.ask_each(nodes, ask)
    return {node: Software.parse(output) for node, output in outputs.items()}
