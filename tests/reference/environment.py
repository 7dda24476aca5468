"""Generate docs/reference/environment.md. A test compares these tables with the source."""

import textwrap
from collections.abc import Iterator

from provision.invocation.known_settings import SETTINGS
from tests.reference.markdown import NOTE, table

SECTIONS = {
    "provision": {
        "PROVISION_CLUSTER": "Name of the cluster, unless `--cluster` is given.",
        "PROVISION_DIR": "The only folder in which to keep and look for the "
        "[state of clusters](../clusters.md#state-and-secrets).",
        "PROVISION_PASSPHRASE": "Passphrase of an [exported cluster](../sharing.md), and of "
        "backups without a password of their own.",
        "RESTIC_REPOSITORY": "Place of a cluster's [backups](../backups.md).",
        "RESTIC_REPOSITORY_FILE": "File that names this place, unless `RESTIC_REPOSITORY` is set.",
        "RESTIC_PASSWORD": "Password of the backups. restic's other variables apply too, except "
        "for its host name, progress rate and source repository.",
        "CONSUL_HTTP_ADDR CONSUL_HTTP_TOKEN": "Address and token for "
        "[Consul modules](consul-agents.md#tokens-in-playbooks) that run on this machine.",
        "PROVISION_PULL": "`never` keeps `provision test` from pulling the "
        "[images of platforms](../molecule.md#platforms), and makes `deploy example` refuse "
        "[Traefik's own image](deployments.md#traefiks-image) if the nodes lack it. "
        "`image registry` likewise refuses an [upgrade](deployments.md#the-clusters-registry). "
        "The default is `missing`.",
        "TRAEFIK_IMAGE TRAEFIK_ROUTES TRAEFIK_PORT TRAEFIK_ACME_EMAIL": "Some of the "
        "[variables of the Traefik example](deployments.md#traefiks-variables).",
        "PROVISION_REGISTRY": "Registry, optionally with a path, that replaces Docker Hub for "
        "[node images](../node-images.md).",
        "PROVISION_DEBIAN_ARCHIVE": "URL of Debian's archive, for "
        "[releases that mirrors have dropped](drivers.md).",
        "PROVISION_UBUNTU_MIRROR": "Mirror of Ubuntu's packages, for "
        "[node images and boxes](drivers.md#ubuntu).",
        "PROVISION_CLOUD_IMAGES": "Mirror of Debian's cloud images, for [VMs](../machines.md).",
        "PROVISION_UBUNTU_CLOUD_IMAGES": "Mirror of Ubuntu's cloud images.",
        "PROVISION_HIDE_SECRETS": "`0` shows the [values of vaults and prompts]"
        "(runner.md#values-of-vaults-and-prompts), and the diffs of the tasks that use them.",
        "PROVISION_SUBSTITUTES": "File with a rehearsal's "
        "[substitutes for the vault](../ci.md#substitutes-for-the-vault), or `off` to use the "
        "vault. The default is `vault-substitutes.yml`.",
        "PROVISION_OVERWRITE": "`1` lets a [rehearsal](inventories.md#data-of-real-hosts) replace "
        "fetched files.",
        "PROVISION_OFFLINE_PROGRAMS": "Programs that a rehearsal may start on this machine with a "
        "server's name or address, because they do not connect. Separate them with commas.",
        "PROVISION_AS_ANSIBLE": "`1` runs `provision play` "
        "[as strictly as Ansible](compatibility.md#run-as-strictly-as-ansible).",
        "PROVISION_PARENT": "Set by `node upgrade --playbook`, so that the playbook's commands do "
        "not wait for its [lock](design.md#commands-at-the-same-time).",
    },
    "Folders and terminal": {
        "XDG_STATE_HOME": "Replaces `~/.local/state`, which has the state of clusters.",
        "XDG_DATA_HOME": "Replaces `~/.local/share`, which has backups.",
        "XDG_CACHE_HOME": "Replaces `~/.cache`, which has downloads and compiled templates.",
        "PROVISION_TEMPLATE_CACHE": "Absolute path of the folder for "
        "[compiled templates](performance.md#the-template-cache), or `off`.",
        "MOLECULE_ENV_FILE": "Replaces `.env.yml`, which has the variables of Molecule scenarios.",
        "TMPDIR": "Folder for temporary files. If it is set, base images are built there and not "
        "in memory.",
        "NO_COLOR": "Any text turns colors off.",
        "TERM": "`dumb` turns colors and live progress off.",
        "SHELL": "Shell for which `provision env` prints commands, unless `--shell` is given.",
        "PATH": "Folders in which to look for programs such as `docker`, `ssh` and `vagrant`.",
        "SUDO_UID": "Under `sudo`, a `.provision` folder of this user is trusted too.",
        "VIRTUAL_ENV": "Selects the command that errors suggest for installing an extra.",
    },
    "Network": {
        "http_proxy https_proxy no_proxy HTTP_PROXY HTTPS_PROXY NO_PROXY": "[Proxies]"
        "(../node-images.md) for downloads, on this machine and on nodes. Lower case wins.",
        "SSH_AUTH_SOCK": "SSH agent whose keys are tried.",
    },
    "Docker and Vagrant": {
        "DOCKER_HOST DOCKER_CONTEXT": "Docker Engine that runs container nodes, as for `docker`.",
        "DOCKER_TLS_VERIFY DOCKER_CERT_PATH": "TLS for `DOCKER_HOST`, and the folder of its files.",
        "DOCKER_CONFIG": "Replaces `~/.docker`, which has contexts and logins of registries.",
        "DOCKER_BUILDKIT": "With 0, `deploy stack --build` uses the classic builder where it can.",
        "COMPOSE_FILE COMPOSE_ENV_FILES COMPOSE_DISABLE_ENV_FILE": "Choose the "
        "[files of a stack](compose.md#files-and-variables).",
        "DOCKER_MACHINE_NAME": "Set by `provision env`. While it is set, `DOCKER_HOST` and "
        "`DOCKER_CONTEXT` are ignored for new nodes, so that none is created inside a node.",
        "VAGRANT_SERVER_URL": "Catalog of boxes. With it, `--image` can name a box that Vagrant "
        "does not have yet.",
        "VAGRANT_EXPERIMENTAL": "Passed on to Vagrant, with `disks` added.",
        "NODES CPUS MEMORY DISK BOX SUBNET LIBVIRT_DRIVER": "Read by a plain `vagrant up`, not by "
        "the command.",
        "SOURCE_DATE_EPOCH": "Time stamp for the disk of `provision image box`.",
    },
    "Continuous integration": {
        "GITHUB_STEP_SUMMARY": "The file to which `rehearse --since` adds its report.",
        "GITHUB_ACTIONS": "Makes `play` and `verify` print problems as annotations for GitHub, "
        "and all commands [escape other workflow commands]"
        "(security.md#the-log-of-github-actions).",
        "GITHUB_WORKSPACE CI_PROJECT_DIR": "Folder to which paths in annotations and code quality "
        "reports are relative.",
        "RUNNER_TEMP": "Folder of the scripts of GitHub's steps, by which provision finds the log.",
        "PYTHON3": "Interpreter of a new `.venv` for `make` and the CI templates. If it is older "
        "than Python 3.15, they find or download another one.",
        "PYTEST_ADDOPTS": "Further options for the pytest run of `provision verify`.",
        "PROVISION_LIKE PROVISION_JOB PROVISION_UP PROVISION_TEST PROVISION_PLAY "
        "PROVISION_REHEARSE PROVISION_SINCE PROVISION_FOLDER PROVISION_REPOSITORY": "Read by the "
        "[CI templates](../ci.md), not by the command.",
        "PROVISION_ACCESS": "The export of a [drift job](../ci.md#detect-drift). If it is set, "
        "`play` and `run` use the imported logins for the nodes among the hosts of `ansible.cfg`.",
    },
    "Stacks": {
        "WEB_PAGE WEB_IMAGE WEB_ACCOUNTS": "Page, image and accounts of the "
        "[example](../stacks.md#try-the-web-example) `web`. Your own Compose files can refer to "
        "any variable.",
    },
    "Ansible": {
        "ANSIBLE_CONFIG": "Path of `ansible.cfg`, or of its folder.",
        "ANSIBLE_HOME": "Ansible's folder. `--runner ansible-playbook` searches its `collections`, "
        "and the installation of requirements uses its `galaxy_token`.",
        "ANSIBLE_GALAXY_TOKEN_PATH": "Another file with the token for installing requirements.",
    },
}
"""Maps each heading to its rows. A row's key has one or more names, separated by spaces."""


def names() -> set[str]:
    """Return the names of all variables on the page."""
    rows = (row for section in SECTIONS.values() for row in section)
    return {name for row in rows for name in row.split()} | {s.variable for s in SETTINGS}


def page() -> Iterator[str]:
    """Yield the lines of the page."""
    yield from ("# Environment variables", "", NOTE)
    yield "provision reads these variables on the machine that runs it. The settings of a cluster"
    yield "belong in [`provision.yaml`](provision-yaml.md)."
    for heading, rows in SECTIONS.items():
        yield from ("", f"## {heading}", "")
        yield from table(
            ("variable", "effect"),
            ((", ".join(f"`{name}`" for name in row.split()), text) for row, text in rows.items()),
        )
    yield "\nThese variables override [`ansible.cfg`](runner.md#ansiblecfg):\n"
    yield textwrap.fill(", ".join(sorted(f"`{setting.variable}`" for setting in SETTINGS)), 120)
