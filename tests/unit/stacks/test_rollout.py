"""The steps of a deployment, a rollback and a pruning, and the images that services get."""

from dataclasses import replace

import pytest

from provision.agent.docker.stack_parts import VERSION_LABEL
from provision.agent.docker.stack_specs import IMAGE_LABEL
from provision.cluster.images.availability import Fault, Resolved
from provision.cluster.images.names import PLAIN_LABEL
from provision.docker_types import constraints, container, image_of
from provision.errors import DataError, TaskFailed, UsageError
from provision.stacks.planning import objects, rollback
from provision.stacks.planning.deployment import plan_deployment
from provision.stacks.planning.earlier_releases.carry_over import LABEL, READING
from provision.stacks.planning.fitting import fit, warn_of_new_addresses
from provision.stacks.planning.images import Images, pinned_name
from provision.stacks.planning.removal import plan_pruning
from provision.stacks.planning.rollout import stages
from provision.stacks.planning.service_changes import ServiceChanges, may_end_tasks
from provision.stacks.planning.volumes import kept_name
from provision.stacks.snapshot import AskImage, AskRegistry, Image
from provision.stacks.specs import STOPPED, mounts
from provision.stacks.steps.data import AwaitStop, KeepVolume
from provision.stacks.steps.history import Amend, Record, RecordFirst, Select
from provision.stacks.steps.images import ForgetPush, NoteVolumes, RemoveImage, SendImage
from provision.stacks.steps.looking import LookAgain
from provision.stacks.steps.objects import PutService, Remove, RemoveUnused, SendLogin
from provision.stacks.steps.waiting import AwaitHealth, AwaitPorts, Fail
from tests.unit.compose.support import load
from tests.unit.plain_swarm import ANONYMOUS, OF_STACK, PlainSwarm, only, port, request, spec

ONE, TWO = "1" * 64, "2" * 64
BUILD_1, BUILD_2 = f"db:1-{ONE[:12]}", f"db:1-{TWO[:12]}"
PULLED = "db:1@sha256:new"
TODAY = {LABEL: READING}
ONCE = {"RestartPolicy": {"Condition": "none"}}
ON_HOST = {"Networks": [{"Target": "host"}]}


def db(*mounted, name="st_db", labels=(), **options):
    written = options.pop("written", "db:1")
    return spec(name, *mounted, labels={IMAGE_LABEL: written, **dict(labels)}, **options)


def web(*mounted, **options):
    return db(*mounted, name="st_web", **options)


def store(swarm, nodes, content, *names, digest="", **fields):
    for name in names or ["db:1"]:
        image = Image(content, content, digest, **fields)
        swarm.images.setdefault(name, {}).update(dict.fromkeys(nodes, image))
    return swarm


def answered(planner, swarm, registry=None, image=None, **facts):
    """Return a plan after its questions. By default, the registry has the digest sha256:new."""
    snapshot = swarm.for_stack(**facts)
    while (plan := planner(snapshot)).questions:
        known = {AskRegistry: registry or Resolved("sha256:new"), AskImage: image}
        answers = {question: known.get(type(question)) for question in plan.questions}
        snapshot = replace(snapshot, answers={**snapshot.answers, **answers})
    return plan


def deploy(swarm, *specs, facts=(), **options):
    wanted = request(*specs, **options)
    return answered(lambda snapshot: plan_deployment(snapshot, wanted), swarm, **dict(facts))


def puts(plan):
    return [(step.verb, step.spec["Name"]) for step in only(plan.steps, PutService)]


def test_a_stage_awaits_only_deployed_services_that_have_to_do_more_than_start():
    needs = {
        "web": {"db": "healthy", "log": "started", "other": "healthy"},
        "log": {"db": "started"},
    }
    assert stages(["web", "log", "db"], needs) == [([], ["log", "db"]), (["db"], ["web"])]


def test_a_deployment_stops_before_services_whose_dependency_waits_for_its_data():
    swarm = PlainSwarm().house(db("v:/d"), "b").put("b", "v")
    with pytest.raises(TaskFailed, match="is not deployed, because service st_db waits"):
        deploy(swarm, db("v:/d"), web(), dependencies={"st_web": {"st_db": "healthy"}})
    steps = deploy(swarm, db("v:/d"), web()).steps
    assert only(steps, Fail) and not only(steps, AwaitHealth)


