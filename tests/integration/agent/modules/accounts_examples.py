"""Generate calls of user, group, authorized_key and cron, with their starting states."""

from typing import Any

from hypothesis import strategies as st

from tests.differential.accounts import (
    CRON_FILE,
    CRONTAB,
    HASH,
    HOME,
    KEY_A,
    KEY_B,
    KEY_C,
    KEYS_FILE,
    OTHER_HASH,
    UID,
    USER,
    accounts,
    crontab,
    file,
    folder,
    link,
    with_keys,
)
from tests.differential.comparison import Example


def _one(*values: Any) -> st.SearchStrategy[Any]:
    return st.sampled_from(values)


def _some(draw: st.DrawFn, most: int, **options: st.SearchStrategy[Any]) -> dict[str, Any]:
    """Draw a few of the options, so that most calls are valid."""
    names = draw(st.lists(_one(*options), max_size=most, unique=True))
    return {name: draw(options[name]) for name in names}


_FLAG = _one(True, True, False)
_GROUP = _one("pda", "pdb", USER, "6101", "pda,pdb", "pdb, pda", "pda", "pdb", "", "pdnone")
_USER_TOPICS = (
    {
        "groups": st.lists(_GROUP, max_size=3) | _GROUP,
        "append": _FLAG,
        "group": _one("pda", "6102", USER, "pdb", "pdnone"),
    },
    {
        "uid": _one(UID, 6002, 6500, "6500"),
        "non_unique": _FLAG,
        "system": _FLAG,
        "uid_min": _one(7000),
        "comment": _one("Ann", "Zoë Müller,,,", "", 'it\'s "Ann"', "a:b"),
        "shell": _one("/bin/sh", "/bin/bash", "/bin/none", ""),
    },
    {
        "home": _one(HOME, HOME + "/", "/srv/pd/new", "/srv/pd/a/b", "/home/pdbob", "/srv/pd/é x"),
        "move_home": _FLAG,
        "create_home": st.booleans(),
        "skeleton": _one("/home/pdbob", "/dev/null", "/srv/pd/none"),
        "umask": _one("077", "0027"),
    },
    {
        "password": _one(HASH, OTHER_HASH, "!" + OTHER_HASH, "!", "*", "", "a:b", HASH + "\n"),
        "update_password": _one("always", "on_create"),
        "password_lock": st.booleans(),
    },
    {
        "expires": _one(-1, 0, 86399, 1893456000, 1893456000.5, "1900000000"),
        "password_expire_max": _one(-1, 0, 90, 99999),
        "password_expire_min": _one(-1, 0, 5),
        "password_expire_warn": _one(-1, 7, 14),
        "password_expire_account_disable": _one(-1, 0, 30),
    },
)
_USER_STATES = st.builds(
    accounts,
    exists=_FLAG,
    member_of=st.lists(_one("pda", "pdb", USER), unique=True).map(tuple),
    password=_one(HASH, "!" + HASH, "!", "*", ""),
    ages=_one("0:99999:7::", "::::", "5:90:14:30:21915"),
    home_owner=_one(UID, UID, None, 0),
)


@st.composite
def users(draw: st.DrawFn) -> Example:
    args: dict[str, Any] = {"name": USER}
    state = draw(_USER_STATES)
    kind = draw(_one("settings", "settings", "settings", "settings", "key", "absent"))
    if kind == "absent":
        args |= {"state": "absent", "remove": draw(_FLAG), "force": draw(st.booleans())}
        return Example("user", args, state)
    if kind == "key":
        args |= {"generate_ssh_key": True, "ssh_key_type": "ed25519"}
        args |= _some(
            draw,
            3,
            force=_FLAG,
            ssh_key_file=_one(".ssh/other", "keys/id", "/srv/pd/id"),
            ssh_key_comment=_one("generated for Zoë"),
            create_home=st.booleans(),
        )
        if HOME in state:
            pair = {"": file("private", "600", UID), ".pub": file(f"{KEY_A} old\n", owner=UID)}
            for suffix in draw(_one((), ("",), (".pub",), ("", ".pub"))):
                state[f"{HOME}/.ssh"] = folder("700", UID)
                state[f"{HOME}/.ssh/id_ed25519{suffix}"] = pair[suffix]
        return Example("user", args, state)
    for topic in draw(st.lists(_one(*_USER_TOPICS), min_size=1, max_size=2)):
        first = next(iter(topic))
        args |= {first: draw(topic[first])} if draw(_FLAG) else {}
        args |= _some(draw, 3, **topic)
    return Example("user", args, state)


@st.composite
def groups(draw: st.DrawFn) -> Example:
    args = {"name": draw(_one("pdnew", "pda", "pdb", USER, "pdnew", "6101", "pd:x"))}
    args |= _some(
        draw,
        4,
        state=_one("absent", "absent", "present"),
        gid=_one(6101, 6102, 6500, "6501"),
        non_unique=_FLAG,
        system=_FLAG,
        force=_FLAG,
        gid_min=_one(7000),
        gid_max=_one(8000),
    )
    return Example("group", args, accounts(member_of=("pda",)))


def _text(lists: st.SearchStrategy[list[str]]) -> st.SearchStrategy[str]:
    """Join lines with LF or CRLF, sometimes without the last line end."""
    return st.builds(
        lambda lines, end, whole: end.join(lines) + (end if whole and lines else ""),
        lists,
        _one("\n", "\n", "\n", "\r\n"),
        _one(True, True, True, False),
    )


