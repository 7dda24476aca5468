"""Whether a mounted path of a project is data on the nodes, or files that are sent along."""

import pytest

from provision.access.usage import Usage
from provision.errors import DataError
from provision.stacks.planning.mounts import Mounts
from provision.stacks.request import DeployOptions, ProjectFile, ProjectPath, StackRequest
from provision.stacks.specs import file_targets, mounts
from tests.unit.compose.support import load
from tests.unit.plain_swarm import FOLDERS, PlainSwarm, spec

FOLDER, HERE, THERE = f"{FOLDERS}/st/data", "/srv/app/data", "/home/ann/app/data"
SEEDED = "labels: {provision.seed: /d}"
SENT = {"Configs": [{"File": {"Name": "/d/file"}}]}


def files(relative="data", **fields):
    file = ProjectFile("file", b"text", 0o644, (0, 0), is_private=False)
    return ProjectPath(relative, "folder", [file], **fields)


def empty(relative="data", kind="folder"):
    return ProjectPath(relative, kind)


def db(*mounted, **options):
    return spec("st_db", *mounted, **options)


class Resolved:
    """The mounts of a service that has these volumes. ``sources`` has "sent" for a copy."""

    def __init__(self, swarm, *paths, volumes="./data:/d", settings="", **options):
        service = f"{{image: i, volumes: {volumes.split()}, {settings}}}"
        stack, plan = load(f"services: {{db: {service}}}"), swarm.plan()
        by_name = {f"/srv/app/{path.relative}".removesuffix("/."): path for path in paths}
        resolver = Mounts(plan, StackRequest(stack, DeployOptions(**options), by_name), stack)
        resolver.resolve()
        self.sources = {t: m.get("Source", "sent") for t, m in mounts(stack.services[0]).items()}
        self.files = file_targets(stack.services[0])
        self.seeds, self.notes = resolver.seeds, "\n".join(plan.notes)


@pytest.mark.parametrize(
    ("swarm", "path", "source"),
    [
        (PlainSwarm(), empty(), FOLDER),
        (PlainSwarm(), empty(kind="missing"), FOLDER),
        (PlainSwarm(), files(), "sent"),
        (PlainSwarm().silence("abc"), files(), HERE),
        (PlainSwarm().put("b", HERE), files(), HERE),
        (PlainSwarm().put("b", HERE), empty(), HERE),
        (PlainSwarm().put("b", FOLDER), files(), FOLDER),
        (PlainSwarm().put("b", FOLDER).put("b", f"{FOLDER}/in"), files(), "sent"),
        (
            PlainSwarm().record("st_old", "b", FOLDER, f"{FOLDER}/in").put("a", HERE),
            files(),
            FOLDER,
        ),
        (PlainSwarm().remember(Usage("st", {FOLDER: ["b"]})), files(), FOLDER),
        (PlainSwarm().remember(Usage("st", {HERE: ["b"]})), files(), HERE),
        (PlainSwarm().run(db(f"{FOLDER}:/other:ro")), files(), FOLDER),
        (PlainSwarm().run(spec("st_web", f"{FOLDER}:/other:ro")), files(), FOLDER),
        (PlainSwarm().run(db(f"{HERE}:/d")).put("b", FOLDER), files(), HERE),
        (PlainSwarm().run(db(f"{HERE}:/d:ro")), files(), "sent"),
        (PlainSwarm().run(db(f"{HERE}:/d:ro")).silence("c"), files(), HERE),
        (PlainSwarm().run(db()).silence("c"), files(), "sent"),
        (PlainSwarm().run(db(**SENT)), empty(), "sent"),
        (PlainSwarm().run(db({"Type": "tmpfs", "Target": "/d"}, **SENT)), empty(), "sent"),
        (PlainSwarm().run(db("v:/d", **SENT)), empty(), FOLDER),
        (PlainSwarm().run(db(f"{THERE}:/d")), empty(), THERE),
        (PlainSwarm().run(db(f"{THERE}:/other")), empty(), THERE),
        (PlainSwarm().run(db(f"{THERE}:/d:ro")), empty(), THERE),
        (PlainSwarm().run(db(f"{THERE}:/d:ro")).put("a", HERE), empty(), HERE),
        (PlainSwarm().run(db(f"{THERE}:/other:ro")), empty(), FOLDER),
        (PlainSwarm().run(db("/home/ann/app/logs:/d")), empty(), FOLDER),
        (PlainSwarm().run(db(f"{FOLDERS}/other/data:/d")), empty(), FOLDER),
        (PlainSwarm().run(db("/proc/data:/d:ro")), empty(), FOLDER),
        (PlainSwarm().run(spec("st_web", f"{THERE}:/d")), empty(), THERE),
        (PlainSwarm().run(spec("st_web", f"{THERE}:/other")), empty(), FOLDER),
        (PlainSwarm().run(spec("st_a", "/x/data:/d")).run(db(f"{THERE}:/other")), empty(), THERE),
        (PlainSwarm().record("st_db", "b", THERE), empty(), THERE),
        (PlainSwarm().record("st_db", "b", THERE).silence("b"), empty(), THERE),
        (PlainSwarm().record("st_db", "b", THERE, is_empty=True), empty(), FOLDER),
        (PlainSwarm().record("st_db", "b", THERE).run(db()), empty(), FOLDER),
    ],
)
def test_a_path_of_the_project_leads_to_the_data_that_the_stack_already_has(swarm, path, source):
    is_new_copy = source == "sent" and not path.is_empty
    if is_new_copy:
        with pytest.raises(DataError, match="would get a read-only copy"):
            Resolved(swarm, path)
    resolved = Resolved(swarm, path, volumes="./data:/d" + ":ro" * is_new_copy)
    assert (resolved.sources, resolved.seeds) == ({"/d": source}, {})
    assert (f"is {THERE} on its nodes" in resolved.notes) == (source == THERE)


