"""Which services get, keep, follow or lose a home, and what a plan says about it."""

import pytest

from provision.access.homes import Home, constraint
from provision.access.usage import Usage
from provision.docker_types import constraints
from provision.errors import UsageError
from provision.stacks.planning.earlier_releases.carry_over import LABEL, READING
from provision.stacks.planning.home_rules import may_have_home
from provision.stacks.planning.known_data import KnownData
from provision.stacks.planning.node_choice import choose, keeps_data
from provision.stacks.planning.placement import Placement
from provision.stacks.planning.volumes import kept_name
from provision.stacks.specs import STOPPED
from tests.unit.plain_swarm import DISPOSABLE, FOLDERS, PlainSwarm, mount, port, spec

FOLDER = f"{FOLDERS}/st/d"
ONE_PER_NODE = {"task": {"Placement": {"MaxReplicas": 1}}}
SHARED = {"provision.data": "shared"}
ON_A = ["node.id==a"]
NOT_A = ["node.id!=a"]


def db(*mounts, **options):
    return spec("st_db", *(mounts or ["v:/d"]), **options)


def known(swarm):
    return KnownData(swarm.for_stack(), swarm.copies, {})


class Placed:
    """The result of placing some services."""

    def __init__(self, swarm, *specs, renamed=(), **facts):
        plan = swarm.plan(**facts)
        self.placement = Placement(plan, swarm.copies, dict(renamed))
        self.specs = self.placement.place({spec["Name"]: spec for spec in specs})
        self.nodes = {name: "".join(nodes) for name, nodes in self.placement.nodes.items()}
        self.homes = {step.home.service: step.home.node for step in self.placement.new_homes}
        self.notes, self.losses = "\n".join(plan.notes), "\n".join(plan.losses)


@pytest.mark.parametrize(
    ("swarm", "new", "has_home"),
    [
        (PlainSwarm(), db(replicas=2), False),
        (PlainSwarm(), db(f"{FOLDER}:/d", replicas=2), True),
        (PlainSwarm(), db(f"{FOLDER}:/d", replicas=2, **ONE_PER_NODE), True),
        (PlainSwarm(), db(f"{FOLDER}:/d", replicas="Global"), False),
        (PlainSwarm(), db(ports=[port(80)]), True),
        (PlainSwarm(), db(f"{kept_name('st_db', '/d')}:/d", replicas=2), True),
        (PlainSwarm().run(db(replicas=2)), db(), True),
        (PlainSwarm().run(db(replicas=2)), db(replicas=0), False),
        (PlainSwarm().run(db(replicas=2)), db(replicas=3), False),
        (PlainSwarm().run(db(replicas=2)), db("w:/d", replicas=0), True),
        (PlainSwarm().run(db(replicas=2)), db("v:/d", "w:/w", replicas=2), True),
        (PlainSwarm().run(db(replicas="Global")), db(replicas=0), True),
        (PlainSwarm().run(db(replicas="Global")), db(replicas=2), False),
        (PlainSwarm().run(db(replicas=0, labels={STOPPED: "true"})), db(replicas=0), True),
        (PlainSwarm().run(db()), db(replicas=2), True),
        (PlainSwarm().run(db(), "a"), db("w:/d", replicas=2), False),
        (PlainSwarm().run(db(), "a").put("a", "w"), db("w:/d", replicas=2), True),
        (PlainSwarm().run(db(replicas=2), "a").put("a", "w"), db("w:/d", replicas=2), False),
        (PlainSwarm().house(db(), "a"), db("w:/d", replicas=2), True),
        (PlainSwarm().house(db(replicas=2), "a"), db(replicas=2), True),
        (PlainSwarm().house(db(), "a"), db(replicas=2, **ONE_PER_NODE), True),
        (PlainSwarm().house(db(), "a", is_empty=True), db(replicas=2, **ONE_PER_NODE), False),
        (PlainSwarm().house(db(), "a", is_empty=True), db(replicas=2, ports=[port(80)]), False),
        (
            PlainSwarm().house(db(), "a", is_empty=True),
            db(replicas=2, ports=[port(80, "ingress")]),
            True,
        ),
        (
            PlainSwarm().house(db(), "a", is_empty=True).silence("c"),
            db(replicas=2, **ONE_PER_NODE),
            True,
        ),
        (PlainSwarm().house(spec("st_web", "v:/d"), "a"), db(replicas=2, **ONE_PER_NODE), True),
        (PlainSwarm().house(spec("other_web", "v:/d"), "a"), db(replicas=2), False),
        (PlainSwarm().record("st_removed", "a", "v"), db(replicas=2), True),
        (PlainSwarm().record("st_removed", "a", "v"), db(replicas=2, **ONE_PER_NODE), False),
    ],
)
def test_several_replicas_get_a_home_only_if_their_data_is_in_one_place(swarm, new, has_home):
    assert may_have_home(known(swarm), new) == has_home