_OPTIONS = (
    "no-pty",
    'from="10.0.0.1,10.0.0.2",no-pty',
    'command="echo a b # c"',
    r'command="echo \"a, b\""',
    'permitopen="a:1",permitopen="b:2"',
)
_KEY_LINE = st.builds(
    lambda *words: " ".join(filter(None, words)),
    _one("", "", "", "", "", *_OPTIONS),
    _one(KEY_A, KEY_B, KEY_C),
    _one("", "ann@laptop", "Zoë's key", "two  spaces", "# old"),
)
_OTHER_LINE = _one("", "# team", f"#{KEY_A}", "rubbish", "ssh-rsa ABC", "# caf\udce9")
_BAD_KEY = _one("", "\n", "# none", "rubbish", "ssh-rsa ABC", KEY_A[:-8], "<html>404</html>")
_CENTRAL = "/srv/pd/keys"


def _key_lines(lines: st.SearchStrategy[str], least: int, most: int) -> st.SearchStrategy[Any]:
    """Return lists of lines, few of which contain a key twice."""

    def identity(line: str) -> str:
        return next((key for key in (KEY_A, KEY_B, KEY_C) if key in line), line)

    return _one(*[identity] * 7, None).flatmap(
        lambda unique_by: st.lists(lines, min_size=least, max_size=most, unique_by=unique_by)
    )


@st.composite
def authorized_keys(draw: st.DrawFn) -> Example:
    keys = _key_lines(_KEY_LINE, 1, 3).map("\n".join)
    key_file = _text(_key_lines(_KEY_LINE | _one("", "# x"), 0, 3))
    key = draw(draw(_one(keys, keys, keys, keys, key_file, _BAD_KEY)))
    args = {"user": USER, "key": key}
    args |= _some(
        draw,
        4,
        state=_one("absent"),
        exclusive=_FLAG,
        key_options=_one(*_OPTIONS, "", "no-pty, restrict"),
        comment=_one("new", "Zoë Müller", ""),
        path=_one(_CENTRAL, KEYS_FILE, "/srv/pd/new/keys"),
        manage_dir=st.booleans(),
        follow=_FLAG,
    )
    text = draw(_text(_key_lines(draw(_one(_KEY_LINE, _KEY_LINE | _OTHER_LINE)), 0, 4)))
    state = draw(
        _one(
            *[with_keys(text)] * 5,
            with_keys(text, "664", 0, "775"),
            with_keys("") | {KEYS_FILE: link(_CENTRAL)},
            accounts(),
            accounts(home_owner=None),
            accounts(exists=False),
        )
    )
    state = state | {_CENTRAL: file(text)}
    if draw(_one(*[False] * 9, True)):
        state["/srv/pd/source"] = file(key)
        args["key"] = "file:///srv/pd/source"
    return Example("authorized_key", args, state)


_JOB_NAMES = ("backup", "backup 2", "Sicherung für a.*")
_COMMANDS = ("true", "date +\\%F >/dev/null", "echo 50% 'é'", "A=1 true # x")
_VARIABLES = ("MAILTO", "PATH", "MY-VAR")


@st.composite
def cron_entries(draw: st.DrawFn) -> Example:
    in_file = draw(_FLAG)
    user = f"{USER} " if in_file else ""
    job = st.builds(
        f"{{}} {user}{{}}".format, _one("* * * * *", "@daily", "#* * * * *"), _one(*_COMMANDS)
    )
    mark = _one(*_JOB_NAMES).map("#Ansible: {}".format)
    named = st.builds("{}\n{}".format, mark, job)
    variable = st.builds(
        str.format, _one('{}="a"', '{}="a"', "{}=b", "{} = c", "#{}=d"), _one(*_VARIABLES)
    )
    other = _one("", "# note", "# caf\udce9", "# page\x0cbreak") | mark
    text = draw(_text(st.lists(st.one_of(named, variable, named, job, other), max_size=5)))
    args: dict[str, Any] = {"user": USER}
    if draw(_one(False, False, True)):
        args |= {"env": True, "name": draw(_one(*_VARIABLES, *_VARIABLES, "A B"))}
        args["job"] = draw(_one("a", "", "/bin:/usr/bin", "é 'x' y"))
        args |= _some(draw, 1, insertafter=_one(*_VARIABLES), insertbefore=_one(*_VARIABLES))
    else:
        args["name"] = draw(_one(*_JOB_NAMES))
        args["job"] = draw(_one(*_COMMANDS, *_COMMANDS, "true\n", "true\nfalse"))
        args |= _some(
            draw,
            2,
            disabled=_FLAG,
            special_time=_one("daily", "reboot"),
            minute=_one(5, "*/10", "0,30", "*", "61"),
            weekday=_one("mon-fri", 0),
        )
    args |= _some(draw, 2, state=_one("absent"), backup=_FLAG)
    if in_file:
        args["cron_file"] = draw(_one("pdjobs", CRON_FILE))
        tables = _one(
            *[{CRON_FILE: file(text, mode)} for mode in ("644", "644", "600")],
            {CRON_FILE: link("/srv/pd/jobs"), "/srv/pd/jobs": file(text)},
            {},
        )
    else:
        tables = _one(*[{CRONTAB: crontab(text)}] * 3, {})
    return Example("cron", args, accounts() | draw(tables))
