"""Each mount and image is saved, disposable, or named with the reason."""

import re

import pytest

from tests.simulator.lab import DB

pytestmark = pytest.mark.usefixtures("repository")


def table(lab):
    """Return the last column of `--check`, by name and the number of the node."""
    with lab.unchanged():
        rows = [re.split(r"\s{2,}", row) for row in lab.run("cluster backup --check").splitlines()]
    return {(row[1], row[2][-1]): row[4] for row in rows[1:] if len(row) == 5}


def service(*volumes, **labels):
    return DB | {"volumes": volumes, "labels": {f"provision.{k}": v for k, v in labels.items()}}


def test_every_mount_has_a_result(unformed, monkeypatch):
    lab = unformed
    lab.form(nodes=1)
    monkeypatch.setattr("provision.data.inventory.mounts.READ_ONLY_LIMIT", 5)
    for source in ("/srv/certs", "/etc/ssh", "/var/log/app", "/var/log/web", "nas", "stray"):
        lab[1].put(source, "file")
    for source in ("/srv/films", "/srv/photos", "/srv/provision-stacks/old/data"):
        lab[1].put(source, "a large file")
    lab[1].volume_options["nas"] = {"type": "nfs", "device": ":/export"}
    lab[1].start("tool", "plain")
    lab[1].start("wanted", "labeled").labels["provision.backup"] = "/data"
    lab.deploy("former", web=service("left:/data") | {"deploy": {"mode": "global"}})
    lab.run("deploy rm former --yes")
    lab.deploy(
        cache=service("cache:/data", "/srv/certs:/certs:ro", data="disposable"),
        exporter=service("/:/host:ro", "/etc/ssh:/ssh:ro", "/var/log/web:/logs"),
        media=service(
            "/srv/films:/films:ro",
            "/srv/photos:/photos:ro",
            "/var/log/app:/logs",
            backup="/photos, /logs/",
        ),
        web=service("nas:/nas", "uploads:/data", "/scratch") | {"deploy": {"mode": "global"}},
    )
    results = {}
    for (name, _), text in table(lab).items():
        results.setdefault(text.partition(":")[0], []).append(re.sub("[0-9a-f]{12}", "ID", name))
    assert {result: " ".join(sorted(names)) for result, names in results.items()} == {
        "saved": "/srv/certs /srv/photos /srv/provision-stacks/old/data /var/log/app labeled left "
        "plain stray uploads",
        "disposable": "cache",
        "skipped": "/ /etc/ssh /var/log/web",
        "not saved": "/srv/films ID db:1 nas",
    }
    warnings, _, error = lab.run("cluster backup", 1).partition("lacks:")
    assert warnings.count("warning: not saved") == 2
    assert error.count(" of shop_web ") == 2


@pytest.mark.parametrize("target", ["/host", "/misspelled"])
def test_a_label_that_cannot_be_obeyed_fails_the_backup(lab, target):
    lab.deploy(db=service("/:/host:ro", backup=target))
    assert "of shop_db" in lab.run("cluster backup", 1).partition("lacks:")[2]


def test_a_silent_node_fails_the_backup_because_it_may_have_any_data(lab):
    lab.deploy(web=DB | {"deploy": {"replicas": 2}})
    lab[3].power(on=False)
    assert "data of shop_web on lab-node-3" in lab.run("cluster backup", 1)
    lab[3].entry["Availability"] = "drain"
    assert "node lab-node-3: it does not answer" in lab.run("cluster backup", 1)


def test_images_are_saved_unless_a_public_registry_has_them(lab):
    lab.registry["public:1"], lab.registry["withdrawn:1"] = ["one"], ["two"]
    services = {name: {"image": f"{name}:1"} for name in ("public", "withdrawn", "built")}
    for build in ("first", "second"):
        lab.push("built:1", build)
        lab.deploy(**services)
    del lab.registry["withdrawn:1"]
    assert sorted((n.partition(":")[0], node, text) for (n, node), text in table(lab).items()) == [
        ("built", "1", "saved"),
        ("built", "1", "saved: for deployments"),
        ("built", "1", "saved: for rollbacks"),
        ("public", "-", "skipped: a public registry has it"),
        ("withdrawn", "1", "saved"),
    ]


def test_data_that_cannot_be_read_is_not_taken_for_a_network_file_system(lab):
    lab[2].path("/srv/files").mkdir(parents=True)
    db = service("/srv/files:/files", "data:/data")
    lab.deploy(db=db)
    lab[2].path("/srv/files").rename(lab[2].path("/srv/elsewhere"))
    lab[2].path("/srv/files").symlink_to("files")
    assert "unreadable" in lab.run("cluster backup", 1).partition("lacks:")[2]
    lab.refuse("cluster home shop_db --move", "cannot be moved")
    lab.run(lab.compose(db=db))
    assert "/srv/files data" in lab.run("cluster home")


def test_logs_that_the_host_keeps_writing_do_not_fail_the_backup(unformed):
    lab = unformed
    lab.form(nodes=1)
    lab[1].put("/srv/logs", "log")
    lab.deploy(shipper=service("/srv/logs:/logs:ro"))
    with lab.at("ran tar", lambda: lab[1].put("/srv/logs", "log")):
        assert "warning: not saved: /srv/logs" in lab.run("cluster backup")