@pytest.mark.parametrize(
    ("swarm", "is_home"),
    [
        (PlainSwarm().record("st_old", "b", "v"), True),
        (PlainSwarm().record("st_old", "b", "v", token=""), False),
        (PlainSwarm().record("st_old", "b", "v", is_empty=True), False),
        (PlainSwarm().record("st_old", "b", "v").put("b", "v"), False),
        (PlainSwarm().record("st_old", "b", "v").run(spec("st_old")), False),
        (PlainSwarm().record("st_old", "b", "w"), False),
    ],
)
def test_the_home_of_a_removed_service_counts_only_with_its_marked_files(swarm, is_home):
    assert bool(known(swarm).homes_of(["v"])) == is_home


@pytest.mark.parametrize(
    ("running", "is_kept"),
    [
        (db(), True),
        (None, False),
        (db(replicas=2), False),
        (db("w:/d"), False),
        (db(where=[constraint("st_db")]), False),
    ],
)
def test_only_a_single_replica_without_a_home_goes_on_with_its_data(running, is_kept):
    assert keeps_data(db(), running) == is_kept


def test_equal_copies_leave_the_choice_to_the_preferred_node():
    copies = PlainSwarm().put("ab", "v", digest="same").copies
    assert (choose("db", copies, "abc", "cba"), choose("db", copies, "abc", "c")) == ("b", "a")


@pytest.mark.parametrize(
    ("swarm", "new", "node", "is_recorded"),
    [
        (PlainSwarm().house(db(), "b"), db(), "b", False),
        (PlainSwarm().house(db(), "b", token=""), db(), "b", True),
        (PlainSwarm().house(db(), "b"), db("v:/d", "w:/w"), "b", True),
        (PlainSwarm().house(db(), "b").put("c", "w"), db("w:/d"), "c", True),
        (PlainSwarm().house(db(), "a", is_empty=True), db(where=NOT_A), "b", True),
        (PlainSwarm().house(db(), "b", state="", is_empty=True), db(), "b", False),
        (PlainSwarm().record("st_db", "b"), db(), "b", True),
        (PlainSwarm().record("st_db", "b", "v"), db(), "b", False),
        (PlainSwarm().record("st_db", "b", "v").silence("b"), db(), "b", False),
        (
            PlainSwarm().record("st_db", "b", "v", is_empty=True).put("b", "v", is_empty=True),
            db(),
            "b",
            True,
        ),
        (
            PlainSwarm().record("st_db", "b", "v", is_empty=True).run(db(), "c").put("c", "v"),
            db(),
            "c",
            True,
        ),
        (PlainSwarm().house(db(labels={STOPPED: "true"}), "b"), db(), "b", False),
        (
            PlainSwarm()
            .house(db(labels={STOPPED: "true"}), "b", token="", is_empty=True)
            .put("c", "v"),
            db(),
            "c",
            True,
        ),
        (PlainSwarm().house(db(), "b", token="", is_empty=True).put("c", "v"), db(), "b", True),
        (PlainSwarm().house(spec("other_db", "v:/d"), "b").put("c", "v"), db(), "b", True),
        (
            PlainSwarm().house(spec("other_db", "v:/d"), "a").put("c", "v"),
            db(where=NOT_A),
            "c",
            True,
        ),
        (PlainSwarm().house(spec("other_db", "v:/d"), "b").run(db("w:/d"), "c"), db(), "b", True),
        (
            PlainSwarm().house(spec("other_db", "v:/d"), "b").run(db()).put("c", "v"),
            db(),
            "b",
            True,
        ),
        (PlainSwarm().run(db(), "c").silence("c"), db(), "c", True),
        (PlainSwarm().run(db(), "a").silence("a"), db(where=NOT_A), "b", True),
        (PlainSwarm().silence("a"), db(), "b", True),
        (PlainSwarm(), db(f"{FOLDER}:/d"), "a", True),
    ],
)
def test_a_recorded_home_stays_while_it_applies(swarm, new, node, is_recorded):
    placed = Placed(swarm, new)
    assert (placed.nodes["st_db"], placed.homes) == (node, {"st_db": node} if is_recorded else {})


