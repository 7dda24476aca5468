"""The job that `init` writes rehearses a repository with a vault and requirements."""

import os
import subprocess
import sys
import tarfile
import uuid
from pathlib import Path

import pytest
import yaml

from provision.inventory import Vault
from tests.compat import ansible_venv
from tests.integration.cluster.rehearsal.random_projects import git

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.timeout(600)]

SCRIPT = Path(__file__).parents[4] / "ci" / "provision.sh"
SECRET = Vault({"default": "password"}).encrypt("vault_db_password: real")
TASKS = """
- copy: {content: "{{ db_password }}", dest: /etc/db-password}
- copy: {src: tls.key, dest: /etc/tls.key}
"""


def test_the_job_of_init_passes_with_substitutes_and_a_required_role(tmp_path):
    files = {
        "role/meta/main.yml": "dependencies: []",
        "role/tasks/main.yml": TASKS,
        "shop/ansible.cfg": "[defaults]\ninventory = hosts\nvault_password_file = .password\n",
        "shop/hosts": "web ansible_host=198.51.100.11 ansible_user=root",
        "shop/group_vars/all/vars.yml": "db_password: '{{ vault_db_password }}'",
        "shop/group_vars/all/vault.yml": SECRET,
        "shop/files/tls.key": SECRET,
        "shop/requirements.yml": f"- {{name: acme.db, src: 'file://{tmp_path}/role.tar.gz'}}",
        "shop/main.yml": "- {hosts: all, gather_facts: false, roles: [acme.db]}",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    with tarfile.open(tmp_path / "role.tar.gz", "w:gz") as archive:
        archive.add(tmp_path / "role", "role")
    programs = (Path(sys.executable).parent, ansible_venv.program("ansible-galaxy").parent)
    environment = os.environ | {
        "PATH": os.pathsep.join([*map(str, programs), os.environ["PATH"]]),
        "PROVISION_DIR": str(tmp_path / "state"),
        "PROVISION_CLUSTER": f"t{uuid.uuid4().hex[:6]}",
        "PROVISION_UP": "--cpus 1 --memory 1024",
    }

    def run(*command):
        process = subprocess.run(
            command, cwd=tmp_path / "shop", env=environment, capture_output=True, text=True
        )
        assert process.returncode == 0, process.stdout + process.stderr
        return process.stdout

    run("provision", "init", "shop", "--with", "gitlab")
    job = yaml.safe_load((tmp_path / "shop/.gitlab-ci.yml").read_text())["variables"]
    git(tmp_path / "shop", "init", "--quiet")
    git(tmp_path / "shop", "add", ".")
    git(tmp_path / "shop", "commit", "--message=base")
    (tmp_path / "shop/group_vars/all/vars.yml").write_text("db_password: x{{ vault_db_password }}")
    assert job["PROVISION_SINCE"] == "$CI_MERGE_REQUEST_DIFF_BASE_SHA"
    environment |= job | {"PROVISION_SINCE": "HEAD"}
    try:
        output = run(SCRIPT, "test", job["PROVISION_PLAY"])
        content = run("provision", "run", "web", "-a", "cat /etc/db-password /etc/tls.key")
    finally:
        run(SCRIPT, "clean")
    assert "replace the secrets in files/tls.key, group_vars/all/vault.yml" in output
    assert "## Passed: 1 change on 1 host" in (tmp_path / "shop/reports/changes.md").read_text()
    assert "xsubstitute1substitute for tls.key" in content
