"""The files in ci/ and the documentation's examples follow the schemas of GitHub and GitLab."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from provision import __version__

ROOT = Path(__file__).parents[2]


def examples(first_line: str) -> list[str]:
    """Return the documentation's YAML examples that begin with this line."""
    pages = [ROOT / "docs" / page for page in ("tutorial.md", "ci.md", "changes.md", "recipes.md")]
    blocks = [
        block
        for page in pages
        for block in re.findall(r"^```yaml\n(.*?)^```", page.read_text(), re.M | re.S)
    ]
    return [block for block in blocks if block.startswith(first_line)]


@pytest.mark.parametrize(
    ("schema", "texts"),
    [
        ("github-actions", [(ROOT / "ci" / "action.yml").read_text()]),
        ("github-workflows", [*examples("on:"), *examples("# .github/")]),
        ("github-workflows", [(ROOT / ".github" / "workflows" / "test.yml").read_text()]),
        ("github-workflows", [(ROOT / "templates/project/github-rehearsal.yml").read_text()]),
        ("gitlab-ci", [(ROOT / "ci" / "gitlab.yml").read_text(), *examples("include:")]),
    ],
)
def test_ci_files_follow_their_schema(tmp_path: Path, schema: str, texts: list[str]) -> None:
    files = [tmp_path / f"{number}.yml" for number in range(len(texts))]
    for file, text in zip(files, texts, strict=True):
        file.write_text(text)
    process = subprocess.run(
        [sys.executable, "-m", "check_jsonschema", "--builtin-schema", f"vendor.{schema}", *files],
        capture_output=True,
        text=True,
    )
    assert process.returncode == 0, process.stdout + process.stderr


def test_the_weekly_job_runs_on_the_runner_image_of_the_template() -> None:
    template = (ROOT / "templates" / "project" / "github.yml").read_text()
    (runner,) = set(re.findall(r"runs-on: (\S+)", template))
    job = yaml.safe_load((ROOT / ".github/workflows/test.yml").read_text())["jobs"]["defaults"]
    assert job["runs-on"] == "${{ matrix.runner }}"
    assert runner in job["strategy"]["matrix"]["runner"]


def test_examples_pin_this_version() -> None:
    root = Path(__file__).parents[2]
    pages = [root / page for page in ("docs/ci.md", "docs/recipes.md")]
    pin = r"(?:provision(?:/ci)?@|ref: |PROVISION_VERSION: |git tag |git push origin )([^\s`]+)"
    for file in [*pages, *root.glob("templates/project/git*.yml")]:
        pins = re.findall(pin, file.read_text())
        assert set(pins) == {f"v{__version__}"}, file


@pytest.mark.parametrize(
    ("variables", "command"),
    [
        ({}, "test --on ci-local --up --yes  -- site.yml"),
        (
            {"PROVISION_REHEARSE": "a"},
            "rehearse --on ci-local --up --yes  --inventory a -- site.yml",
        ),
    ],
)
def test_a_job_rehearses_only_if_it_asks_for_that(
    tmp_path: Path, variables: dict[str, str], command: str
) -> None:
    (tmp_path / "provision").write_text('#!/bin/sh\necho "$@"\n')
    (tmp_path / "provision").chmod(0o755)
    output = subprocess.check_output(
        [ROOT / "ci" / "provision.sh", "test", "site.yml"],
        cwd=tmp_path,
        env={"PATH": f"{tmp_path}:/usr/bin:/bin", **variables},
        text=True,
    )
    assert output == f"{command}\n"


def test_a_job_that_sets_like_fails_and_names_the_replacement(tmp_path: Path) -> None:
    (tmp_path / "provision").write_text('#!/bin/sh\necho "$@"\n')
    (tmp_path / "provision").chmod(0o755)
    steps = yaml.safe_load((ROOT / "ci" / "action.yml").read_text())["runs"]["steps"]
    (job,) = (step for step in steps if step.get("id") == "job")
    assert job["env"]["PROVISION_LIKE"] == "${{ inputs.like }}"
    process = subprocess.run(
        [ROOT / "ci" / "provision.sh", "test", "site.yml"],
        env={"PATH": f"{tmp_path}:/usr/bin:/bin", "PROVISION_LIKE": "provision.yaml"},
        capture_output=True,
        text=True,
    )
    assert (process.returncode, process.stdout) == (2, "")
    assert "PROVISION_REHEARSE or the input 'rehearse'" in process.stderr