def test_a_deployment_awaits_dependencies_tasks_and_ports_unless_it_is_detached():
    specs = db(), web(ports=[port(80)]), db(name="st_host", task=ON_HOST), db(name="st_job")
    needs = {"st_web": {"st_db": "healthy", "st_job": "completed"}}
    facts = {"networks": [{"Id": "host", "Name": "host", "Scope": "swarm"}]}
    steps = deploy(PlainSwarm(), *specs, dependencies=needs, facts=facts).steps
    first, last = only(steps, AwaitHealth)
    assert (list(first.specs), first.must_finish, len(last.specs)) == (
        ["st_db", "st_job"],
        ["st_job"],
        4,
    )
    assert only(steps, AwaitPorts) == [AwaitPorts(["st_web", "st_host"], on_host=["st_host"])]
    assert not only(deploy(PlainSwarm(), db()).steps, AwaitPorts)
    assert not only(deploy(PlainSwarm(), db(), detach=True).steps, AwaitHealth | Record)


def test_a_service_that_is_pruned_frees_its_port_first_and_any_other_goes_last():
    swarm = PlainSwarm().run(db(name="st_old", ports=[port(80)])).run(db(name="st_apart"))
    steps = deploy(swarm, web(ports=[port(80)]), prune=True).steps
    changes = [getattr(step, "name", "created") for step in only(steps, Remove | PutService)]
    assert changes == ["st_old", "created", "st_apart"]


@pytest.mark.parametrize(
    ("new", "prune", "ends"),
    [
        (web(Image="nginx", written="nginx"), True, True),
        (web(Image="nginx", written="nginx"), False, False),
        (web(), True, False),
        (web("v:/d", Image="nginx", written="nginx"), True, False),
    ],
)
def test_a_stack_ends_only_if_no_service_goes_on_in_any_form(new, prune, ends):
    assert deploy(PlainSwarm().run(db("v:/d")), new, prune=prune).ends_stack == ends


@pytest.mark.parametrize(("replicas", "rescued"), [(1, [kept_name("st_db", "/d")]), (2, [])])
def test_a_pruned_single_replica_keeps_its_anonymous_volume(replicas, rescued):
    swarm = PlainSwarm().run(db(":/d", replicas=replicas), "a").put("a", ANONYMOUS)
    new = web(Image="nginx", written="nginx")
    steps = deploy(swarm, new, prune=True, delete_volumes=replicas > 1).steps
    assert [step.name for step in only(steps, KeepVolume)] == rescued


def test_a_service_between_different_copies_is_pinned_once():
    swarm = PlainSwarm().run(db("v:/d"), "a").put("ab", "v")
    plan = deploy(swarm, db("v:/d"))
    assert puts(plan) == [("Pinned", "st_db")] * 2
    swarm.specs["st_db"] = only(plan.steps, PutService)[-1].spec
    assert puts(deploy(swarm, db("v:/d"))) == []


def test_the_running_version_gets_its_kept_volume_first_if_swarm_may_return_to_it():
    rolling = {"UpdateConfig": {"FailureAction": "rollback"}}

    def steps(new, state="running", **options):
        old = db(":/d", Image=PULLED, top=rolling, **options)
        swarm = PlainSwarm().run(old, "a", state).put("a", ANONYMOUS)
        plan = deploy(swarm, new, delete_volumes=True)
        return [s for s in only(plan.steps, PutService) if s.verb == "Restarted"]

    (restart,) = steps(db(":/d", Env=["A=1"]))
    assert mounts(restart.spec)["/d"]["Source"] == kept_name("st_db", "/d")
    assert restart.spec["UpdateConfig"] == {"FailureAction": "pause"}
    assert not steps(db(":/d", where=["node.id!=c"], top=rolling))
    assert not steps(db("/srv/new:/d"))
    assert not steps(db(":/d", Env=["A=1"]), "complete", task=ONCE)
    assert not steps(db(":/d", Env=["A=1"]), "shutdown", replicas=0)


def test_a_service_gets_data_only_after_its_earlier_writer_has_stopped_or_was_updated():
    def order(*specs):
        plan = deploy(PlainSwarm().house(db("v:/d"), "a"), *specs, delete_volumes=True)
        return puts(plan), [(step.gone, step.stopping) for step in only(plan.steps, AwaitStop)]

    assert order(web("v:/d"), db()) == (
        [("Stopped", "st_db"), ("Created", "st_web"), ("Updated", "st_db")],
        [(["st_db"], {}), (["st_db"], {})],
    )
    assert order(db(), web("v:/d")) == (
        [("Updated", "st_db"), ("Created", "st_web")],
        [([], {"task0": "st_db"})],
    )


