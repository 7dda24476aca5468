"""Find foreign modules: modules that are not part of provision and that run unchanged.

They are in the folder ``library`` of a playbook or role, in collections, and in the installed
Ansible. The package ``runner.foreign`` runs them.

https://docs.ansible.com/ansible/latest/dev_guide/developing_locally.html
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Self

from provision.agent.spec import Spec
from provision.installed_ansible import how_to_install, installed_ansible
from provision.playbook.collections import BUILTIN, Collections, follow_redirects, split_name
from provision.templating.plugins import PLUGINS

LIBRARY = "ansible.legacy"
"""The collection name that Ansible uses for modules outside of any collection."""
_IGNORED_SUFFIXES = frozenset(
    {".bak", ".ini", ".md", ".orig", ".pyc", ".pyo", ".rst", ".swp", ".txt", ".yaml", ".yml"}
)

_BY_COLLECTION = {
    "ansible.builtin": "expect iptables mount_facts rpm_key subversion sysvinit yum_repository",
    "ansible.posix": "acl at firewalld firewalld_info patch seboolean selinux",
    "community.crypto": "acme_certificate openssl_certificate openssl_csr openssl_dhparam "
    "openssl_pkcs12 openssl_privatekey openssl_publickey x509_certificate",
    "community.docker": "docker_compose docker_compose_v2 docker_login docker_plugin docker_stack",
    "community.general": "alternatives apache2_module apk archive bower bundler bzr capabilities "
    "composer cpanm dconf filesystem flatpak gem git_config github_release gitlab_runner hg "
    "homebrew htpasswd interfaces_file iptables_state java_cert java_keystore jenkins_job "
    "jenkins_plugin ldap_entry locale_gen logrotate lvg lvol macports make mail maven_artifact "
    "monit nmcli npm opkg osx_defaults pacman pam_limits pamd parted pear pipx pkgin pkgng "
    "portage read_csv redhat_subscription redis sefcontext selinux_permissive slack snap "
    "ssh_config sudoers supervisorctl svr4pkg telegram terraform ufw urpmi xattr xfconf xml yarn "
    "zfs zypper zypper_repository",
    "community.mongodb": "mongodb_user",
    "community.mysql": "mysql_db mysql_info mysql_query mysql_replication mysql_role mysql_user "
    "mysql_variables",
    "community.postgresql": "postgresql_db postgresql_ext postgresql_ping postgresql_privs "
    "postgresql_query postgresql_set postgresql_user",
    "community.rabbitmq": "rabbitmq_plugin rabbitmq_user rabbitmq_vhost",
    "containers.podman": "podman_container podman_image podman_network podman_volume",
    "kubernetes.core": "helm k8s k8s_info",
}
"""Well-known modules that playbooks name without their collection.

