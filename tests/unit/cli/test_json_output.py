"""Every command that lists something has --json, and then prints only JSON."""

import json
import re
import shlex
from dataclasses import replace
from pathlib import Path

import pytest

from provision.cli.app import run
from provision.cluster.commands.machine import view
from provision.cluster.credentials.grants import Grants
from provision.errors import MachineError
from provision.machines import baked_image, host
from provision.machines.docker import engine, guests
from provision.machines.store import ClusterStore
from tests import dry_runs
from tests.simulator.fixtures import lab, tools, unformed  # noqa: F401 - fixtures

# ruff: noqa: F811 - the tests' arguments name these fixtures

OTHER_LISTINGS = {"status", "plan", "doctor", "inventory", "swarm tokens", "monitoring status"}
"""The commands that list something, although neither their name nor their help says so."""

REPORTS = {"verify", "drill", "play"}
"""The commands whose --json takes the file for a report."""


def _lists_something(name: str) -> bool:
    text = dry_runs.COMMANDS[name].help
    says_so = re.search(r"(?m)^\s*Lists? |\. Lists? |, (or )?list |^ +provision .* list all", text)
    return bool(says_so) or f" {name}".endswith((" ls", " ps")) or name in OTHER_LISTINGS


def _json_option(name: str):
    return next((p for p in dry_runs.COMMANDS[name].params if "--json" in p.opts), None)


@pytest.fixture
def document(capsys):
    """Return a function that runs a command line, and parses all of its standard output."""

    def document(line, code=0):
        capsys.readouterr()
        assert run(shlex.split(line)) == code
        return json.loads(capsys.readouterr().out)

    return document


@pytest.mark.parametrize("name", list(filter(_lists_something, dry_runs.COMMANDS)))
def test_a_command_that_lists_something_has_json(name):
    option = _json_option(name)
    assert option is not None, "add json_option of provision/cli/json_output.py"
    assert option.is_flag
    assert not option.hidden


@pytest.mark.parametrize("name", sorted(REPORTS))
def test_the_json_of_a_report_still_takes_a_file(name):
    assert not _json_option(name).is_flag


def test_without_clusters_the_list_is_empty(unformed, document):
    assert document("ls --json") == []


def test_ls_lists_nodes_and_platforms(lab, document):
    guests.record(ClusterStore(lab.folder / "state", "role"), {"alpine": "alpine:3"})
    first, *others, platform = document("ls --json")
    assert first == {
        "cluster": "lab",
        "is_current": True,
        "node": "lab-node-1",
        "address": first["address"],
        "state": "running",
        "driver": "fake",
        "roles": "manager",
    }
    assert [row["node"] for row in others] == ["lab-node-2", "lab-node-3"]
    assert platform.keys() == first.keys()
    assert (platform["node"], platform["is_current"]) == ("alpine", False)
    assert lab.run("ls").splitlines()[1].split() == [
        *("lab", "*", "lab-node-1", first["address"], "running", "fake", "manager")
    ]


def test_machine_ls_has_versions_and_errors(lab, document, monkeypatch):
    def version(cluster, name, path, timeout):
        if name == "lab-node-2":
            raise MachineError("no answer")
        return {"Version": "28.1.0"}

    monkeypatch.setattr(view, "get_over_tls", version)
    first, second, _ = document("machine ls --json")
    assert first == {
        "name": "lab-node-1",
        "is_active": False,
        "driver": "fake",
        "state": "Running",
        "url": first["url"],
        "cluster": "lab",
        "docker": "28.1.0",
        "error": "",
    }
    assert (second["docker"], second["error"]) == ("", "no answer")
    assert document("machine ls --json --filter name=other") == []


@pytest.mark.parametrize("option", ["--quiet", "--format {{.Name}}"])
def test_machine_ls_refuses_two_formats(lab, option):
    lab.refuse(f"machine ls --json {option}", "--json cannot be combined")