def test_an_unchanged_service_gets_its_login_unless_it_would_run_again():
    swarm, specs = PlainSwarm(), []
    for name, state, options in [
        ("st_db", "running", {}),
        ("st_done", "complete", {"task": ONCE}),
        ("st_job", "running", {"replicas": "ReplicatedJob"}),
    ]:
        specs.append(db(name=name, Image="r.test/db@sha256:1", **options))
        swarm.run(db(name=name, Image="r.test/db@sha256:1", **options), "a", state)
    assert [s.service for s in only(deploy(swarm, *specs, logins=["r.test"]).steps, SendLogin)] == [
        "st_db"
    ]
    assert not only(deploy(swarm, *specs).steps, SendLogin)


@pytest.mark.parametrize(
    ("swarm", "options", "is_recorded"),
    [
        (PlainSwarm().run(db(), "a"), {}, True),
        (PlainSwarm(), {}, False),
        (PlainSwarm().run(db(), "a"), {"detach": True}, False),
        (PlainSwarm().run(db(), "a", "failed"), {}, False),
        (PlainSwarm().run(db(), "a").release(db()), {}, False),
        (PlainSwarm().run(db(), "a"), {"dependencies": {"st_web": {"st_db": "healthy"}}}, True),
        (
            PlainSwarm().run(db(labels=TODAY), "a"),
            {"dependencies": {"st_web": {"st_db": "healthy"}}},
            False,
        ),
        (
            PlainSwarm().run(db(labels=TODAY), "a"),
            {"dependencies": {"st_web": {"st_db": "started"}}},
            True,
        ),
        (
            PlainSwarm().run(db(labels=TODAY), "a"),
            {"dependencies": {"st_web": {"st_x": "healthy"}}},
            True,
        ),
        (
            PlainSwarm().run(db(labels=TODAY), "a").run(web(), "a"),
            {"dependencies": {"st_web": {"st_db": "healthy"}}},
            True,
        ),
    ],
)
def test_a_whole_working_stack_is_recorded_before_its_first_change(swarm, options, is_recorded):
    steps = deploy(swarm, db(), web(User="new"), **options).steps
    assert bool(only(steps, RecordFirst)) == is_recorded


def test_an_unchanged_stack_is_marked_as_not_running_only_while_it_is_awaited_and_unhealthy():
    for nodes, detach, is_marked in [("a", False, False), ("", False, True), ("", True, False)]:
        plan = deploy(PlainSwarm().run(db(), nodes), db(), detach=detach)
        assert bool(only(plan.steps, Select)) == is_marked


def test_a_release_learns_of_the_services_that_have_finished_since():
    swarm = PlainSwarm().run(web(), "a")
    names = ["st_late", "st_known", "st_changed"]
    for name in names:
        swarm.run(db(name=name, task=ONCE), "a", "complete")
    released = [db(name=name, task=ONCE, User="old" * (name == "st_changed")) for name in names]
    swarm.release(web(), *released, jobs=["st_known"])
    others = (
        db(name="st_off", task=ONCE, replicas=0),
        db(name="st_port", task=ONCE, ports=[port(80)]),
    )
    steps = deploy(swarm, web(User="new"), *(db(name=n, task=ONCE) for n in names), *others).steps
    assert only(steps, Amend)[0].jobs == ["st_late"]
    assert only(steps, Record)[0].once == ["st_known", "st_changed"]


def test_the_volumes_of_an_image_are_named_until_a_service_was_deployed_with_it():
    def notes(old):
        swarm = store(
            PlainSwarm(), "a", ONE, "db:1", PULLED, digest="sha256:new", volumes=["/in", "/out"]
        )
        plan = deploy(swarm.run(old, "a"), db("/proc:/in", User="new", replicas=2))
        assert not only(plan.steps, NoteVolumes) and "/in" not in str(plan.notes)
        return "/out" in str(plan.notes)

    assert notes(db()) and notes(db(labels=TODAY, written="db:0")) and not notes(db(labels=TODAY))
    assert only(deploy(PlainSwarm(), db()).steps, NoteVolumes)


def test_an_empty_entrypoint_gets_the_command_of_the_image_unless_the_file_has_one():
    facts = {"image": Image("id", ONE, command=["serve"])}
    for arguments, expected in [({}, ["serve"]), ({"Args": ["own"]}, ["own"])]:
        plan = deploy(PlainSwarm(), db(Command=[""], **arguments), facts=facts)
        assert container(only(plan.steps, PutService)[0].spec)["Args"] == expected
        swarm = PlainSwarm().run(db(Command=[""], Args=expected, Image=PULLED), "a")
        assert puts(deploy(swarm, db(Command=[""], **arguments))) == []
        assert puts(deploy(swarm, db(Command=[""], **arguments), facts=facts)) == []


