"""A report shows a value only if the repository or a package has its words too."""

import base64
import hashlib
import os
import random
import string
from urllib.parse import quote

import pytest

from provision.outside import PATH_TEST, Question
from provision.rehearsal.changes.outer_values import OuterValues
from provision.rehearsal.changes.record import words_of_packages
from provision.rehearsal.secrecy import Screen, Secrets, Trust, words_of
from provision.runner import private_values
from tests.unit.changes.records import FOLDER, lines, machine, text

REPOSITORY = "workers = 8; db password; url = postgres://shop@db; user shop; /etc/app.conf"
SECRET = "made-up-Xy7token-0815"
ENCODINGS = [
    SECRET,
    SECRET[::-1],
    SECRET[8:],
    SECRET.upper(),
    SECRET.encode().hex(),
    quote(f"{SECRET}/?"),
    hashlib.sha1(SECRET.encode(), usedforsecurity=False).hexdigest(),
    base64.b64encode(f"shop:{SECRET}".encode()).decode().rstrip("="),
    base64.b32encode(SECRET.encode()).decode().rstrip("="),
]


def screen(*public, **fields):
    return Screen(Secrets(public_words=words_of([REPOSITORY]), **fields), *public)


@pytest.mark.parametrize("trust", Trust)
@pytest.mark.parametrize("value", ENCODINGS)
def test_no_encoding_of_an_unknown_value_is_shown(value, trust):
    assert screen().line(f"url = {value}", trust) == "url = ********"
    assert screen().line(f"url=postgres://shop:{value}@db", trust).startswith("url=********")


def test_generated_passwords_do_not_pass_for_plain_words():
    chance, alphabet = random.Random(0), string.ascii_letters + string.digits
    passwords = ["".join(chance.choices(alphabet, k=16)) for _ in range(5000)]
    assert {screen().line(password) for password in passwords} == {"********"}


@pytest.mark.parametrize(
    ("line", "by_trust"),
    [
        ("workers = 8", ["workers = 8"] * 3),
        ("Workers 512MB", ["Workers 512MB", "Workers 512MB", "Workers ********"]),
        ("workers 123456", ["workers ********"] * 3),
        ("ExecStart ipv4 shop", ["ExecStart ipv4 shop", *["******** ******** shop"] * 2]),
        ("db_password: hunter 4711", ["db_password: ******** ********"] * 3),
        ("4711 password:hunter", [*["4711 ********"] * 2, "******** ********"]),
    ],
)
def test_what_a_line_shows_depends_on_who_has_written_it(line, by_trust):
    assert [screen().line(line, trust) for trust in Trust] == by_trust


def test_a_plain_word_is_hidden_if_a_task_has_brought_it_from_outside():
    assert screen().line("user alice shop") == "user alice shop"
    for fields in ({"passed_words": {"alice", "shop"}}, {"secret_words": {"alice"}}):
        assert screen(**fields).line("user alice shop") == "user ******** shop"
        assert screen(**fields).name("/home/alice") == "/home/********"
    assert screen(secret_words={"4711"}).line("workers 4711") == "workers ********"


def test_a_public_word_is_hidden_where_a_secret_may_be_that_word():
    own = screen(secret_words={"shop"})
    assert own.line("user shop", Trust.NUMBERS) == "user shop"
    assert own.line("user shop", Trust.NOTHING) == "user ********"


def test_a_longer_secret_is_hidden_before_its_part():
    assert screen(values={"shop", "shop db"}).without_known("a SHOP db") == "a ********"


def test_the_project_can_make_values_and_paths_public_but_no_other_known_secret():
    fields = {"values": {"r2d2c3po", "sesame"}, "secret_words": {"r2d2c3po"}}
    own = screen(["r2d2c3po"], ["/etc/*.id"], **fields)
    assert own.line("user r2d2c3po", Trust.NOTHING) == "user r2d2c3po"
    trust = own.trust_in("/etc/build.id", is_of_package=False)
    assert own.line("9f86d081884c sesame", trust) == "9f86d081884c ********"


