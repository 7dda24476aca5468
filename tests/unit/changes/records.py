"""Small records of machines."""

from provision.agent.record.files import File
from provision.rehearsal.changes.comparison import compare
from provision.rehearsal.changes.file_changes import Sides
from provision.rehearsal.changes.record import MachineRecord
from provision.rehearsal.secrecy import Screen, Secrets, words_of

FOLDER = File("drwxr-xr-x", "root:root")
RUNNING = {"boot": "enabled", "state": "active", "start": "a", "reload": ""}


def text(content, **fields):
    return File("-rw-r--r--", "root:root", content, content, text=content)._replace(**fields)


def machine(files=(), unread=None, **sections):
    parents = ("/etc", "/opt", "/var", "/var/lib", "/var/log")
    return MachineRecord(dict.fromkeys(parents, FOLDER) | dict(files), sections, unread or {})


def sides(old, new, secrets=None, public=None, **options):
    """Unless ``public`` has the repository's text, all words of both machines are public."""
    words = words_of([repr([old, new]) if public is None else public])
    return Sides(old, new, Screen((secrets or Secrets()) | Secrets(public_words=words)), **options)


def shown(changes):
    return [line for c in changes for line in (f"{c.sign} {c.text} {c.task}".strip(), *c.lines)]


def lines(old, new, **options):
    return shown(compare(sides(old, new, **options)))