def running(image="db:1", content=ONE, state="running", digest=""):
    return store(PlainSwarm().run(db(Image=image), "a", state), "a", content, "id", digest=digest)


OLD = "db:1@sha256:old"
DOWN = {"registry": Resolved(error="timeout")}


@pytest.mark.parametrize(
    ("swarm", "options", "image", "warning"),
    [
        (PlainSwarm(), {}, PULLED, ""),
        (PlainSwarm(), {"resolve_image": "never"}, "db:1", ""),
        (PlainSwarm(), {"facts": DOWN}, "db:1", "cannot pin db:1"),
        (store(PlainSwarm(), "a", ONE), {}, BUILD_1, ""),
        (store(PlainSwarm(), "a", ONE), {"resolve_image": "changed"}, PULLED, ""),
        (store(PlainSwarm(), "a", ONE), {"built": {"db:1": TWO}}, BUILD_2, ""),
        (store(PlainSwarm(), "b", ONE), {}, PULLED, "has no fixed build"),
        (store(PlainSwarm().silence("a"), "bc", ONE), {}, BUILD_1, "cannot send"),
        (store(store(PlainSwarm(), "a", ONE), "b", TWO), {}, "db:1", "has no fixed build"),
        (store(PlainSwarm(), "a", ONE, digest="sha256:old"), {}, PULLED, ""),
        (store(PlainSwarm(), "a", ONE, digest="sha256:old"), {"facts": DOWN}, OLD, ""),
        (store(PlainSwarm(), "b", ONE, digest="sha256:old"), {"facts": DOWN}, "db:1", "cannot pin"),
        (
            store(PlainSwarm(), "abc", ONE, digest="x"),
            {"facts": DOWN | {"containerd": "abc"}},
            "db:1",
            "containerd",
        ),
        (
            store(PlainSwarm(), "a", ONE, digest="x"),
            {"facts": DOWN | {"containerd": "a"}},
            BUILD_1,
            "own build from now",
        ),
        (
            store(PlainSwarm(), "a", ONE, digest="sha256:old"),
            {"facts": {"containerd": "a", "registry": Resolved(error="x", fault=Fault.RATE_LIMIT)}},
            OLD,
            "",
        ),
        (running(OLD), {}, OLD, ""),
        (running(OLD), {"resolve_image": "changed"}, OLD, ""),
        (running(OLD), {"resolve_image": "always"}, PULLED, ""),
        (running(OLD, state="failed"), {}, PULLED, ""),
        (running(OLD, state="rejected"), {}, PULLED, ""),
        (running(OLD, state="failed"), {"resolve_image": "changed"}, OLD, ""),
        (running(OLD, state="failed"), {"facts": DOWN}, OLD, ""),
        (running(OLD, state="failed").release(db(Image=OLD)), {}, OLD, ""),
        (running(OLD, state="failed").release(web()), {}, PULLED, ""),
        (store(running(OLD), "a", TWO), {}, BUILD_2, ""),
        (store(running(OLD), "a", TWO).release(db(Image=BUILD_2)), {}, OLD, ""),
        (store(running(OLD), "a", TWO, digest="sha256:new"), {}, OLD, ""),
        (store(running(), "a", ONE), {}, "db:1", ""),
        (store(running(), "b", TWO), {}, "db:1", ""),
        (store(running(), "a", TWO), {}, BUILD_2, ""),
        (store(PlainSwarm().run(db(), "a"), "a", TWO), {}, BUILD_2, ""),
        (store(running(), "a", TWO, digest="sha256:new"), {}, "db:1", "runs an earlier build"),
        (store(running(BUILD_1), "a", ONE), {}, BUILD_1, ""),
        (store(running(BUILD_1), "a", TWO), {}, BUILD_2, ""),
        (store(store(running(BUILD_1), "a", TWO), "b", ONE), {}, BUILD_1, "keeps its build"),
    ],
)
def test_a_service_gets_another_image_only_from_a_push_a_build_or_new_tasks(
    swarm, options, image, warning
):
    plan = deploy(swarm, db(), **options)
    specs = [*swarm.specs.values(), *(step.spec for step in only(plan.steps, PutService))]
    assert image_of(specs[-1]) == image
    assert [warning in text for text in plan.image_warnings] == [True] * bool(warning)