def test_a_home_whose_node_has_left_the_swarm_waits_only_for_a_service_that_exists():
    for swarm, node in [
        (PlainSwarm().house(db(), "c"), "c"),
        (PlainSwarm().record("st_db", "c", "v"), "a"),
    ]:
        del swarm.silence("c").nodes["c"]
        placed = Placed(swarm, db())
        assert (placed.nodes["st_db"], "not in the swarm" in placed.notes) == (node, node == "c")


@pytest.mark.parametrize(
    ("swarm", "new", "reason"),
    [
        (PlainSwarm().house(db(), "a"), db(where=NOT_A), "exclude a"),
        (PlainSwarm().record("st_db", "a"), db(where=NOT_A), "exclude a"),
        (PlainSwarm().house(db(), "a").silence("a"), db(where=NOT_A), "exclude a"),
        (
            PlainSwarm().house(db(), "a"),
            db(replicas=2, **ONE_PER_NODE),
            "max_replicas_per_node does not",
        ),
        (PlainSwarm().house(db(), "a").record("st_x", "b", "w"), db("v:/d", "w:/w"), "w is on b"),
        (PlainSwarm().record("st_x", "b", "v").silence("b"), db(), "may be on b"),
        (PlainSwarm().remember(Usage("st", {"v": ["b"]})).silence("b"), db(), "may be on b"),
        (
            PlainSwarm().run(db("w:/d"), "b").silence("b").put("a", "v"),
            db(),
            "where st_db last ran",
        ),
        (
            PlainSwarm().record("st_db", "b", "v").put("b", "v", is_empty=True).put("a", "v"),
            db(),
            "is gone",
        ),
    ],
)
def test_a_home_that_could_hide_data_is_refused(swarm, new, reason):
    with pytest.raises(UsageError, match=reason):
        Placed(swarm, new)


@pytest.mark.parametrize(
    ("swarm", "new"),
    [
        (PlainSwarm().record("st_x", "a", "v").silence("a"), db(where=NOT_A)),
        (PlainSwarm().record("st_x", "a", "v").silence("a").record("st_db", "b"), db()),
        (PlainSwarm().record("st_x", "a", "v").silence("a").record("st_y", "b", "v"), db()),
        (PlainSwarm().record("st_x", "a", "v").silence("a").run(db(), "b").put("b", "v"), db()),
        (PlainSwarm().record("st_db", "a", "w").put("b", "v"), db()),
        (PlainSwarm().record("st_db", "b", "v").put("b", "v"), db()),
        (PlainSwarm().house(db(), "b").record("st_x", "a", "w"), db("v:/d", "w:/w", where=NOT_A)),
        (
            PlainSwarm().house(db(), "b").record("st_x", "a", "w").record("st_y", "b", "w"),
            db("v:/d", "w:/w"),
        ),
        (PlainSwarm().record("st_db", "b").record("st_x", "a", "v"), db()),
    ],
)
def test_other_copies_are_no_obstacle_if_the_choice_is_settled(swarm, new):
    assert Placed(swarm, new).homes == {"st_db": "b"}