def test_a_path_of_another_checkout_belongs_to_the_mount_that_fits_it_best():
    swarm = PlainSwarm().run(db(f"{THERE}:/d")).put("a", THERE)
    assert Resolved(swarm, empty(), volumes=f"./data:/d {THERE}:/x").sources["/d"] == FOLDER
    both = Resolved(swarm, empty(), empty("app/data"), volumes="./data:/d ./app/data:/x")
    assert both.sources == {"/d": FOLDER, "/x": THERE}
    assert Resolved(swarm, files("."), volumes=".:/d").sources == {"/d": THERE}
    assert Resolved(swarm, files("."), volumes=".:/x:ro").sources == {"/x": "sent"}


def test_an_empty_path_inside_data_is_a_part_of_it_and_one_with_files_is_sent():
    volumes = "./data:/d ./data/empty:/e:ro ./data/full:/f:ro ./other:/o:ro"
    paths = empty(), empty("data/empty"), files("data/full"), empty("other")
    sources = Resolved(PlainSwarm(), *paths, volumes=volumes).sources
    assert sources == {"/d": FOLDER, "/e": f"{FOLDER}/empty", "/f": "sent", "/o": "sent"}


@pytest.mark.parametrize(
    ("entries", "on_node", "source"),
    [(["data"], [], "/srv/app"), (["data", "x"], [], "sent"), (["data", "x"], ["x"], "/srv/app")],
)
def test_a_node_has_a_project_only_with_more_than_the_parents_of_its_data(entries, on_node, source):
    swarm = PlainSwarm().put("a", "/srv/app").put("a", HERE)
    for name in on_node:
        swarm.put("a", f"/srv/app/{name}")
    resolved = Resolved(swarm, files(".", entries=entries), files(), volumes=".:/app:ro ./data:/d")
    assert resolved.sources["/app"] == source


def test_a_seed_gives_new_data_its_first_contents():
    assert Resolved(PlainSwarm(), files(), settings=SEEDED).seeds == {FOLDER: HERE}
    assert Resolved(PlainSwarm(), empty(kind="file"), settings=SEEDED).seeds == {FOLDER: HERE}
    assert Resolved(PlainSwarm().put("a", FOLDER), files(), settings=SEEDED).seeds == {}
    with pytest.raises(DataError, match="already has data below that folder"):
        Resolved(PlainSwarm().put("a", FOLDER).put("a", f"{FOLDER}/in"), files(), settings=SEEDED)
    with pytest.raises(DataError, match="mounts no path of the project there"):
        Resolved(PlainSwarm(), files(), volumes="./data:/other", settings=SEEDED)


def test_a_copy_never_replaces_data_that_has_files():
    swarm = PlainSwarm().run(db("v:/d"))
    with pytest.raises(DataError, match="could not save anything"):
        Resolved(swarm, files())
    with pytest.raises(DataError, match="in place of its data in v"):
        Resolved(swarm.put("a", "v"), files())
    assert Resolved(swarm, files(), volumes="./data:/d:ro").notes == ""
    with pytest.raises(DataError, match="could not save anything"):
        Resolved(PlainSwarm().run(db("v:/d:ro")).put("a", "v"), files())


def test_a_writable_copy_is_offered_a_seed_unless_it_is_the_code_of_the_project():
    def hint(*paths, **options):
        with pytest.raises(DataError, match="would get a read-only copy") as refusal:
            Resolved(PlainSwarm(), *paths, **options)
        return refusal.value.hint

    assert hint(files()).startswith("add :ro, or add the label")
    assert hint(files("."), volumes=".:/d") == "add :ro"
    assert hint(files(), files("data/in"), volumes="./data:/d ./data/in:/i:ro") == "add :ro"


@pytest.mark.parametrize(
    ("path", "volumes", "hint"),
    [
        (files(), "/srv/else:/d", "create the path on a node"),
        (
            ProjectPath("a.conf", "missing", error="it does not exist"),
            "./a.conf:/d",
            "create it in",
        ),
        (files(error="it is too large"), "./data:/d", "put the files into the image"),
    ],
)
def test_a_path_that_cannot_be_sent_fails_a_deployment_that_would_wait_for_it(path, volumes, hint):
    with pytest.raises(DataError, match="cannot be sent") as refusal:
        Resolved(PlainSwarm(), path, volumes=volumes)
    assert refusal.value.hint.startswith(hint)
    for swarm, options in [
        (PlainSwarm(), {"detach": True}),
        (PlainSwarm(), {"settings": "deploy: {replicas: 0}"}),
        (PlainSwarm().silence("c"), {}),
    ]:
        assert "cannot be sent" in Resolved(swarm, path, volumes=volumes, **options).notes


def test_a_new_service_gets_no_copy_of_a_writable_path_that_a_silent_node_may_have():
    swarm = PlainSwarm().silence("c")
    assert "may be data on a node that does not answer" in Resolved(swarm, files()).notes
    assert Resolved(swarm, files(), volumes="./data:/d:ro").files == ["/d/file"]


def test_another_mounted_path_on_a_node_does_not_make_a_folder_present():
    paths = files(entries=[]), files("other")
    swarm = PlainSwarm().put("a", "/srv/app/other")
    assert Resolved(swarm, *paths, volumes="./data:/d:ro ./other:/o").sources["/d"] == "sent"