def test_a_new_digest_is_named_and_a_required_one_cannot_be_missing():
    note = "gets the image that db:1 now names"
    assert note in str(deploy(running(OLD), db(User="new")).notes)
    for swarm in (running(PULLED), PlainSwarm()):
        assert note not in str(deploy(swarm, db(User="new")).notes)
    with pytest.raises(TaskFailed, match="cannot resolve image db:1"):
        deploy(PlainSwarm(), db(), resolve_image="always", facts=DOWN)
    plan = deploy(PlainSwarm(), db(Image=OLD, written=OLD), resolve_image="always")
    assert image_of(only(plan.steps, PutService)[0].spec) == OLD


def test_a_service_without_a_container_follows_the_new_build_of_the_others():
    swarm = store(running().run(web(replicas=0)), "a", TWO)
    steps = only(deploy(swarm, db(), web(replicas=0)).steps, PutService)
    assert [(step.verb, image_of(step.spec)) for step in steps] == [
        ("Restarted", BUILD_1),
        ("Updated", BUILD_2),
        ("Updated", BUILD_2),
    ]
    plain = PlainSwarm().run(db(Image=BUILD_1, labels={PLAIN_LABEL: "true"}), "a")
    assert puts(deploy(plain, db())) == []


def test_releases_get_the_exact_name_of_an_image_that_a_service_leaves():
    def amended(swarm, new):
        return [dict(step.images) for step in only(deploy(swarm, new).steps, Amend) if step.images]

    other = db(Image="db:2", written="db:2")
    assert amended(running(), other) == [{"st_db": ("db:1", BUILD_1)}]
    assert amended(running(digest="sha256:old"), other) == [{"st_db": ("db:1", OLD)}]
    assert amended(running(OLD), other) == amended(running(BUILD_1), other) == []
    assert amended(running(), db()) == []
    assert puts(deploy(running(), other)) == [("Updated", "st_db")]
    swarm = store(
        store(PlainSwarm().run(db(replicas=2), "ab"), "a", TWO, "id", "db:1"), "b", ONE, "id"
    )
    assert Images(swarm.plan(), request()).previous(db()) == BUILD_1


def test_a_push_is_forgotten_once_no_other_service_waits_for_it():
    def forgotten(swarm):
        return only(deploy(store(swarm, "a", TWO), db()).steps, ForgetPush)

    assert forgotten(running(BUILD_1)) == [ForgetPush("db:1")]
    assert forgotten(running(BUILD_1).run(db(name="other_db", Image=BUILD_2)))
    assert not forgotten(running(BUILD_1).run(db(name="other_db", Image=BUILD_1)))
    assert not forgotten(running(BUILD_2)) and not forgotten(PlainSwarm())
    names = [db(Image=OLD), db(Image=OLD, written=OLD), db(Image="x@sha256:1"), db()]
    assert list(map(pinned_name, names)) == ["db:1", "", "", ""]


@pytest.mark.parametrize(
    ("holders", "name", "receivers"),
    [("a", BUILD_1, "b"), ("a", "db:1", "ab"), ("c", BUILD_1, None), ("ab", BUILD_1, None)],
)
def test_a_build_comes_only_from_a_manager_and_goes_where_it_may_run(holders, name, receivers):
    plan = store(store(PlainSwarm(), "abc", TWO), holders, ONE, name).plan()
    steps = Images(plan, request()).deliveries([db(Image=BUILD_1, where=["node.id!=c"])])
    assert ["".join(step.nodes) for step in only(steps, SendImage)] == [receivers] * bool(receivers)


def test_an_unknown_image_is_pulled_on_the_likeliest_node_that_answers():
    def asked(swarm, **options):
        plan = swarm.plan(**options)
        Images(plan, request()).details(db(), pulls=True)
        return [question.node for question in plan.questions]

    assert asked(PlainSwarm().run(db(), "c")) == ["c"]
    assert asked(PlainSwarm().run(db(), "c").silence("ac")) == ["b"]
    assert asked(PlainSwarm(), answers={AskRegistry("db:1"): DOWN["registry"]}) == [""]
    assert asked(store(PlainSwarm(), "a", ONE)) == []


@pytest.mark.parametrize(
    ("nodes", "new", "is_restarted", "is_disturbed"),
    [
        ("ab", db(replicas=2, User="new"), True, True),
        ("ab", db(replicas=1), False, True),
        ("ab", db(replicas=3), False, False),
        ("", db(replicas=3), False, True),
        ("", db(replicas=2, labels={"new": "label"}), False, False),
    ],
)
def test_an_update_disturbs_a_service_only_if_tasks_end_or_ended_ones_return(
    nodes, new, is_restarted, is_disturbed
):
    plan = PlainSwarm().run(db(replicas=2), nodes).plan()
    changes = ServiceChanges(plan)
    assert not changes.deploy(new).is_forced
    assert (bool(changes.restarted), bool(changes.disturbed)) == (is_restarted, is_disturbed)
    assert may_end_tasks(plan.snapshot, new) == ("new" not in new["Labels"])