An installed Ansible knows all such modules. This list is for machines without Ansible.
"""
_COLLECTION_OF = {name: home for home, names in _BY_COLLECTION.items() for name in names.split()}
KNOWN_COLLECTIONS = frozenset({*_BY_COLLECTION, "ansible.windows"})


class ForeignSpec(Spec):
    """The Spec of a module that checks its parameters itself.

    Parameters:
        name: the full name.
        path: the module's file.
        action: the name of the action plugin that runs the module, or None.
        refusal: the reason why provision cannot run the module, or "".
        hint: what to do about the refusal.
    """

    path: Path
    action: str | None
    refusal: str
    hint: str | None

    def __new__(
        cls,
        name: str,
        *,
        path: Path = Path(),
        action: str | None = None,
        refusal: str = "",
        hint: str | None = None,
    ) -> Self:
        spec = super().__new__(
            cls,
            name=name,
            summary="Not part of provision, which runs it unchanged.",
            collection=split_name(name)[0],
            diff=True,
        )
        spec.path, spec.action, spec.refusal, spec.hint = path, action, refusal, hint
        return spec

    @property
    def fqcn(self) -> str:
        return self.name


class ForeignModules:
    """Find modules that are not part of provision."""

    def __init__(self, collections: Collections) -> None:
        self.collections = collections
        self._library: list[Path] = []
        self._action_plugins: list[Path] = []
        self._projects: list[Path] = []
        self._specs: dict[str, ForeignSpec | None] = {}
        self._library_files: dict[str, Path] = {}
        self._action_files: dict[str, Path] = {}

    def add(self, folder: Path) -> None:
        """Add the modules and plugins in the folder of a playbook or role."""
        PLUGINS.add(folder)
        PLUGINS.collection_folder = self.collections.plugin_folder
        if folder not in self._projects:
            self._projects.append(folder)
            if (folder / "library").is_dir() or (folder / "action_plugins").is_dir():
                self._read_library()
                self._specs.clear()

    def set_path(
        self,
        collections: Sequence[Path] | None,
        library: Sequence[Path],
        action_plugins: Sequence[Path] = (),
    ) -> None:
        """Set the folders that ansible.cfg names.

        Parameters:
            collections: folders of collections. None keeps the default.
            library: folders of modules, which come after those of playbooks and roles.
            action_plugins: folders of action plugins, with the same precedence as ``library``.
        """
        if collections is not None:
            self.collections.set_path(collections)
        self._library = [folder.expanduser() for folder in library]
        self._action_plugins = [folder.expanduser() for folder in action_plugins]
        self._read_library()
        self._specs.clear()

    @property
    def utilities(self) -> list[Path]:
        """Return the ``module_utils`` folders of playbooks and roles."""
        return [path for folder in self._projects if (path := folder / "module_utils").is_dir()]

    def in_library(self, name: str) -> ForeignSpec | None:
        """Return a module from ``library`` or ``action_plugins`` by its short name.

        Such a module takes precedence over all other modules with this name.
        """
        action = self._action_files.get(name)
        path = self._library_files.get(name) or action
        if path is None:
            return None
        full_name = f"{LIBRARY}.{name}"
        if full_name not in self._specs:
            self._specs[full_name] = _spec(full_name, path, name if action else None)
        return self._specs[full_name]

    def current_name(self, name: str) -> str:
        """Return the current full name of a module, which may have moved."""
        full_name = name if split_name(name)[0] else f"{BUILTIN[0]}.{name}"
        current, _ = follow_redirects(self.collections, "modules", full_name)
        return current

    def find(self, name: str) -> ForeignSpec | None:
        """Return a module of a collection or of ansible-core by its ``current_name``."""
        if name not in self._specs:
            self._specs[name] = self._find(name)
        return self._specs[name]

    def missing(self, name: str) -> ForeignSpec | None:
        """Return a Spec for a module that is not installed, but probably exists elsewhere.

        Its ``hint`` names what to install. Return None if no such module is known.

        Parameters:
            name: the module's ``current_name``.
        """
        collection, short = split_name(name)
        if collection in BUILTIN:
            collection = known_collection(short)
        _, route = follow_redirects(self.collections, "modules", name)
        not_installed = collection and self._plugin_folders(collection) is None
        if not not_installed and not route.removed:
            return None
        return ForeignSpec(
            f"{collection}.{short}",
            refusal=f"there is no module '{collection}.{short}' here",
            hint=f"{collection} no longer has it: {route.removed}"
            if route.removed
            else how_to_install(collection),
        )

    def siblings(self, name: str) -> list[str]:
        """Return the short names of all modules in the collection of a full name."""
        folders = self._plugin_folders(split_name(name)[0])
        return [file.stem for file in folders[0].glob("*.py")] if folders else []

    def _find(self, name: str) -> ForeignSpec | None:
        collection, short = split_name(name)
        folders = self._plugin_folders(collection)
        if folders is None:
            return None
        modules, actions = folders
        path = _module_file(modules, short)
        plugin = actions / (short.replace(".", "/") + ".py")
        route = self.collections.route("modules", collection, short)
        action = route.action or self.collections.route("action", collection, short).redirect
        if not action and plugin.is_file():
            action = name
        if path is None:
            if not plugin.is_file():
                return None
            path = plugin  # an action plugin without a module
        return _spec(name, path, action)

    def _plugin_folders(self, collection: str) -> tuple[Path, Path] | None:
        """Return the folders of a collection's modules and action plugins, or None."""
        if collection in BUILTIN:
            ansible = installed_ansible()
            if ansible is None:
                return None
            return ansible.core / "modules", ansible.core / "plugins" / "action"
        path = self.collections.find(collection)
        return (path / "plugins" / "modules", path / "plugins" / "action") if path else None

    def _read_library(self) -> None:
        projects = self._projects
        self._library_files = _files_by_name(
            [*(project / "library" for project in projects), *self._library]
        )
        self._action_files = _files_by_name(
            [*(project / "action_plugins" for project in projects), *self._action_plugins]
        )


def known_collection(name: str) -> str:
    """Return the collection of a well-known module by its short name, or ""."""
    return _COLLECTION_OF.get(name) or ("ansible.windows" if name.startswith("win_") else "")


def _module_file(folder: Path, short: str) -> Path | None:
    stem = folder / short.replace(".", "/")
    for path in (stem.with_name(stem.name + ending) for ending in (".ps1", ".py", "")):
        if path.is_file():
            return path
    return None


def _files_by_name(folders: Sequence[Path]) -> dict[str, Path]:
    """Return the plugin files in the folders by name. Earlier folders take precedence.

    The file of a deprecated plugin begins with an underscore, which is not part of its name.
    """
    files: dict[str, Path] = {}
    for folder in folders:
        if folder.is_dir():
            for file in sorted(folder.iterdir(), key=lambda path: (path.name[0] == "_", path)):
                is_plugin = file.suffix not in _IGNORED_SUFFIXES and not file.name.startswith(
                    (".", "__")
                )
                if is_plugin and file.is_file():
                    files.setdefault(file.stem.removeprefix("_"), file)
    return files


def _spec(name: str, path: Path, action: str | None) -> ForeignSpec:
    refusal, hint = "", None
    if path.suffix == ".ps1":
        refusal, hint = f"'{name}' is for Windows", "provision's nodes run Linux"
    elif action is not None and installed_ansible() is None:
        refusal = f"'{name}' needs ansible-core on this machine for its action plugin"
        hint = how_to_install("ansible.builtin")
    return ForeignSpec(name, path=path, action=action, refusal=refusal, hint=hint)