@pytest.mark.parametrize(
    ("path", "secrets", "shown"),
    [
        ("/etc/ssh/config", Secrets(), "listen 22"),
        ("/etc/ssh/config", Secrets(rendered={"/etc/ssh/config"}), "******** 22"),
        ("/etc/ssh/config", Secrets(rendered={"/etc/ssh"}), "******** 22"),
        ("/etc/ssh/config", Secrets(files={"/etc/ssh/config"}), "******** ********"),
        ("/etc/ssh/token", Secrets(), "******** ********"),
        ("/etc/own/config", Secrets(), "******** 22"),
        ("/etc/config", Secrets(), "******** 22"),
    ],
)
def test_added_and_removed_lines_are_judged_by_their_file(path, secrets, shown):
    folders = dict.fromkeys(("/etc", "/etc/ssh"), FOLDER._replace(package="ssh"))
    empty, full = (machine(folders | {path: text(content)}) for content in ("", "listen 22"))
    assert lines(empty, full, secrets=secrets, public="")[1:] == [f"+ {shown}"]
    assert lines(full, empty, secrets=secrets, public="")[1:] == [f"- {shown}"]


def test_a_generated_name_is_hidden_but_a_version_is_not():
    files = {"/opt/hook": FOLDER} | {f"/opt/hook/{name}": FOLDER for name in ENCODINGS[3:]}
    package = {"libx11x-6a": {"version": "1", "automatic": "no"}}
    new = machine(files | {f"/etc/{SECRET}": FOLDER}, package=package)
    shown = lines(machine(), new, public="")
    assert set(shown) == {
        "+ ********",
        "+ ********/********",
        "+ /etc/********/",
        "+ /opt/hook/, 6 files",
        "+ package libx11x-6a",
    }


def test_the_words_of_packages_are_public_while_no_task_has_edited_their_files():
    files = {
        "/etc/first": text("shipped", package="a", is_original=True),
        "/etc/second": text("edited", package="a"),
        "/etc/third": text("own"),
    }
    words = words_of_packages([machine(files, package={"nginx": {}})])
    assert words == {"etc", "first", "second", "shipped", "nginx"}


@pytest.mark.parametrize(
    ("question", "is_hidden"),
    [
        (Question("env", ["RELEASE"], ["r2d2c3po"]), True),
        (Question("pipe", ["date"], ["r2d2c3po"]), True),
        (Question("community.general.onepassword", ["a"], ["shop"]), True),
        (Question("env", ["DB_PASSWORD"], ["shop"]), True),
        (Question("env", ["USER"], ["shop"]), False),
        (Question("env", ["HOME"], ["/usr"]), False),
        (Question("env", ["TOKEN"], ["", 7, "declared"]), False),
        (Question("file", ["~/token"], ["r2d2c3po"]), True),
        (Question("file", ["files/key.pub"], ["shop"]), False),
        (Question("vars", ["a"], ["r2d2c3po"]), False),
        (Question(PATH_TEST, ["a"], ["r2d2c3po"]), False),
    ],
)
def test_the_answer_of_a_lookup_is_hidden_in_all_output_if_it_is_from_outside(
    outer, question, is_hidden
):
    outer.add_question(question)
    assert bool(private_values._answers) == is_hidden


@pytest.fixture
def outer(tmp_path, monkeypatch):
    monkeypatch.setattr(private_values, "_answers", set())
    own = Secrets(public_words=words_of([REPOSITORY]))
    return OuterValues(tmp_path / "shop", [tmp_path / "shop/own.yml"], own, {"declared"})


def test_variables_from_outside_are_secret_unless_the_repository_has_their_words(outer):
    variables = {
        "a": ["shop db horse"],
        "db": {"password": "shop"},
        "port": 8080,
        "user": "shop db",
    }
    outer.add_variables(variables | {"template": "{{ other_name }}"})
    assert private_values._answers == {"shop db horse", "shop"}
    assert outer.secrets.secret_words == {"8080"}


def test_the_ignored_files_of_variables_that_a_run_opens_are_from_outside(outer, tmp_path):
    names = ["ignored.yml", "host_vars/web", "own.yml", "notes.txt", "../beside.yml", "role/a.yml"]
    for name in (*names, "role/meta/.galaxy_install_info"):
        (tmp_path / "shop" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "shop" / name).write_text(f"token: {name}")
    (tmp_path / "shop/broken.yml").write_text("a: [")
    outer.add_opened(
        {os.path.normpath(tmp_path / "shop" / name) for name in (*names, "broken.yml", "no.yml")}
    )
    assert private_values._answers == {"ignored.yml", "host_vars/web"}