def test_a_stopped_service_is_forced_to_start_and_any_update_runs_a_job_again():
    changes = ServiceChanges(running().plan(stopped=["st_db"]))
    step = changes.deploy(db())
    assert (step.verb, step.is_forced, changes.restarted) == ("Retried", True, {"st_db"})
    assert not changes.deploy(db(User="new")).is_forced
    changes = ServiceChanges(PlainSwarm().run(db(replicas="GlobalJob")).plan())
    assert not list(changes.stop("st_db", ""))
    changes.deploy(db(replicas="GlobalJob", labels={"new": "label"}))
    assert changes.disturbed == {"st_db"}


def test_a_global_service_is_stopped_once_by_a_constraint_that_no_node_meets():
    changes = ServiceChanges(PlainSwarm().run(db(replicas="Global")).plan())
    (step,) = [*changes.stop("st_db", ""), *changes.stop("st_db", "")]
    assert constraints(step.spec) == [f"node.labels.{STOPPED}==true"]
    assert changes.disturbed == {"st_db"}


def roll_back(swarm, number=None):
    release = rollback.choose(swarm.for_stack(), number)
    wanted = replace(request(), stack=rollback.stack_of("st", release, runs_jobs=False))
    return answered(lambda snapshot: rollback.plan_rollback(snapshot, wanted, number), swarm)


def test_a_rollback_goes_to_the_last_release_that_worked_or_to_the_one_before():
    def chosen(live, **options):
        swarm = PlainSwarm().run(live).release(db()).release(db(":/d"), **options)
        return rollback.choose(swarm.for_stack(), None).number

    assert chosen(db(":/d")) == chosen(db(f"{kept_name('st_db', '/d')}:/d")) == 1
    assert chosen(db(":/d"), state="changing") == chosen(db(User="new")) == 2
    assert chosen(db(User="new"), jobs=["st_db"]) == 1
    for swarm, reason in [
        (PlainSwarm(), "no deployment of it was seen to succeed"),
        (running().release(db()), "no release before release 1"),
    ]:
        with pytest.raises(UsageError, match=reason):
            roll_back(swarm)


def test_a_rollback_names_what_it_cannot_return_to():
    swarm = running(BUILD_2).run(db(name="st_job", User="new")).run(db(name="st_later"))
    swarm.run(db(name="other_db", Image=BUILD_2)).run(db(name="other_same", Image=BUILD_1))
    swarm.run(db(name="other_apart", Image="x", written="x"))
    swarm.release(
        db(Image=BUILD_1), web(), db(name="st_job"), db(name="st_x", Image=OLD), jobs=["st_job"]
    )
    with pytest.raises(TaskFailed, match="no node has the build"):
        roll_back(swarm, 1)
    plan = roll_back(store(swarm, "abc", ONE, BUILD_1), 1)
    notes = [
        "returning to release 1",
        "did not pin db:1,",
        "of service other_db",
        "st_job does not run",
    ]
    assert [part in note for part, note in zip(notes, plan.notes, strict=True)] == [True] * 4
    assert [step.name for step in only(plan.steps, Remove)] == ["st_job", "st_later"]
    assert [step.is_running for step in only(plan.steps, Select)] == [False, True]


@pytest.mark.parametrize(
    ("swarm", "containers"),
    [
        (PlainSwarm(), []),
        (PlainSwarm().start("old", "a", stack="st", image_name=BUILD_1, is_running=False), ["old"]),
        (PlainSwarm().start("far", "b", image_name=BUILD_1).start("apart", "a"), []),
        (PlainSwarm().start("old", "a", stack="st", image_name=BUILD_1), None),
        (PlainSwarm().start("old", "a", image_name=BUILD_1, is_running=False), None),
        (PlainSwarm().run(db(name="other_db", Image=BUILD_1)), None),
        (PlainSwarm().release(db(Image=BUILD_1), stack="other"), None),
        (store(PlainSwarm(), "a", ONE), None),
    ],
)
def test_pruning_removes_a_build_only_if_nothing_depends_on_it(swarm, containers):
    store(swarm, "a", ONE, BUILD_1, "db:1-own").release(db(Image=BUILD_1)).release(
        db(Image=BUILD_2)
    )
    plan = plan_pruning(store(swarm.silence("c"), "a", TWO, BUILD_2).for_stack(), 1)
    expected = [] if containers is None else [RemoveImage("a", BUILD_1, containers)]
    assert only(plan.steps, RemoveImage) == expected
    assert plan.notes == ["warning: c is down, so it keeps its builds"]