def test_an_external_volume_may_be_on_any_silent_node():
    with pytest.raises(UsageError, match="may be on c") as refusal:
        Placed(PlainSwarm().silence("c"), db(), volumes={"a": {}})
    assert "cluster home st_db --node" in refusal.value.hint
    swarm = PlainSwarm().record("st_x", "b", "v").run(db("w:/d"), "a").silence("bc")
    with pytest.raises(UsageError, match="may be on b, which") as refusal:
        Placed(swarm, db(), volumes={"a": {}})
    assert "cluster home" not in refusal.value.hint


def test_a_home_names_the_files_that_it_does_not_get():
    swarm = PlainSwarm().house(db(), "a").put("b", "w").put("c", "w", is_empty=True)
    assert Placed(swarm, db("v:/d", "w:/w")).losses.endswith("the files that w has on b")
    assert Placed(swarm.put("a", "w"), db("v:/d", "w:/w")).losses == ""


def test_a_renamed_service_takes_over_only_an_intact_home():
    swarm, renamed = PlainSwarm().house(spec("st_old", "v:/d"), "b"), {"st_db": "st_old"}
    assert Placed(swarm, db(), renamed=renamed).homes == {"st_db": "b"}
    with pytest.raises(UsageError, match="would take over from st_old"):
        Placed(swarm.put("b", "v"), db(), renamed=renamed)


def test_a_home_is_closed_only_if_its_node_confirms_the_loss():
    swarm = PlainSwarm().house(db(f"{FOLDER}:/d"), "b")
    del swarm.copies["b"][FOLDER]
    placed = Placed(swarm, db(f"{FOLDER}:/d"))
    assert [step.node for step in placed.placement.closures] == ["b"]
    assert "no longer has it" in placed.placement.why_waiting(["st_db"])
    assert placed.placement.why_waiting(["st_web"]) == ""
    assert "cluster restore" in placed.placement.advice
    assert placed.placement.folders(placed.specs, {}) == []
    assert Placed(swarm, db(f"{FOLDER}:/d", replicas=0)).notes == ""
    assert Placed(swarm.silence("b"), db(f"{FOLDER}:/d")).placement.closures == []


def test_an_interrupted_deployment_gets_the_missing_label_without_a_warning():
    for swarm, is_unfinished in [
        (PlainSwarm().record("st_db", "b", "v"), True),
        (PlainSwarm().house(db(labels={STOPPED: "true"}), "b"), True),
        (PlainSwarm().house(db(), "b"), False),
    ]:
        swarm.nodes["b"]["Spec"]["Labels"].clear()
        placed = Placed(swarm, db())
        assert (bool(placed.homes), placed.notes == "") == (is_unfinished, is_unfinished)


def test_data_that_is_remote_anywhere_gets_no_home_but_an_unmounted_disk_does_not_count():
    assert Placed(PlainSwarm().put("a", "v").put("b", "v", is_local=False), db()).homes == {}
    tmpfs = {"is_local": False, "path": "tmpfs", "is_empty": True}
    assert Placed(PlainSwarm().put("a", "v", **tmpfs), db()).homes == {}
    assert Placed(PlainSwarm().put("a", "v", **tmpfs).put("b", "v"), db()).homes == {"st_db": "b"}


