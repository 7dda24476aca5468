"""`deploy stack` finds its files and variables, and reports mistakes before it contacts a node."""

from collections.abc import Sequence
from pathlib import Path

import pytest

from provision.compose.dotenv import parse_dotenv
from provision.errors import DataError, UsageError
from provision.stacks.project import COMPOSE_FILES, Project, find_files, read_project

WEB = "name: other\nservices:\n  web:\n    image: web:${TAG:-none}\n"


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path(".env").write_text("TAG=sesame\nUNUSED=1\n")


def read(
    files: Sequence[str] = (), env_files: Sequence[str] = (), **environment: str
) -> tuple[str, list[str]]:
    """Return the image of the first service, and the warnings."""
    warnings: list[str] = []
    inputs = find_files("shop", files, env_files)
    return images(read_project("shop", inputs, environment, warnings.append))[0], warnings


def images(project: Project) -> list[str]:
    return [spec["TaskTemplate"]["ContainerSpec"]["Image"] for spec in project.stack.services]


@pytest.mark.parametrize("name", COMPOSE_FILES)
def test_the_usual_names_are_found_with_dotenv(name: str) -> None:
    Path(name).write_text(WEB)
    assert read() == ("web:sesame", [])
    assert read(TAG="2") == ("web:2", [])


def test_the_override_file_is_read_only_without_c() -> None:
    Path("compose.yaml").write_text(WEB)
    Path("compose.override.yml").write_text("services: {web: {image: other}}")
    assert read()[0] == "other"
    assert read(["compose.yaml"])[0] == "web:sesame"


def test_a_folder_without_a_compose_file_is_an_error() -> None:
    with pytest.raises(UsageError, match=r"none of compose\.yaml"):
        read()


def test_a_virtual_environment_named_dotenv_is_not_read() -> None:
    Path("compose.yaml").write_text(WEB)
    Path(".env").unlink()
    Path(".env").mkdir()
    assert read() == ("web:none", [])


def test_with_c_the_dotenv_files_here_and_beside_the_file_are_read() -> None:
    Path("app").mkdir()
    Path("app/a.yml").write_text(WEB)
    Path("app/.env").write_text("TAG=beside")
    assert read(["app/a.yml"]) == ("web:sesame", [])
    Path(".env").unlink()
    assert read(["app/a.yml"]) == ("web:beside", [])


def test_with_another_env_file_dotenv_is_only_mentioned() -> None:
    Path("a.yml").write_text(WEB)
    Path("prod.env").touch()
    note = ".env defines TAG, but is not read with --env-file; add `--env-file .env` to use it"
    assert read(["a.yml"], ["prod.env"]) == ("web:none", [note])
    assert read(["a.yml"], ["prod.env"], TAG="2") == ("web:2", [])
    Path("a.yml").write_text(WEB.replace(":-", ":?"))
    warnings: list[str] = []
    with pytest.raises(DataError, match="TAG is required"):
        read_project("shop", find_files("shop", ["a.yml"], ["prod.env"]), {}, warnings.append)
    assert warnings == [note]


def test_later_env_files_override_earlier_ones() -> None:
    Path("a.yml").write_text(WEB)
    Path("prod.env").write_text("TAG=${TAG}-2")
    assert read(["a.yml"], [".env", "prod.env"]) == ("web:sesame-2", [])
    with pytest.raises(DataError, match=r"cannot read missing\.env"):
        read(["a.yml"], ["missing.env"])


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("# comment\r\n\r\nexport A = b c # comment\r\n", "b c"),
        ("A=b#c", "b#c"),
        ("A=", ""),
        ("A='$B\n#' # comment", "$B\n#"),
        ('B=1\nA="${B}\\n\\$B\\""', '1\n$B"'),
        ("A=5$ $$B", "5$ $B"),
    ],
)
def test_dotenv_syntax(text: str, value: str) -> None:
    assert parse_dotenv(text, ".env", {}, [])["A"] == value


@pytest.mark.parametrize("text", ['A="sesame', "open sesame", "A=${sesame", "A=${B:?sesame}"])
def test_errors_in_dotenv_hide_values(text: str) -> None:
    with pytest.raises(DataError, match=r"line 2 of \.env") as error:
        parse_dotenv(f"\n{text}", ".env", {}, [])
    assert "sesame" not in f"{error.value} {error.value.hint}"


