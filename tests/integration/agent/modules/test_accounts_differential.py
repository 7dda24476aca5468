"""Compare user, group, authorized_key and cron with the reference on a real node."""

from collections.abc import Callable, Iterator
from typing import Any

import hypothesis
import pytest
from hypothesis import given

from tests.differential.accounts import (
    CRON_FILE,
    CRONTAB,
    HASH,
    HOME,
    KEY_A,
    KEY_B,
    KEYS_FILE,
    OTHER_HASH,
    USER,
    accounts,
    crontab,
    file,
    link,
    with_jobs,
    with_keys,
)
from tests.differential.comparison import Difference, Example, compare, generated
from tests.differential.differences import accounts as user_and_group
from tests.differential.differences import authorized_key, cron
from tests.differential.machine import Machine, Result
from tests.integration.agent.modules import accounts_examples
from tests.integration.agent.modules.accounts_world import (
    WithoutPredictions,
    accounts_of,
    without_generated_keys,
)

pytestmark = [pytest.mark.node, pytest.mark.differential]

DIFFERENCES = (*user_and_group.DIFFERENCES, *authorized_key.DIFFERENCES, *cron.DIFFERENCES)
RETURNED = {
    "user": ("uid", "group", "home", "shell", "comment", "ssh_key_file", "ssh_public_key"),
    "group": ("name", "state", "gid"),
    "authorized_key": ("keyfile",),
    "cron": ("jobs", "cron_file"),
}
Agree = Callable[[Example], Difference | None]


def returned(module: str) -> Callable[[Result], dict[str, str]]:
    return lambda result: {
        key: without_generated_keys(str(result.get(key) or "")) for key in RETURNED[module]
    }


@pytest.fixture(scope="module")
def agree(node: Any, machine: Machine, call: Any) -> Iterator[Agree]:
    """Provide the comparison, on a node that has crontab but runs no jobs."""
    installed = call("apt", name="cron", install_recommends=False, policy_rc_d=101)
    assert not installed.get("failed"), installed
    tools = WithoutPredictions(machine)
    with accounts_of(node) as world:
        yield lambda example: compare(tools, world, example, returned(example.module), DIFFERENCES)
    if installed["changed"]:
        machine.shell("dpkg --purge cron cron-daemon-common")


def user(state: Any, /, **args: Any) -> Example:
    return Example("user", {"name": USER, **args}, state)


def key(state: Any, /, **args: Any) -> Example:
    return Example("authorized_key", {"user": USER, "key": f"{KEY_A} ann", **args}, state)


def job(state: Any, /, **args: Any) -> Example:
    args = {"name": "x", "job": "true", "user": USER, "cron_file": CRON_FILE, **args}
    return Example("cron", {name: value for name, value in args.items() if value}, state)


NEW_KEY = {"generate_ssh_key": True, "ssh_key_type": "ed25519"}
KEY_FILE = f"{HOME}/.ssh/id_ed25519"
TWO_VALUES = 'MAILTO="a"\n* * * * * root true\nMAILTO="b"\n'
PINNED = {
    "force replaces a key": user(
        with_keys("") | {KEY_FILE: file("old", "600")}, force=True, **NEW_KEY
    ),
    "a public key alone stays": user(with_keys("") | {f"{KEY_FILE}.pub": file(KEY_A)}, **NEW_KEY),
    "an item names two groups": user(accounts(), groups=["pda,pdb"], append=True),
    "the main group is appended": user(accounts(), groups=USER, append=True),
    "a home that remains fails": user(accounts(home_owner=0), state="absent", remove=True),
    "no age limit converges": user(accounts(), password_expire_max=-1),
    "a new password is locked": user(
        accounts(password=HASH), password=OTHER_HASH, password_lock=True
    ),
    "a known key leaves the directory": key(with_keys(f"{KEY_A} ann\r\n", "664", 0, "775")),
    "a new key makes the file private": key(with_keys("", "666", 0)),
    "follow leaves the target's directory": key(
        with_keys("") | {KEYS_FILE: link("/srv/pd/keys"), "/srv/pd/keys": file()}, follow=True
    ),
    "a missing directory is created": key(accounts(), path="/srv/pd/a/keys", manage_dir=False),
    "keys come from a file": key(
        accounts() | {"/srv/pd/a": file(f"{KEY_B} b")}, key="file:///srv/pd/a"
    ),
    "an equal job gets the name": job(with_jobs(f"* * * * * {USER} true\n")),
    "a second job of that name stays": job(
        with_jobs(f"#Ansible: x\n* * * * * {USER} true\n#Ansible: x\n@daily root false\n")
    ),
    "a second value stays": job(with_jobs(TWO_VALUES), env=True, name="MAILTO", job="a"),
    "a name with a hyphen converges": job(accounts(), env=True, name="MY-VAR"),
    "a name with a space fails": job(accounts(), env=True, name="A B"),
    "a removal ignores insertafter": job(with_jobs(TWO_VALUES), insertafter="A", state="absent"),
    "an empty file keeps its mode": job(with_jobs("", "600")),
    "a link stays": job(accounts() | {CRON_FILE: link("/srv/pd/a"), "/srv/pd/a": file()}),
    "a file has Latin-1": job(with_jobs("# caf\udce9\n"), backup=True),
    "a crontab has Latin-1": job(accounts() | {CRONTAB: crontab("# caf\udce9\n")}, cron_file=None),
}


@pytest.mark.parametrize("name", PINNED)
def test_the_tools_agree_exactly(agree: Agree, name: str) -> None:
    assert agree(PINNED[name]) is None


@pytest.mark.parametrize("difference", DIFFERENCES, ids=lambda difference: difference.text[:40])
def test_a_listed_difference_still_exists(agree: Agree, difference: Difference) -> None:
    assert agree(difference.example) is difference


def test_a_home_is_not_moved_below_a_missing_directory(agree: Agree) -> None:
    difference = agree(user(accounts(), home="/srv/pd/a/b", move_home=True))
    assert difference and "move_home" in difference.text


def test_a_name_without_its_job_does_not_remove_a_variable(agree: Agree) -> None:
    difference = agree(job(with_jobs('#Ansible: x\nMAILTO="a"\n'), state="absent"))
    assert difference and "edited by hand" in difference.text


def test_a_home_that_ends_with_a_slash_converges(agree: Agree) -> None:
    difference = agree(user(accounts(), home=HOME + "/"))
    assert difference and "ends with a slash" in difference.text


@generated(40)
@given(example=accounts_examples.users())
def test_user_agrees(agree: Agree, example: Example) -> None:
    agree(example)


@generated(15)
@given(example=accounts_examples.groups())
def test_group_agrees(agree: Agree, example: Example) -> None:
    agree(example)


@generated(50)
@given(example=accounts_examples.authorized_keys())
@hypothesis.example(example=key(with_keys("# team")))
def test_authorized_key_agrees(agree: Agree, example: Example) -> None:
    agree(example)


@generated(50)
@given(example=accounts_examples.cron_entries())
def test_cron_agrees(agree: Agree, example: Example) -> None:
    agree(example)