def test_grants_have_fingerprints_and_no_keys(lab, document):
    assert document("cluster grants --json") == []
    Grants(lab.store).add("ci")
    [grant] = document("cluster grants --json")
    assert grant.pop("days_left") > 1
    [fingerprint] = grant.pop("fingerprints")
    assert fingerprint.startswith("ED25519 SHA256:")
    assert grant == {"name": "ci", "is_revocation_incomplete": False}


def test_image_ls_has_sizes_in_bytes(document, monkeypatch):
    image = baked_image.NodeImage("node:1", "sha256:1", 5 << 20, "2026-01-02T03:04:05Z")
    monkeypatch.setattr(engine, "Engine", lambda: None)
    monkeypatch.setattr(baked_image, "node_images", lambda _: [replace(image, machines=("a",))])
    assert document("image ls --json") == [
        {
            "name": "node:1",
            "id": "sha256:1",
            "size": 5 << 20,
            "created": "2026-01-02T03:04:05Z",
            "base": "",
            "machines": ["a"],
        }
    ]


def test_doctor_keeps_its_exit_code(unformed, document, monkeypatch):
    checks = [
        host.Diagnosis("a", "ok", "works", "unused"),
        host.Diagnosis("b", "fail", "no", "add"),
    ]
    monkeypatch.setattr(host, "examine", lambda: checks)
    assert document("doctor --json", code=1) == [
        {"name": "a", "status": "ok", "finding": "works", "fix": ""},
        {"name": "b", "status": "fail", "finding": "no", "fix": "add"},
    ]


@pytest.mark.parametrize("line", ["drill --list --json -", "drill --json -"])
def test_drill_lists_the_drills(unformed, document, line):
    drills = document(line)
    assert {"node-loss", "restore"} <= {drill["name"] for drill in drills}
    assert drills[0].keys() == {"name", "summary"}


def test_the_list_of_drills_replaces_no_report(unformed):
    Path("report.json").write_text("{}")
    assert "node-loss" in unformed.run("drill --list --json report.json")
    assert Path("report.json").read_text() == "{}"


def test_inventory_accepts_json_for_list(unformed, document):
    assert document("inventory -i a, --json") == document("inventory -i a, --list")


def test_explain_lists_definitions_without_encrypted_values(unformed, document):
    Path("hosts.yml").write_text(
        "all:\n  vars: {port: [1]}\n  hosts:\n    a:\n      port: !vault |\n"
        "        $ANSIBLE_VAULT;1.1;AES256\n        3132\n"
    )
    group, own, option = document("explain a port -i hosts.yml -e port=3 --json")
    assert "hosts.yml:2" in group["location"]
    assert (group["value"], group["is_encrypted"]) == ([1], False)
    assert (own["value"], own["is_encrypted"]) == (None, True)
    assert (option["source"], option["value"]) == ("the command line (-e)", "3")


def test_doc_lists_modules_and_their_parameters(unformed, document):
    assert "ansible.builtin.copy" in [module["name"] for module in document("doc --json")]
    module = document("doc copy --json")
    assert module.keys() == {
        *("name", "summary", "parameters", "unsupported", "returns", "has_check_mode", "has_diff")
    }
    [dest] = [param for param in module["parameters"] if param["name"] == "dest"]
    assert dest["is_required"]


def test_doc_lists_the_contents_of_a_collection(unformed, document):
    collection = document("doc provision.cluster --json")
    assert collection.keys() == {"name", "folder", "roles", "playbooks"}
    assert "provision.cluster.swarm" in collection["roles"]

    role = document("doc provision.cluster.swarm --json")
    assert role.keys() == {"name", "role", "entry_points", "playbook"}
    assert role["entry_points"][0]["parameters"]


def test_doc_says_why_a_module_cannot_run(unformed, document):
    module = document("doc shop.tools.greet --json")
    assert module.keys() == {"name", "summary", "file", "refusal", "hint"}
    assert module["refusal"]
    assert module["file"] is None


def test_doc_prints_nothing_for_an_unknown_role(unformed, capsys):
    assert run(["doc", "provision.cluster.missing", "--json"]) == 2
    assert not capsys.readouterr().out