def test_a_service_gets_no_home_without_a_node_or_a_path():
    for new, reason in [
        (db(where=["node.id==none"]), "no node can run it"),
        (db("/srv/d:/d"), "/srv/d has to be created on a node first"),
    ]:
        placed = Placed(PlainSwarm(), new)
        assert placed.homes == {} and placed.notes.endswith(reason)
    placed = Placed(PlainSwarm().silence("b"), db("/srv/d:/d", where=["node.id==b"]))
    assert placed.homes == {"st_db": "b"} and placed.placement.new_homes[0].to_mark == {}


def test_only_a_service_that_changes_its_node_is_moving():
    swarm = PlainSwarm().put("b", "v")
    for nodes, moving in {"": [], "b": [], "a": ["st_db"]}.items():
        assert Placed(swarm.run(db("w:/d"), nodes), db()).placement.moving == moving


def test_a_stopped_service_with_different_copies_waits_for_a_choice():
    swarm = PlainSwarm().run(db()).put("ab", "v")
    placed = Placed(swarm, db(replicas=0))
    assert "stays stopped" in placed.notes and "v on b: 0 bytes" in placed.notes
    assert placed.homes == placed.placement.staying == {}
    assert Placed(swarm.put("a", "v", is_empty=True), db(replicas=0)).homes == {"st_db": "b"}


def test_services_with_new_data_join_those_that_share_it_and_avoid_the_others():
    swarm = PlainSwarm().run(db("old:/d"), "c")
    first = spec("st_first", "v:/d", "x:/x", where=["node.id==b"])
    assert Placed(swarm, db("v:/d", "w:/w"), first).homes == {"st_first": "b", "st_db": "b"}
    assert Placed(swarm, db("w:/w"), first).homes == {"st_first": "b", "st_db": "c"}


@pytest.mark.parametrize(
    ("old_nodes", "reader", "follows"),
    [
        (None, spec("st_web", "v:/d:ro"), True),
        (None, spec("st_web", "w:/d:ro"), False),
        (None, spec("st_web", "v:/d:ro", replicas=2), False),
        (None, spec("st_web", "v:/d", replicas="ReplicatedJob"), True),
        (None, spec("st_web", "v:/d:ro", where=NOT_A), False),
        ("", spec("st_web", "v:/d:ro"), True),
        ("a", spec("st_web", "v:/d:ro"), True),
        ("b", spec("st_web", "v:/d:ro"), False),
        ("b", spec("st_web", "v:/d:ro", labels={LABEL: READING}), True),
    ],
)
def test_a_single_reader_or_a_job_follows_its_data(old_nodes, reader, follows):
    swarm = PlainSwarm().house(db(), "a")
    if old_nodes is not None:
        swarm.run(spec("st_web", "v:/d:ro"), old_nodes)
    placed = Placed(swarm, db(), reader)
    assert (constraint("st_db") in constraints(placed.specs["st_web"])) == follows
    is_distant = (
        not follows and reader["TaskTemplate"]["ContainerSpec"]["Mounts"][0]["Source"] == "v"
    )
    assert ("does not see what st_db writes" in placed.notes) == is_distant


def test_a_reader_of_two_homes_keeps_the_one_that_it_follows():
    swarm, other = PlainSwarm().house(db(), "a"), spec("st_other", "w:/d")
    swarm.house(spec("st_other", "w:/d"), "b")
    swarm.run(spec("st_web", where=[constraint("st_other")]), "c")
    assert Placed(swarm, db(), other, spec("st_web", "v:/v:ro", "w:/w:ro")).nodes["st_web"] == "b"


def test_a_reader_follows_a_home_of_other_files_only_if_that_is_intact_and_where_it_runs():
    def nodes(swarm, *others):
        return Placed(swarm, spec("st_web", "v:/d:ro", labels={LABEL: READING}), *others).nodes[
            "st_web"
        ]

    def housed():
        return PlainSwarm().house(db(), "a")

    unlabeled = housed()
    unlabeled.nodes["a"]["Spec"]["Labels"].clear()
    assert nodes(housed()) == nodes(housed().silence("a")) == "a"
    assert nodes(housed().run(spec("st_web"), "a")) == "a"
    assert nodes(housed().run(spec("st_web"), "b")) == "abc"
    assert nodes(housed().put("a", "v")) == nodes(unlabeled) == "abc"
    assert nodes(housed(), db("w:/d")) == "abc"


