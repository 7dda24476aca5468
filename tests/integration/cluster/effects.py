"""Compare a command with its dry run on container nodes. This needs neither SSH nor a workspace."""

import re
import subprocess
from contextlib import contextmanager

from provision.machines.docker.labels import CLUSTER
from provision.verify.checks.workload import IMAGE
from tests.dry_runs import Thing, unannounced

_LIST = """
systemctl is-active --quiet docker || exit 0
docker volume ls --format 'volume {{.Name}}'
docker ps -aq | xargs -r docker inspect --format \
    'container {{.Name}} {{if .State.Running}}{{.State.StartedAt}}{{end}}'
for name in $(docker service ls --format '{{.Name}}'); do
    echo "service $name"
    docker service ps --no-trunc -f desired-state=running --format 'wanted {{.ID}}' "$name"
done
exit 0
"""


def _docker(*arguments):
    return subprocess.check_output(["docker", *arguments], text=True, timeout=120)


def things(cluster):
    """Yield what exists and runs, except what the swarm may still be removing."""
    rows = []
    for node in _docker("ps", "-f", f"label={CLUSTER}={cluster}", "--format={{.Names}}").split():
        yield Thing("machine", node, start=_docker("inspect", "-f", "{{.State.StartedAt}}", node))
        lines = _docker("exec", node, "sh", "-c", _LIST).splitlines()
        rows += [(node, *line.split()) for line in lines]
    wanted = {row[2] for row in rows if row[1:2] == ("wanted",)}
    for row in rows:
        match row:
            case _, "service", name:
                yield Thing("service", name)
            case node, "volume", name if not re.fullmatch("[0-9a-f]{64}", name):
                yield Thing("volume", name, node)
            case node, "container", name, start if name.rpartition(".")[2] in wanted:
                yield Thing("task", name[1:].partition(".")[0], node, start)
            case node, "container", name, *starts if "." not in name:
                yield from (Thing("container", name[1:], node, start) for start in ("", *starts))


@contextmanager
def announced(lab, dry_run):
    """Require that a dry run changes nothing, and names all that the block stops or deletes."""

    def files():
        return {p: p.read_bytes() for p in lab.state.rglob("*") if p.is_file() and p.name != "lock"}

    on_first_node = ("exec", lab.node(1), "docker")
    options = ("--detach", "--name=bystander", "--network=none", "--stop-timeout=0", "--pull=never")
    _docker(*on_first_node, "run", *options, IMAGE, "sleep", "86400")
    before, saved = set(things(lab.cluster)), files()
    assert Thing("container", "bystander", lab.node(1)) in before
    plan = dry_run()
    changed = [path for path, _ in files().items() ^ saved.items()]
    changed += [t for t in before ^ set(things(lab.cluster)) if t in before or t.kind != "task"]
    assert not changed, f"the dry run changed {changed}"
    yield
    missing = unannounced(before - set(things(lab.cluster)), plan)
    assert not missing, f"{missing} not in:\n{plan}"
    _docker(*on_first_node, "rm", "--force", "bystander")