def test_warnings_about_dotenv_hide_values() -> None:
    warnings: list[str] = []
    parse_dotenv("A=open$sesame", ".env", {}, warnings)
    assert len(warnings) == 1
    assert "sesame" not in warnings[0]


@pytest.mark.parametrize(
    ("image", "reason"),
    [
        ("web:", "tag is empty"),
        ("web:feature/x y", "lowercase letters"),
        ("web:-1", "does not start with"),
        ("/web:1", "part of it is empty"),
        ("Web", "lowercase letters"),
        ("web@sha256:12", "digest"),
        ("w" * 256, "longer than 255"),
    ],
)
def test_an_invalid_image_name_is_refused(image: str, reason: str) -> None:
    Path("compose.yaml").write_text("services:\n  web:\n    image: $IMAGE\n")
    with pytest.raises(DataError, match=reason) as error:
        read(IMAGE=image)
    assert str(error.value.at).startswith("compose.yaml:3")


@pytest.mark.parametrize(
    "image",
    ["a", "a_b/c--d:V1.0_x", "Host.example:5000/a/b:1", "[::1]:5000/a", f"a:1@sha256:{'0' * 64}"],
)
def test_a_valid_image_name_is_accepted(image: str) -> None:
    Path("compose.yaml").write_text("services:\n  web:\n    image: $IMAGE\n")
    assert read(IMAGE=image) == (image, [])


def read_builds(text: str) -> Project:
    Path("compose.yaml").write_text(text)
    Path("app").mkdir()
    Path("app/Dockerfile").touch()
    return read_project("My_Shop", find_files("shop", [], []), {}, pytest.fail, build=True)


def test_build_sections_are_merged_and_their_images_get_names() -> None:
    Path("compose.override.yaml").write_text("services: {web: {build: {args: [TAG, UNSET, A=1]}}}")
    project = read_builds("services: {web: {build: app}, db: {image: 'db:1'}}")
    assert images(project) == ["my-shop-web", "db:1"]
    (build,) = project.builds
    assert (build.image, build.context) == ("my-shop-web:latest", Path("app").resolve())
    assert build.args == {"TAG": "sesame", "A": "1"}


@pytest.mark.parametrize(
    ("services", "reason"),
    [
        ("a: {build: missing}", "not a folder on this machine"),
        ("a: {build: .}", "Dockerfile, which does not exist"),
        ("a: {build: {context: app, secrets: [a]}}", "not a top-level secret"),
        (f"a: {{build: app, image: 'a@sha256:{'0' * 64}'}}", "not a name for a build"),
        ("a: {build: app, image: a}, b: {build: {context: app, target: b}, image: a}", "other set"),
    ],
)
def test_an_invalid_build_is_refused(services: str, reason: str) -> None:
    with pytest.raises(DataError, match=reason):
        read_builds(f"services: {{{services}}}")


def test_without_build_the_messages_name_the_option() -> None:
    Path("compose.yaml").write_text("services: {web: {build: missing, image: web}}")
    assert "add --build" in read()[1][0]
    Path("compose.yaml").write_text("services: {web: {build: missing}}")
    with pytest.raises(DataError, match="has no image") as error:
        read()
    assert "--build" in str(error.value.hint)


def test_a_missing_file_in_compose_file_is_named_unless_c_is_given() -> None:
    Path("compose.yaml").write_text(WEB)
    Path(".env").write_text("COMPOSE_FILE=compose.yaml:none.yaml")
    with pytest.raises(UsageError, match=r"COMPOSE_FILE in \.env names none\.yaml"):
        read()
    assert read(["compose.yaml"], [".env"])[0] == "web:none"


@pytest.mark.parametrize("end", ["\r", "\r\n", "\r\r\n"])
def test_a_carriage_return_ends_a_line(end: str) -> None:
    Path("compose.yaml").write_text(WEB.replace("\n", end))
    Path(".env").write_text(end.join(("# comment", "A='1'", "TAG=2", "B=3")))
    assert read() == ("web:2", [])