def test_a_service_that_loses_its_home_is_named_if_it_can_leave_data_that_it_still_mounts():
    swarm = PlainSwarm().house(db(), "a")
    assert "loses its home" in Placed(swarm, db(labels=DISPOSABLE)).notes
    assert "loses its home" in Placed(swarm, db("v:/d:ro")).losses
    assert Placed(swarm, db("v:/d:ro", where=["node.id==a"])).notes == ""
    assert Placed(swarm, db("w:/d:ro")).notes == ""
    assert Placed(PlainSwarm().run(db(), "a"), db("v:/d:ro")).notes == ""


@pytest.mark.parametrize(
    ("swarm", "new"),
    [
        (PlainSwarm().house(db(), "a"), db(replicas=2)),
        (PlainSwarm().house(db(replicas=2), "a"), db(replicas=3)),
        (PlainSwarm().house(db(replicas=2), "a"), db("v:/d", "w:/w", replicas=2)),
        (PlainSwarm(), db(f"{FOLDER}:/d", replicas=2)),
        (PlainSwarm(), db(replicas=2, where=ON_A)),
        (PlainSwarm(), db(replicas=4)),
    ],
)
def test_further_replicas_on_the_same_files_are_refused(swarm, new):
    with pytest.raises(UsageError, match="would write to the same files"):
        Placed(swarm, new)


@pytest.mark.parametrize(
    "new",
    [
        db(replicas=2, labels=SHARED),
        db(replicas=2, labels=DISPOSABLE, where=ON_A),
        db(mount("v:/d", Labels=SHARED), replicas=2),
        db("v{{.Task.Slot}}:/d", replicas=2),
    ],
)
def test_replicas_may_write_to_labeled_data_or_to_a_volume_each(new):
    assert Placed(PlainSwarm().house(db(), "a"), new).nodes == {"st_db": "a"}


def test_replicas_that_already_write_to_the_same_files_go_on():
    swarm = PlainSwarm().house(db(replicas=2), "a")
    assert "corrupts a database" in Placed(swarm, db(replicas=2)).notes


def test_the_volume_of_its_image_does_not_lead_a_reader_away_from_its_data():
    reader = spec("st_all", "v:/in:ro", f"{kept_name('st_all', '/d')}:/d")
    assert Placed(PlainSwarm().put("c", "v"), reader, db()).homes == {"st_db": "c", "st_all": "c"}
    assert Placed(PlainSwarm().house(spec("other_db", "v:/d"), "c"), reader).homes == {
        "st_all": "c"
    }


def test_a_folder_is_created_where_it_is_missing_for_the_user_of_the_service_with_its_home():
    reader = spec("st_all", f"{FOLDER}:/d:ro", "/srv/x:/x:ro", replicas="Global", User="nobody")
    placed = Placed(PlainSwarm().silence("c"), reader, db(f"{FOLDER}:/d", User="5:6"))
    steps = placed.placement.folders(placed.specs, {FOLDER: "./d"})
    assert [(s.node, s.origin, s.owner) for s in steps] == [
        ("a", "./d", (5, 6)),
        ("b", "./d", None),
    ]
    placed = Placed(PlainSwarm().put("ab", FOLDER), reader)
    assert [step.node for step in placed.placement.folders(placed.specs, {})] == ["c"]


def test_a_home_has_only_the_data_that_its_service_still_mounts():
    layout = PlainSwarm().house(db("v:/v", "w:/w"), "a").layout
    for mounted, expected in {"w:/w": ("token", ["w"]), "x:/x": ("", ["x"])}.items():
        assert layout.with_specs({"st_db": db(mounted)}).records["st_db"] == Home(
            "st_db", "a", *expected
        )