@pytest.mark.parametrize(("service", "is_removed"), [("st_db", True), ("other_db", False)])
def test_pruning_keeps_the_build_to_which_swarm_would_return_another_stack(service, is_removed):
    swarm = store(PlainSwarm().run(db(name=service)).run(web()), "a", ONE, BUILD_1)
    snapshot = swarm.for_stack()
    snapshot.objects.services[0]["PreviousSpec"] = db(Image=BUILD_1)
    assert bool(only(plan_pruning(snapshot, 1).steps, RemoveImage)) == is_removed
    with pytest.raises(UsageError, match="there is no stack st"):
        plan_pruning(PlainSwarm().for_stack(), 1)


def test_networks_get_the_mtu_of_the_cluster_and_have_to_exist_in_the_swarm():
    declared = "{a: , b: {driver: macvlan}, c: {external: true}}"
    stack = load(f"services: {{db: {{image: i, networks: [a, b, c]}}}}\nnetworks: {declared}")
    local, of_swarm = (
        {"Name": "c", "Scope": scope, "Labels": OF_STACK} for scope in ("local", "swarm")
    )
    for mtu in (0, 1400):
        steps = objects.creations(PlainSwarm().for_stack([of_swarm, local], mtu=mtu), stack)
        assert [list(s.body.get("Options") or ()) != [] for s in steps] == [bool(mtu), False]
    for networks, reason in [([local], "is local to this node"), ([], "external objects")]:
        with pytest.raises(TaskFailed, match=reason):
            list(objects.creations(PlainSwarm().for_stack(networks), stack))


def fitted(settings, deployment="", without_ipvs="abc", swarm=None):
    stack = load(f"services: {{db: {{image: i, {settings}, deploy: {{{deployment}}}}}}}")
    warnings = []
    snapshot = (swarm or PlainSwarm()).for_stack(without_ipvs=without_ipvs)
    return fit(stack, snapshot, warnings.append).services[0], "\n".join(warnings)


@pytest.mark.parametrize(
    ("deployment", "without_ipvs", "mode", "warning"),
    [
        ("replicas: 3", "abc", "host", "will use endpoint_mode dnsrr"),
        ("replicas: 4", "abc", "ingress", "{target: 53, published: 53, protocol: udp, mode: host}"),
        (
            "replicas: 3, placement: {constraints: [node.id!=a]}",
            "abc",
            "ingress",
            "will not answer",
        ),
        ("endpoint_mode: vip", "abc", "ingress", "will not answer"),
        ("", "c", "ingress", "will not answer"),
        ("", "", "ingress", ""),
    ],
)
def test_without_ipvs_a_port_leaves_the_routing_mesh_if_all_replicas_fit(
    deployment, without_ipvs, mode, warning
):
    service, warnings = fitted("ports: ['53:53/udp']", deployment, without_ipvs)
    assert service["EndpointSpec"]["Ports"][0]["PublishMode"] == mode
    assert [warning in line for line in warnings.splitlines()] == [True] * bool(warning)
    assert fitted("user: x", "replicas: 4")[0]["EndpointSpec"]["Mode"] == "dnsrr"


@pytest.mark.parametrize(
    ("published", "deployment", "order"),
    [
        ("published: 80, mode: host", "replicas: 1", "start-first"),
        ("published: 80, mode: host", "replicas: 2", "stop-first"),
        ("published: 80, mode: host", "mode: global", "stop-first"),
        ("published: 80", "replicas: 2", "start-first"),
        ("mode: host", "replicas: 2", "start-first"),
    ],
)
def test_the_old_task_stops_first_if_no_node_has_its_port_free(published, deployment, order):
    deployment += ", update_config: {order: start-first}"
    swarm = PlainSwarm().drain("c")
    service, _ = fitted(f"ports: [{{target: 80, {published}}}]", deployment, "", swarm)
    assert service["UpdateConfig"]["Order"] == order


