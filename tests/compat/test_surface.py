"""Compare what ansible-core offers with what provision accepts, so that a new gap shows up."""

import json
import re
import subprocess
from pathlib import Path

import pytest

from provision.errors import TemplateError
from provision.installed_ansible import NEWEST_FOLLOWED, OLDEST_FOLLOWED
from provision.invocation.known_settings import SETTINGS, is_decisive, is_known
from provision.playbook.keywords import keywords_of
from provision.runner.catalog import catalog
from provision.templating.environment import native_environment
from provision.templating.lookups import find_lookup
from tests.compat import ansible_venv

NO_GAPS = {
    "role keyword role",  # the role's name
    "defaults.inventory is a pathlist",  # read as a list of paths, unless it lists hosts
    # The code that uses these two converts them.
    "defaults.fact_caching_connection is a string",
    "defaults.python_module_rlimit_nofile is a string",
}
WITHOUT_EFFECT_ON_RESULTS = """
    colors.* .*warning.* .*cow.* .*debug.* display_.* .*_plugins .*syslog.* .*log_.* .*cache.*
    .*retry_files.* home editor pager playbook_dir docsite_root_url verbose_to_stderr context export
    max_diff_size bin_ansible_callbacks keep_remote_files module_args module_name ssh_agent.*
    vault_identity vault_encrypt_identity collections_on_ansible_version_mismatch
    allow_unsafe_lookups error_on_undefined_vars jinja2_native dont_type_filters su
    validate_action_group_metadata network_group_modules win_async_startup_timeout testing.*
    ignore_extensions ignore_patterns _.*
"""
ONLY_DECIDE_WHETHER_A_TASK_FAILS = """
    allow_embedded_templates collections_scan_sys_path invalid_task_attribute_failed
    jinja2_extensions module_ignore_exts module_strict_utf8_response module_utils vault_id_match
    special_context_filesystems
"""
KINDS = {
    **dict.fromkeys(("str", "string"), ("text",)),
    **dict.fromkeys(("bool", "boolean"), ("flag",)),
    **dict.fromkeys(("int", "integer"), ("number", "limit", "count")),
    "list": ("list",),
    "path": ("path",),
    "pathspec": ("paths",),
}


@pytest.fixture(scope="module", params=["oldest", pytest.param("newest", marks=pytest.mark.long)])
def is_newest(request):
    return request.param == "newest"


def gaps(surface):
    for level, names in surface["keywords"].items():
        yield from (f"{level} keyword {name}" for name in names if name not in keywords_of(level))
    modules = catalog()
    for module, names in surface["modules"].items():
        spec = modules.own(module)
        if spec is None or modules.is_open_ended(spec):  # Ansible's own module runs.
            continue
        known = {name for param in spec.params for name in (param.name, *param.aliases)}
        known |= {*dict(spec.refused), "free_form", "free-form"}
        yield from (f"{module}.{name}" for name in names if name not in known)
    for setting in SETTINGS:
        name = f"{setting.section}.{setting.key}"
        kind = surface["settings"].get(name)
        if kind and setting.kind not in KINDS.get(kind, ()):
            yield f"{name} is a {kind}"
    harmless = "|".join((WITHOUT_EFFECT_ON_RESULTS + ONLY_DECIDE_WHETHER_A_TASK_FAILS).split())
    for name in surface["settings"]:
        section, _, key = name.partition(".")
        is_harmless = re.fullmatch(harmless, key) or re.fullmatch(harmless, name)
        if not (is_known(section, key) or is_decisive(key) or is_harmless):
            yield f"{name} is neither applied nor refused"
    environment = native_environment()
    for kind, known in (("filters", environment.filters), ("tests", environment.tests)):
        yield from (f"{kind}.{name}" for name in surface[kind] if name not in known)
    for name in surface["lookups"]:
        try:
            find_lookup(name)
        except TemplateError:
            yield f"lookups.{name}"


def test_provision_has_the_keywords_parameters_and_plugins_of_ansible_core():
    python = ansible_venv.program("python", newest=True)
    program = Path(__file__).with_name("surface.py")
    result = subprocess.run([python, "-I", program], capture_output=True, text=True, input="")
    assert result.returncode == 0, result.stderr
    surface = json.loads(result.stdout)
    assert len(surface["modules"]) > 60
    assert sorted(set(gaps(surface)) - NO_GAPS) == []


def test_the_tested_releases_are_those_that_provision_follows(is_newest):
    major, minor = NEWEST_FOLLOWED if is_newest else OLDEST_FOLLOWED
    assert ansible_venv.version(newest=is_newest).startswith(f"ansible-core {major}.{minor}.")
