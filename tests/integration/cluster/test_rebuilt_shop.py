"""A shop on three nodes is rebuilt on containers and on servers, with each image store."""

import json
from functools import partial

import pytest

from tests import database
from tests.integration.cluster.data.shop import VOLUMES, Shop
from tests.integration.cluster.existing.servers import SMALL, command_line, existing_servers
from tests.integration.conftest import image_with_docker
from tests.private_registry import PrivateRegistry
from tests.software import NO_REGISTRY

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(2400)]

PUSHED = f"{NO_REGISTRY}web:1"
RELEASES = {"classic": "bookworm", "containerd": "trixie"}


def compose(private, **environment):
    def service(image, *volumes, **deploy):
        idle = {"command": "sh -c 'sleep 1d'", "stop_grace_period": "1s"}
        return idle | {"image": image, "volumes": volumes, "deploy": deploy}

    document = database.compose(labels={"provision.dump": "cat /data/PG_VERSION | gzip"})
    document["volumes"] |= {"uploads": {}, "sessions": {}, "logs": {}}
    document["services"] |= {
        "app": service(private, "uploads:/uploads") | {"environment": environment},
        "resizer": service(private, "uploads:/uploads", "./state:/state"),
        "web": service(PUSHED, "sessions:/own", replicas=2),
        "proxy": service(
            private, "uploads:/uploads:ro", "/srv/certs:/certs:ro", "logs:/own", mode="global"
        ),
    }
    return document


def inside(shop, service, script):
    """Run a script in all tasks of a service, and return the output by the node's position."""
    tasks = f"$(docker ps -q -f name=shop_{service})"
    command = f"for id in {tasks}; do docker exec -e NODE=$(hostname) $id sh -c '{script}'; done"
    outputs = (shop.run("ssh", node, command).stdout.strip() for node in shop.nodes)
    return {number: output for number, output in enumerate(outputs, 1) if output}


def files(shop):
    script = "cat /version /uploads/* /state/* /own/* /certs/* 2>/dev/null || true"
    return {name: inside(shop, name, script) for name in ("app", "resizer", "web", "proxy")}


def push(shop, version):
    (shop.folder / "version").write_text(version)
    contents = "--deb busybox-static --link /bin/sh:/bin/busybox --add version:/version"
    shop(f"image pack {PUSHED} -o web.tar {contents}")
    shop("image push web.tar")


@pytest.mark.parametrize("store", RELEASES)
def test_a_rebuilt_shop_deploys_rolls_back_and_backs_up(store, tmp_path_factory, monkeypatch):
    folder = tmp_path_factory.mktemp("shop")
    shop = Shop(folder, command_line(folder).cluster)
    monkeypatch.setenv("RESTIC_REPOSITORY", str(folder / "backups"))
    monkeypatch.setenv("RESTIC_CACHE_DIR", str(folder / "cache"))
    monkeypatch.setenv("RESTIC_PASSWORD", "only for this scenario")
    options = {"features": {"containerd-snapshotter": store == "containerd"}}
    settings = ("-e", json.dumps({"docker_daemon_options": options}))
    addresses = partial(database.addresses, shop.state.parents[1], shop.cluster)

    def rebuild_and_use(*servers):
        output = shop(f"cluster restore --yes --backup {backup}", *settings, *servers, timeout=1200)
        print(output)
        # The containerd store finds a loaded image by its digest.
        assert ("runs the saved one" in output) == (not servers and store == "classic")
        assert ("containerd.snapshotter" in shop("docker info")) == (store == "containerd")
        assert files(shop) == saved
        customer = database.Customer(addresses)
        customer.acknowledged = set(rows)
        with customer:
            customer.check()
            assert "nothing to change" in shop.deploy("shop", compose(private))
            shop.deploy("shop", compose(private, EDITED="yes"))
            # Swarm may start the replicas of web on other nodes than those with their files.
            shop("deploy rollback shop --to 1 --delete-volumes")
            assert {*"".join(inside(shop, "web", "cat /version").values())} == {"1"}
            assert "warning" not in shop("cluster backup --keep-last 1")
            customer.check()
        assert files(shop)["app"] == saved["app"]
        shop.wait_until_healthy()

    with PrivateRegistry(shop, tmp_path_factory.mktemp("registry"), monkeypatch) as registry:
        registry.callback(shop, "down --yes", expect=None)
        shop(f"up --nodes 3 --managers 1 --release {RELEASES[store]}", *SMALL, *settings)
        shop("bootstrap")
        shop.on(1, database.BUILD_IMAGE, timeout=600)
        shop("image push", database.IMAGE)
        shop("run all -m shell -a", "mkdir /srv/certs; hostname > /srv/certs/key")
        registry.start()
        private = registry.publish("app:1", "private")
        for version in "12":
            push(shop, version)
            shop.deploy("shop", compose(private), "--with-registry-auth")
        inside(shop, "resizer", "echo photo | tee /uploads/photo /state/done")
        for service in ("web", "proxy"):
            inside(shop, service, "echo $NODE >/own/file")
        saved = files(shop)
        assert [len(tasks) for tasks in saved.values()] == [1, 1, 2, 3]
        with database.Customer(addresses) as customer:
            customer.check()
            rows = set(customer.acknowledged)
            print(shop("cluster backup --check"))
            backup = shop("cluster backup").partition("saved backup ")[2][:8]

        spoil = f"for file in {VOLUMES}/shop_[usl]*/_data/*; do echo spoiled >$file; done"
        shop("run all -m shell -a", spoil)
        assert files(shop) != saved
        for service in ("web", "proxy", "app"):
            print(shop(f"cluster restore --yes --service shop_{service}"))
        assert files(shop) == saved

        shop("down --yes")
        rebuild_and_use()  # These nodes do not reach the registry.
        shop("down --yes")
        image = image_with_docker(RELEASES[store])
        with existing_servers(tmp_path_factory.mktemp("servers"), 3, image) as servers:
            for server in servers:
                server.write("/etc/docker/daemon.json", json.dumps(options))
                server.run("systemctl restart docker")
            registry.connect(servers[0].node.ssh_config, [server.name for server in servers])
            rebuild_and_use(
                *(server.inventory(folder / f"{server.name}.ini") for server in servers)
            )
            shop("down --forget --yes")