@pytest.mark.parametrize(
    ("client", "server", "options", "is_named"),
    [
        ({"Env": ["HOST=db"]}, {}, {}, True),
        ({}, {}, {}, False),
        ({}, {}, {"dependencies": {"st_web": {"st_db": "started"}}}, True),
        ({"ports": [port(80)]}, {}, {}, True),
        ({"ports": [port(80)]}, {"Ports": [port(81)]}, {}, False),
        ({"Env": ["HOST=db"]}, {"Mode": "vip"}, {}, False),
        ({"Env": ["HOST=db"]}, {}, {"restarted": []}, False),
        ({"Env": ["HOST=db"]}, {}, {"nodes": ""}, False),
        ({"Env": ["HOST=db"], "task": ON_HOST}, {}, {}, False),
    ],
)
def test_clients_are_named_if_their_server_gets_a_new_address(client, server, options, is_named):
    network = {"task": {"Networks": [{"Target": "net"}]}}
    endpoint = {"EndpointSpec": {"Mode": "dnsrr", **server}}
    specs = {
        "st_db": db(top=endpoint, Env=["SELF=db"], **network),
        "st_web": web(**network | client),
    }
    plan = (
        PlainSwarm().run(specs["st_db"], "a").run(specs["st_web"], options.get("nodes", "a")).plan()
    )
    stack = request(dependencies=options.get("dependencies", {})).stack
    warn_of_new_addresses(
        plan, stack, specs | {"st_new": db()}, options.get("restarted", ["st_db"])
    )
    assert ["--force st_web`" in note for note in plan.notes] == [True] * is_named


def test_only_services_that_are_neither_renamed_nor_in_another_profile_are_orphans():
    swarm = PlainSwarm().run(db("v:/d", name="st_old")).run(db("v:/d", name="st_profile"))
    swarm.run(db(name="st_orphan")).run(web("v:/d"))
    wanted = request(db("v:/d"), web("v:/d"))
    wanted = replace(wanted, stack=replace(wanted.stack, inactive=["st_profile"]))
    plan = answered(lambda snapshot: plan_deployment(snapshot, wanted), swarm)
    assert [step.name for step in only(plan.steps, Remove)] == ["st_old"]
    assert "note: the files lack st_orphan, which only --prune removes" in plan.notes
    assert len(plan.notes) == len(set(plan.notes)) and all(plan.notes)


def test_a_plan_names_the_data_that_it_leaves_and_ends_with_the_final_look_and_the_expiry():
    plan = deploy(PlainSwarm().run(db("v:/d"), "a").put("a", "v"), db(), delete_volumes=True)
    assert plan.notes == ["warning: service st_db no longer has v on a at /d"]
    assert only(plan.steps, LookAgain)[0].named == {("a", "v")}
    assert isinstance(plan.steps[-1], RemoveUnused)
    swarm = PlainSwarm().run(db("v:/d", replicas=2), "ab").put("ab", "v")
    with pytest.raises(UsageError, match="may start without"):
        deploy(swarm, db("v:/d", replicas=2, User="new"))
    assert not only(deploy(swarm, db("v:/d", replicas=2)).steps, LookAgain)
    assert isinstance(roll_back(running().release(db()), 1).steps[-1], RemoveUnused)


def test_a_service_keeps_its_kept_volume_and_its_mode():
    kept = f"{kept_name('st_db', '/d')}:/d"
    swarm = PlainSwarm().house(db(kept, Image=OLD), "a")
    assert puts(deploy(swarm, db(":/d"))) == []
    (step,) = only(deploy(swarm, web(":/d"), prune=True).steps, PutService)
    assert mounts(step.spec)["/d"]["Source"] == kept_name("st_db", "/d")
    with pytest.raises(TaskFailed, match="mode"):
        deploy(swarm, db(replicas="Global"))


def test_a_port_is_refused_unless_the_service_that_has_it_is_removed():
    stack = load("services: {web: {image: i, ports: ['80:80']}}")
    swarm = PlainSwarm().run(db(ports=[port(80, "ingress")]))

    def planned(**options):
        wanted = replace(request(**options), stack=stack)
        return answered(lambda snapshot: plan_deployment(snapshot, wanted), swarm)

    with pytest.raises(DataError, match="st_db still publishes"):
        planned()
    assert puts(planned(prune=True)) == [("Created", "st_web")]


def test_only_the_unused_configs_of_this_stack_expire():
    swarm = PlainSwarm()
    for stack in ("st", "other"):
        labels = {"com.docker.stack.namespace": stack, VERSION_LABEL: "1"}
        swarm.configs.append({"ID": stack, "Spec": {"Name": f"{stack}_c-1", "Labels": labels}})
    assert objects.expiry(swarm.for_stack(), None).unused == [("configs", "st_c-1")]
    assert objects.expiry(swarm.for_stack(), None, ["st"]).unused == []
