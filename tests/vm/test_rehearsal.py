"""Rehearse a repository on two libvirt VMs, and compare that with a run on stand-in servers."""

import json

import pytest

from tests.integration.cluster.conftest import CommandLine
from tests.integration.cluster.rehearsal.repositories import PIECES, Login, Repository, Verdict
from tests.integration.cluster.rehearsal.stand_ins import (
    LIST_FILES,
    Outcome,
    recaps,
    stand_ins,
    verdict_of,
)

pytestmark = [pytest.mark.vm, pytest.mark.timeout(7200)]

REPOSITORY = Repository(
    hosts=["web1.example.test", "db1"],
    login=Login("deploy", "open sesame", 2222),
    plays=list(PIECES),
    has_alias=True,
    has_private_network=True,
    variables_folder="production",
)

# After the hardening, only the inventory's login is left.
COLLECT = [
    {
        "hosts": "servers",
        "gather_facts": False,
        "tasks": [
            {
                "command": {"argv": ["python3", "-"], "stdin": "{{ lookup('file', 'list.py') }}"},
                "become": True,
                "register": "listing",
            },
            {
                "copy": {
                    "content": "{{ listing.stdout }}",
                    "dest": "{{ playbook_dir }}/{{ inventory_hostname }}.json",
                },
                "delegate_to": "localhost",
            },
        ],
    }
]


def rehearse(folder, up_options: str) -> Outcome:
    cluster = CommandLine(folder, "vmrehearsal")
    (folder / "collect.yml").write_text(json.dumps(COLLECT))
    (folder / "list.py").write_text(LIST_FILES)
    try:
        result = cluster.run(
            *("rehearse", "site.yml", "-i", "production", "--on", cluster.cluster),
            *("--up", up_options),
            expect=None,
            timeout=6000,
        )
        print("--- in the rehearsal", result.stdout, result.stderr, sep="\n", flush=True)
        cluster.run("play", "collect.yml")
        files = {h: json.loads((folder / f"{h}.json").read_text()) for h in REPOSITORY.hosts}
        return Outcome(verdict_of(result), recaps(result.stdout), files)
    finally:
        if cluster.state.exists():
            cluster.run("down", "--yes")


def test_a_rehearsal_on_vms_predicts_the_servers_and_sends_them_nothing(box, tmp_path):
    with stand_ins(REPOSITORY, tmp_path) as servers:
        (servers.folder / "machine.box").symlink_to(box)  # --up cannot have a path with spaces.
        rehearsed = rehearse(
            servers.folder,
            "--driver vagrant --driver-option provider=libvirt --driver-option boot-timeout=1800 "
            "--cpus 1 --memory 1024 --image machine.box",
        )
        servers.assert_untouched()
        played = servers.play()
    assert played.verdict is Verdict.PASSED
    assert rehearsed.verdict is played.verdict
    assert rehearsed.recaps == played.recaps
    assert rehearsed.files == played.files
