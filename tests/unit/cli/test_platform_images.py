"""Which image and command a platform gets, before the Docker Engine is asked."""

import pytest

from provision.errors import DataError, UsageError
from provision.testing.molecule.config import Config
from provision.testing.molecule.containers import command
from provision.testing.molecule.images import Image, Images, image_of, login_for

ENTRY = {"name": "one", "image": "own"}


def test_a_build_needs_every_image_that_its_dockerfile_would_pull():
    dockerfile = (
        "ARG A=1\nARG B=1\n# FROM no\nfrom --platform=x \\\n a:$A AS Base\nFROM b:${B}\nFROM base\n"
        "COPY --from=c /a /a\nCOPY --from=0 /a /a\nFROM scratch\n"
    )
    assert Image("a", {"buildargs": {"B": 2}}, dockerfile).bases == ["a:1", "b:2", "c"]


@pytest.mark.parametrize(
    ("driver", "create", "program"),
    [
        ("docker", "", "sh"),
        ("vagrant", "", None),
        ("default", "ec2_instance:", None),
        ("default", "docker_container:", "/sbin/init"),
        ("default", "docker_container: {command: /lib/systemd/systemd}", "/lib/systemd/systemd"),
    ],
)
def test_the_driver_decides_whether_and_how_an_image_runs(driver, create, program, tmp_path):
    (tmp_path / "create.yml").write_text(create)
    image = image_of(Config(tmp_path / "molecule.yml", {"driver": {"name": driver}}), ENTRY)
    assert (image and command(image.settings, ["/sbin/init"])[0]) == program


@pytest.mark.parametrize("setting", [{"env": ["A=b"]}, {"networks": ["a"]}, {"links": 3}])
def test_a_setting_of_the_wrong_type_is_named(setting, tmp_path):
    with pytest.raises(DataError, match=next(iter(setting))):
        image_of(Config(tmp_path / "molecule.yml", {}), ENTRY | setting)


def test_a_misspelled_pull_policy_does_not_allow_pulls(tmp_path):
    with pytest.raises(UsageError, match="PROVISION_PULL"):
        Images(policy="no").find(Config(tmp_path, {}), [], [])


def test_credentials_go_only_to_their_own_registry():
    registry = {"url": "https://a.invalid/v2", "credentials": {"username": "a", "password": "b"}}
    logins = [login_for(image, registry) for image in ("a.invalid/own", "b.invalid/own", "own")]
    assert logins == [registry["credentials"], None, None]