@pytest.mark.parametrize(
    ("programs", "extra"), [([], "ansible"), (["ansible-playbook"], "filters")]
)
def test_a_job_installs_ansible_unless_the_runner_has_it(
    tmp_path: Path, programs: list[str], extra: str
) -> None:
    shutil.copytree(ROOT / "ci", tmp_path / "ci")
    for name in ("python3", *programs, ".venv/bin/pip"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text('#!/bin/sh\necho "$@"\n')
        (tmp_path / name).chmod(0o755)
    (tmp_path / "ci" / "python.sh").write_text("#!/bin/sh\necho python3\n")
    (tmp_path / "dirname").symlink_to(str(shutil.which("dirname")))
    process = subprocess.run(
        [tmp_path / "ci" / "provision.sh", "clean"],
        env={"PATH": str(tmp_path)},
        capture_output=True,
        text=True,
    )
    assert process.stdout.endswith(f"--no-compile {tmp_path}[{extra}]\n"), process.stderr


def run_images(folder: Path, *arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run ci/images.sh with a Docker that always fails."""
    (folder / "docker").write_text("#!/bin/sh\nexit 1\n")
    (folder / "docker").chmod(0o755)
    return subprocess.run(
        [ROOT / "ci" / "images.sh", *arguments],
        cwd=folder,
        env={"PATH": f"{folder}:/usr/bin:/bin", **variables},
        capture_output=True,
        text=True,
        check=True,
    )


def test_the_key_of_cached_images_follows_the_settings(tmp_path: Path) -> None:
    def key(**variables: str) -> str:
        return run_images(tmp_path, "key", **variables).stdout.rpartition("-")[2]

    keys = [key(), key(PROVISION_UP="--release trixie"), key(PROVISION_REHEARSE="hosts.ini")]
    assert key() == keys[0]
    for name in ("hosts.ini", "provision.yaml"):
        (tmp_path / name).write_text("changed")
        keys.append(key(PROVISION_REHEARSE="hosts.ini"))
    assert len(set(keys)) == 5


def test_a_missing_or_broken_cache_fails_no_job(tmp_path: Path) -> None:
    assert run_images(tmp_path, "load", "images.tar").stderr == ""
    run_images(tmp_path, "save", "images.tar")
    (tmp_path / "images.tar").write_text("cut off")
    assert "will be built again" in run_images(tmp_path, "load", "images.tar").stderr


def test_a_job_measures_its_folder_against_the_commit_on_which_the_pull_request_builds(tmp_path):
    def git(*arguments):
        identity = ("-c", "user.name=test", "-c", "user.email=test@example.com")
        return subprocess.check_output(["git", *identity, *arguments], cwd=tmp_path, text=True)

    def job(since):
        variables = {
            "PROVISION_REHEARSE": "a",
            "PROVISION_FOLDER": "my ops",
            "PROVISION_SINCE": since,
        }
        return subprocess.run(
            [ROOT / "ci" / "provision.sh", "test", "site.yml"],
            cwd=tmp_path,
            env={"PATH": f"{tmp_path}:/usr/bin:/bin", **variables},
            capture_output=True,
            text=True,
        )

    (tmp_path / "provision").write_text('#!/bin/sh\necho "$PWD" "$@"\n')
    (tmp_path / "provision").chmod(0o755)
    (tmp_path / "my ops").mkdir()
    git("init", "--quiet", "--initial-branch=main")
    for message in ("base", "later"):
        git("commit", "--quiet", "--allow-empty", f"--message={message}")
    git("branch", "base", "main^")
    git("checkout", "--quiet", "--detach", "base")
    git("commit", "--quiet", "--allow-empty", "--message=edit")
    assert job("base").stdout.startswith(f"{tmp_path}/my ops rehearse ")
    assert f"--reports {tmp_path}/reports --since base " in job("base").stdout
    assert f"--since {git('rev-parse', '--short', 'base').strip()} " in job("main").stdout
    assert "--since" not in job("").stdout
    assert (job("missing").returncode, job("missing").stdout) == (2, "")


GH = """#!{python}
import json, pathlib, re, sys
file, words = pathlib.Path(__file__).with_name("comments"), sys.argv[1:]
comments = json.loads(file.read_text())
if "--jq" in words:
    kind, mark = re.search(r'type == "(\\w+)".*startswith."(.*?)"', words[-1]).groups()
    for number, (author, text) in enumerate(comments):
        if author == kind and text.startswith(mark):
            print(number)
elif "PATCH" in words:
    comments[int(words[-3].removeprefix("repos/a/b/issues/comments/"))][1] = sys.stdin.read()
elif "repos/a/b/issues/7/comments" in words:
    comments.append(["Bot", sys.stdin.read()])
else:
    sys.exit(1)
file.write_text(json.dumps(comments))
"""


def test_each_job_keeps_one_comment_of_its_own(tmp_path):
    def comment(key, report, number="7"):
        (tmp_path / "report").write_text(report)
        output = subprocess.check_output(
            [ROOT / "ci" / "comment.sh", number, key, tmp_path / "report"],
            env={"PATH": f"{tmp_path}:/usr/bin:/bin", "GITHUB_REPOSITORY": "a/b"},
            text=True,
        )
        texts = [text for _, text in json.loads((tmp_path / "comments").read_text())]
        return output or [text.partition("\n\n")[2].partition("\n")[0] or text for text in texts]

    (tmp_path / "gh").write_text(GH.format(python=sys.executable))
    (tmp_path / "gh").chmod(0o755)
    (tmp_path / "comments").write_text('[["Bot", "coverage"]]')
    comment("web", "first")
    comment("db", "second")
    assert comment("web", "third") == ["coverage", "third", "second"]
    assert comment("web", "") == ["coverage", "## Failed: there is no report", "second"]
    assert comment("fork", "fourth", number="8").startswith("::warning::")
