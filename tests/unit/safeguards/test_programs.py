"""A new image runs its own program, although the earlier one has copied itself into a volume."""

import pytest

BLOG = {"volumes": ["uploads:/html/uploads"], "environment": {"CLOSES_FILES": "yes"}}
RENEW = {"deploy": {"labels": {"provision.renew": "/html"}}}
KEEP = {"labels": {"provision.renew": "none"}}
STALE = "is not updated"
REFUSAL = "would keep running the earlier image's program"


def blog(version, **settings):
    return BLOG | {"image": f"blog:{version}"} | settings


def html(lab):
    (task,) = lab.running()
    return task.folder("/html")


def program(lab, name="program"):
    """Do what the image's entry point does, and return the version that runs."""
    if not (html(lab) / name).exists():
        (html(lab) / name).write_text(lab.running()[0].build.split()[0])
    return (html(lab) / name).read_text()


@pytest.fixture
def site(lab):
    for version in ("one", "two"):
        lab.push(f"blog:{version}", f"{version} /html")
    lab.deploy(web=blog("one"))
    return lab


def test_a_new_image_gets_a_new_volume_and_a_rollback_the_old_one(site):
    program(site)
    (html(site) / "config").touch()
    (site.running()[0].folder("/html/uploads") / "picture").touch()
    site.deploy(web=blog("one", hostname="other"))
    assert (html(site) / "config").exists()
    assert "at its first start (config)" in site.deploy(web=blog("two"))
    assert program(site) == "two"
    assert (site.running()[0].folder("/html/uploads") / "picture").exists()
    site.run("deploy stack shop --exit-on-change")
    site.run("deploy rollback shop")
    assert (program(site), (html(site) / "config").exists()) == ("one", True)


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_a_volume_that_has_no_name_yet_does_not_pass_its_program_on(
    site, monkeypatch, is_interrupted
):
    with monkeypatch.context() as earlier:
        earlier.setattr("provision.stacks.planning.volumes.is_above_data", lambda *_: False)
        site.deploy(web=blog("one", hostname="other"))
    program(site)
    if is_interrupted:
        with site.at("POST /services/.*/update"):
            assert site.attempt(site.compose(web=blog("two")))[0]
    site.deploy(web=blog("two"))
    assert program(site) == "two"
    assert html(site).parent.name.startswith("shop_web-")  # It is this image's own volume.


@pytest.mark.parametrize("name", ["program", "unknown"])
def test_other_files_stay_until_the_label_renews_the_volume(site, name):
    program(site, name)
    (plugin := html(site) / "plugin").touch()
    is_recognized = name == "program"
    output = site.run(site.compose(web=blog("two")), 2 if is_recognized else 0)
    assert (REFUSAL if is_recognized else STALE) in output
    assert "add the label `provision.renew: /html`" in output
    assert (html(site) / "plugin").exists()
    assert "stays behind" in site.deploy(web=blog("two", **RENEW))
    assert (program(site, name), plugin.exists()) == ("two", True)
    site.run("deploy stack shop --exit-on-change")


def test_a_renamed_service_keeps_the_volume_of_its_image(site):
    site.deploy(web=blog("one", **RENEW))
    folder = html(site)
    site.deploy(pages=blog("one", **RENEW))
    assert html(site) == folder


def test_a_stack_that_was_removed_is_warned_of_its_earlier_program(site):
    program(site)
    site.run("deploy rm shop --yes")
    assert STALE in site.deploy(web=blog("two"))


def test_a_program_in_a_volume_that_the_file_asks_for_stays_only_on_request(site):
    site.run(site.compose(web=blog("one", volumes=["/html"])) + " --delete-volumes")
    program(site)
    site.refuse(site.compose(web=blog("two", volumes=["/html"])), "`provision.renew: none` if")
    assert "warning" not in site.deploy(web=blog("two", volumes=["/html"], **KEEP))
    assert program(site) == "one"
    site.run("deploy rollback shop")


def test_a_database_keeps_its_volume_without_a_warning(site):
    site.deploy(web=blog("one", environment={}))
    program(site)
    assert STALE not in site.deploy(web=blog("two", environment={}))
    assert program(site) == "one"


def test_a_label_for_a_path_that_is_not_kept_is_named(site):
    output = site.deploy(web=blog("one", labels={"provision.renew": "/hmtl"}))
    assert "has no effect on /hmtl" in output


def test_an_open_file_in_a_mount_inside_the_volume_does_not_keep_the_old_program(site):
    holds_a_file = {"DATA": "/html/uploads"}
    site.deploy(web=blog("one", environment=holds_a_file))
    program(site)
    site.deploy(web=blog("two", environment=holds_a_file))
    assert program(site) == "two"


def test_a_volume_that_is_mounted_again_is_warned_of_its_earlier_program(site):
    program(site)
    plain = blog("one", volumes=["data:/html"], environment={})
    site.run(site.compose(web=plain) + " --delete-volumes")
    assert STALE in site.run(site.compose(web=blog("two")) + " --delete-volumes")
