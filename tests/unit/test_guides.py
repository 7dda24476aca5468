"""The guides work for a reader who has installed provision, and has left its repository."""

import re
from pathlib import Path

import pytest

from provision.cluster.model.request import MAX_MANAGERS

ROOT = Path(__file__).parents[2]
GUIDES = [
    page
    for page in sorted((ROOT / "docs").glob("*.md"))
    if page.name not in ("support.md", "upgrading.md")
]
# A reader's own project can have a folder `inventory` or `tests`, so only their files count.
PATH = r"(?<![\w./-])((?:playbooks|scripts|templates)/[\w./*-]*|(?:ci|inventory|tests)/[\w./*-]+)"
COMMAND = r"(?m)(?:^ *|`)(make [a-z-]+|(?:pipx|uv tool) install[^#\n]*?['\s]\.(?:\[|\s|$))"


def needs_of_a_clone(text):
    """Return the paths and commands that work only in provision's repository."""
    without_links = re.sub(r"\]\(.*?\)", "]", text)
    paths = [path for path in re.findall(PATH, without_links) if any(ROOT.glob(path))]
    return paths + re.findall(COMMAND, without_links) + re.findall(r"\bCHECKOUT\b", text)


@pytest.mark.parametrize("page", GUIDES, ids=lambda page: page.name)
def test_a_section_that_needs_a_clone_says_so(page):
    for section in re.split(r"(?m)^##+ ", page.read_text(encoding="utf-8")):
        if "clone" not in section:
            assert needs_of_a_clone(section) == [], section.partition("\n")[0]


@pytest.mark.parametrize(
    "text",
    [
        "    cp -r playbooks/roles/docker roles/",
        "Its files are `playbooks/stacks/traefik*.yml`.",
        "Call `ci/provision.sh clean`.",
        "    uv tool install '.[ansible]'",
        "    pipx install .",
        "Run `make demo`.",
    ],
)
def test_the_need_of_a_clone_is_found(text):
    assert needs_of_a_clone(text)


def test_the_clusters_of_the_tutorial_fit_into_the_memory_that_it_names():
    tutorial = (ROOT / "docs" / "tutorial.md").read_text(encoding="utf-8")
    (gibibytes,) = re.findall(r"The nodes get (\d+) GiB", tutorial)
    commands = re.findall(r"provision up --nodes (\d+)(?:.* --memory (\d+))?", tutorial)
    assert commands
    for nodes, memory in commands:
        assert int(nodes) * int(memory or 2048) <= int(gibibytes) * 1024


def test_the_guide_to_the_swarm_names_the_limit_of_managers():
    words = (ROOT / "docs" / "swarm.md").read_text(encoding="utf-8").split()
    assert f"odd number, up to {MAX_MANAGERS}." in " ".join(words)
