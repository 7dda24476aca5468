"""Compare the modules for containers, volumes, networks and images with community.docker."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from tests.differential.comparison import Example, compare, generated
from tests.differential.differences.docker import (
    CONTAINER,
    DIFFERENCES,
    IMAGE,
    MOUNT,
    OMIT,
    OTHER_IMAGE,
    existing_container,
    without_omitted,
)

from .engine_world import EngineTools, EngineWorld, engine_world

pytestmark = [pytest.mark.node, pytest.mark.differential]

TOOLS = st.sampled_from(["reference", "provision"])
RUN = f"docker run -d --stop-timeout 0 --name df-user {{}} {IMAGE}"


@pytest.fixture(scope="module")
def world(machine):
    with engine_world(machine) as world:
        yield world


def one_of(*values):
    return st.sampled_from(values)


def lists(*values):
    return st.lists(one_of(*values), max_size=3, unique_by=str)


def some(options, most):
    """Return a strategy for a dictionary with a few of these keys."""
    names = st.lists(st.sampled_from(sorted(options)), max_size=most, unique=True)
    return names.flatmap(lambda chosen: st.fixed_dictionaries({k: options[k] for k in chosen}))


def rarely(strategy):
    return st.integers(0, 5).flatmap(lambda number: strategy if number == 3 else st.just({}))


@st.composite
def tasks(draw, module, base, settings, controls, mistakes, after):
    """Draw a task for an object that is missing, or that either tool made from similar settings."""
    old = draw(some(settings, 4) | st.fixed_dictionaries(settings))
    new = {key: value for key, value in old.items() if draw(st.integers(0, 5)) != 3}
    new.update(draw(some(settings, 2)))
    args = {**base, **_merged(new), **draw(some(controls, 2)), **draw(rarely(mistakes))}
    state = [(draw(TOOLS), module, {**base, **_merged(old)}), draw(after)]
    return Example(module, without_omitted(args), state if draw(st.integers(0, 5)) != 3 else [])


def _merged(settings):
    """Expand the keys that begin with ``+``, whose values are several parameters."""
    groups = [value if key[0] == "+" else {key: value} for key, value in settings.items()]
    return {key: value for group in groups for key, value in group.items()}


TEXTS = one_of("shop", "", "a b", "é=,", "true", "1")
LABELS = st.dictionaries(one_of("app", "tier", "a.b/c"), TEXTS | st.just(1), max_size=2) | one_of(
    "app=shop tier=db", "app=shop,tier='a b'", '{"app": "shop"}'
)
AMBIGUOUS = st.fixed_dictionaries({"app": one_of(True, 1.2, None, ["shop"])})

TMPFS = {"type": "tmpfs", "device": "tmpfs"}
FILL = "echo rows > /var/lib/docker/volumes/df-data/_data/table"
VOLUMES = tasks(
    "docker_volume",
    {"name": "df-data"},
    {
        "labels": LABELS,
        "driver": one_of("local", ""),
        "driver_options": one_of(
            {}, TMPFS, {**TMPFS, "o": "size=1m"}, "type=tmpfs device=tmpfs o='size=2m,uid=1'"
        ),
    },
    {
        "recreate": one_of("options-changed", "always", "never"),
        "state": one_of("present", "absent"),
    },
    st.fixed_dictionaries({"labels": AMBIGUOUS, "recreate": one_of("options-changed", "never")})
    | one_of(
        {"driver_options": {"colour": "red"}, "recreate": "options-changed"},
        {"driver_options": {**TMPFS, "o": True}, "recreate": "always"},
        {"name": "df-a/b"},
    ),
    one_of(FILL, FILL, f"{FILL}; docker create --name df-user -v df-data:/data {IMAGE}"),
)


def volume_values(result):
    volume = result.get("volume") or {}
    return {key: volume.get(key) or None for key in ("Name", "Driver", "Labels", "Options")}


@generated(6)
@given(VOLUMES)
@example(
    Example(
        "docker_volume",
        {"name": "df-data", "state": "absent", "driver_options": {"o": True}},
        ["docker volume create df-data"],
    )
)
def test_docker_volume(machine, world, task):
    compare(machine, world, task, volume_values, DIFFERENCES)


MTU, ICC = "com.docker.network.driver.mtu", "com.docker.network.bridge.enable_icc"
SUBNET = {"subnet": "10.94.0.0/24"}
FOREIGN_GATEWAY = {"ipam_config": [{**SUBNET, "gateway": "10.96.0.1"}]}
NETWORKS = tasks(
    "docker_network",
    {"name": "df-net"},
    {
        "labels": LABELS,
        "driver_options": some({MTU: one_of(1400, "1400", "1300"), ICC: one_of(False, "true")}, 2),
        "ipam_config": one_of(
            [SUBNET],
            [{"subnet": "10.95.0.0/16", "iprange": "10.95.1.0/24"}],
            [{**SUBNET, "gateway": "10.94.0.9"}],
            [{**SUBNET, "aux_addresses": {"router": "10.94.0.3"}}],
            [],
        ),
        "ipam_driver": st.just("default"),
        "internal": st.booleans(),
        "attachable": st.booleans(),
        "enable_ipv6": st.just(False),
        "scope": st.just("local"),
    },
    {
        "state": one_of("present", "absent"),
        "force": st.booleans(),
        "appends": st.booleans(),
        "connected": one_of(["df-user"], []),
    },
    st.fixed_dictionaries({"labels": AMBIGUOUS})
    | one_of(
        {"ipam_config": [{"subnet": "10.94.0.0/33"}]},
        {"ipam_config": [{"subnet": "10.94.0.0"}]},
        FOREIGN_GATEWAY,
        {"driver_options": {MTU: "large"}},
        {"connected": ["df-none"]},
        {"driver": "host"},
    ),
    one_of("true", RUN.format("--network df-net"), "true", RUN.format("")),
)


@generated(3)
@given(NETWORKS)
@example(Example("docker_network", {"name": "df-net", "state": "absent", **FOREIGN_GATEWAY}))
def test_docker_network(machine, world, task):
    compare(machine, world, task, known=DIFFERENCES)


CONTAINER_NETWORKS = ("df-front", "df-back")
SETTINGS = {
    "image": one_of(IMAGE, OTHER_IMAGE),
    "command": one_of("sleep 900", ["sleep", 900], "sh -c 'sleep  901'", "", []),
    # A container that exits by itself would race with the snapshots.
    "entrypoint": one_of(["idle"], "idle", ["idle", "A=a b"], []),
    "env": st.dictionaries(one_of("A", "B", "LANG"), TEXTS, max_size=2) | st.just("A=1 B=2"),
    "labels": LABELS,
    "published_ports": lists(
        *("18080:80", 81, "127.0.0.1:18081:80", "18053:53/udp", "127.0.0.1::82"),
        *("18090-18091:90-91", "18092-18095:92", "0.0.0.0:18083:83", "84-85"),
    ),
    "exposed_ports": lists(80, "53/udp", "90-91", "81/tcp"),
    "volumes": lists("df-data:/a", "/etc/hostname:/b:ro", "/c", "df-logs:/d:rw", "/srv:/e:ro"),
    "mounts": st.lists(
        one_of(
            {"target": "/m", "source": "df-data"},
            {"target": "/m", "source": "df-data", "read_only": True},
            {"target": "/m", "source": "df-data", "read_only": False, "no_copy": True},
            {"target": "/n", "source": "/srv", "type": "bind", "propagation": "rprivate"},
            {"target": "/o", "type": "tmpfs", "tmpfs_size": "1M", "tmpfs_mode": "1770"},
            {"target": "/p", "source": "df-new", "labels": {"app": "shop"}},
        ),
        max_size=2,
        unique_by=lambda mount: mount["target"],
    ),
    "tmpfs": lists("/t", "/u:size=1m,noexec"),
    "networks": st.lists(
        one_of(
            {"name": "df-front"},
            {"name": "df-front", "aliases": ["web"]},
            {"name": "df-back"},
            {"name": "df-back", "ipv4_address": "10.97.1.7"},
        ),
        max_size=2,
        unique_by=lambda network: network["name"],
    ),
    "healthcheck": one_of(
        {"test": "true"},
        {"test": ["CMD", "true"], "interval": "1m30s", "retries": 2},
        {"test": "true", "timeout": "500ms", "start_period": "1h"},
        {"test": ["NONE"]},
        {"interval": "50s"},
    ),
    "memory": one_of("32M", "64m", 33554432, "0"),
    "cpus": one_of(0.5, "1"),
    "cpu_shares": one_of(512, "256"),
    "pids_limit": one_of(100, 200),
    "shm_size": one_of("1M", "64M"),
    "ulimits": lists("nofile:512:1024", "nproc:900"),
    "+restart": one_of(
        {"restart_policy": "no"},
        {"restart_policy": "always"},
        {"restart_policy": "on-failure", "restart_retries": 3},
    ),
    "+log": one_of(
        {"log_driver": "none"},
        {"log_driver": "json-file", "log_options": {"max-size": "1m", "max-file": "2"}},
    ),
    "capabilities": lists("NET_ADMIN", "CHOWN"),
    "groups": lists("10", 20),
    "dns_servers": lists("127.0.0.1", "127.0.0.2"),
    "etc_hosts": st.dictionaries(one_of("db", "web"), one_of("127.0.0.2", "127.0.0.3")),
    "sysctls": one_of({}, {"net.ipv4.ip_forward": 1}, {"net.ipv4.ip_forward": "0"}),
    "user": one_of("1", 1, "1:2", ""),
    "working_dir": one_of("/bin", ""),
    "hostname": one_of("inside", ""),
    "stop_signal": one_of("SIGINT", 9),
    "read_only": st.booleans(),
    "tty": st.booleans(),
}
COLLECTIONS = one_of("env", "labels", "ports", "volumes", "mounts", "networks", "groups")
CONTAINERS = tasks(
    "docker_container",
    CONTAINER,
    SETTINGS,
    {
        "comparisons": one_of({"*": "strict"}, {"*": "ignore"}, {"image": "ignore"})
        | st.dictionaries(
            COLLECTIONS, one_of("strict", "ignore", "allow_more_present"), max_size=3
        ),
        "recreate": st.booleans(),
        "state": one_of("stopped", "absent", "started"),
        "keep_volumes": st.booleans(),
    },
    st.fixed_dictionaries({"labels": AMBIGUOUS})
    | st.fixed_dictionaries({"env": AMBIGUOUS | st.just({"A": 1})})
    | one_of(
        {"image": None},
        {"image": OMIT},
        {"image": "df-none:1", "pull": "never"},
        {"published_ports": ["70000:80"]},
        {"published_ports": ["80:http"]},
        {"mounts": [{"target": "/m", "type": "bind", "source": "/df-none"}]},
        {"volumes": ["df-data:relative"]},
        {"networks": [{"name": "df-none"}]},
        {"command": "echo 'a"},
        {"shm_size": "much"},
        {"comparisons": {"memory": "allow_more_present"}},
    ),
    one_of(*["true"] * 5, "docker start df-app"),
)


@pytest.fixture
def world_with_networks(machine, world):
    world.reset(
        f"docker network create --subnet 10.97.{number}.0/24 {name}"
        for number, name in enumerate(CONTAINER_NETWORKS)
    )
    return EngineWorld(machine, kept=CONTAINER_NETWORKS)


@generated(10)
@given(CONTAINERS)
@example(existing_container({}, {"volumes": ["/c"], "ports": ["18092-18095:92"]}))
@example(existing_container({}, {"volumes": ["/c"]}))
@example(existing_container({"mounts": [{**MOUNT, "read_only": True}]}, {"mounts": [MOUNT]}))
@example(existing_container({"groups": [1, 2]}, {"groups": [2, 1], "comparisons": {"*": "strict"}}))
@example(existing_container({}, {"restart_policy": "no"}))
@example(existing_container({}, {"networks": [], "comparisons": {"*": "strict"}, "recreate": True}))
@example(existing_container({}, {"state": "absent", "env_file": "/df-none", "shm_size": "much"}))
def test_docker_container(machine, world_with_networks, task):
    compare(EngineTools(machine), world_with_networks, task, known=DIFFERENCES)


# Every prune selects the label df, because other tests share the node.
PRUNABLE = [
    ("provision", module, {"name": f"df-{name}", "labels": labels, **args})
    for name, labels in (("plain", "df=1"), ("kept", "df=1,keep=yes"), ("other", "app=shop"))
    for module, args in (
        ("docker_container", {"image": IMAGE, "state": "present"}),
        ("docker_volume", {}),
    )
]
FILTERS = one_of(
    {"label": "df"},
    {"label": "df=1", "label!": "keep"},
    {"label": ["df", "keep=yes"]},
    {"label": "df", "label!": ["keep", "app"]},
    {"label": "df=2"},
    "label=df label!=keep",
    {"label": "df", "until": "24h"},
    {"label": "df", "until": "2100-01-01T00:00:00"},
    {"label": "df", "until": "1 day"},
    {"label": "df", "label!": None},
    {"label": "df", "lable": "keep"},
)


@st.composite
def prunes(draw):
    args = {}
    for kind in draw(st.lists(one_of("containers", "volumes", "networks"), min_size=1, max_size=2)):
        args.update(
            {kind: draw(one_of(True, "yes", True, False)), f"{kind}_filters": draw(FILTERS)}
        )
    network = ["docker network create --label df=1 df-net"] if "networks" in args else []
    return Example("docker_prune", args, PRUNABLE + network)


def pruned_values(result):
    names = {kind: sorted(result[kind]) for kind in ("volumes", "networks") if kind in result}
    return dict(names, containers=len(result.get("containers", ())))


@generated(3)
@given(prunes())
def test_docker_prune(machine, world, task):
    compare(EngineTools(machine), world, task, pruned_values, DIFFERENCES)


NAMES = ("df-a", "df-a:2", "df-b/c", "df-base:2")
TAGGED = st.dictionaries(one_of(*NAMES), one_of(IMAGE, OTHER_IMAGE), min_size=1).map(
    lambda tags: [
        ("provision", "docker_image_tag", {"name": image, "repository": name})
        for name, image in tags.items()
    ]
)
TAG = {"tag": one_of("latest", "2", 2)}
IMAGE_TASKS = st.one_of(
    st.builds(
        Example,
        st.just("docker_image_tag"),
        st.fixed_dictionaries(
            {
                "name": one_of(IMAGE, OTHER_IMAGE, "df-a"),
                "repository": lists(*NAMES, *NAMES, "df-UPPER"),
            },
            optional={**TAG, "existing_images": one_of("keep", "overwrite")},
        ),
        TAGGED,
    ),
    st.builds(
        Example,
        st.just("docker_image_remove"),
        st.fixed_dictionaries(
            {"name": one_of(*NAMES)},
            optional={**TAG, "force": st.booleans(), "prune": st.booleans()},
        ),
        TAGGED,
    ),
)


def image_values(result):
    values = {key: result.get(key) for key in ("untagged", "deleted")}
    # In check mode, the reference repeats a name that the task has in two spellings.
    return {**values, "tagged_images": list(dict.fromkeys(result.get("tagged_images") or ()))}


@generated(5)
@given(IMAGE_TASKS)
def test_docker_image_tag_and_remove(machine, world, task):
    compare(machine, world, task, image_values, DIFFERENCES)


@pytest.mark.parametrize("difference", DIFFERENCES, ids=lambda difference: difference.text[:40])
def test_each_listed_difference_exists(machine, world, difference):
    assert compare(EngineTools(machine), world, difference.example, known=DIFFERENCES) is difference
