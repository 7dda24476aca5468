"""Read passwords from files, scripts and the terminal, as ansible-playbook does."""

import os
import subprocess
import sys
from pathlib import Path

from provision import processes, text_files
from provision.errors import UsageError
from provision.invocation.ansible_cfg import AnsibleSettings
from provision.printing import ask_password
lazy from provision.inventory.vault import Vault

_DEFAULT_ID = "default"
_PROMPT_SOURCE = "prompt"


def configured_vault(configured: AnsibleSettings) -> Vault | None:
    """Return a vault with the passwords that ansible.cfg names, or None."""
    file = configured.get("vault_password_file")
    vault_ids = configured.get("vault_identity_list", ())
    return vault_from((file,) if file else (), vault_ids, configured.get("ask_vault_pass", False))


def vault_from(
    vault_files: tuple[str, ...], vault_ids: tuple[str, ...], ask_vault_pass: bool
) -> Vault | None:
    """Return a vault with the passwords that these options name, or None.

    Raises:
        UsageError: a file cannot be read, a script fails, or a password is empty.
    """
    sources: list[tuple[str, str]] = []
    for vault_id in vault_ids:
        name, _, source = vault_id.rpartition("@")
        sources.append((name if "@" in vault_id else _DEFAULT_ID, source))
    sources += [(_DEFAULT_ID, file) for file in vault_files]
    if ask_vault_pass:
        sources.append((_DEFAULT_ID, _PROMPT_SOURCE))
    if not sources:
        return None
    passwords: dict[str, str] = {}
    for number, (name, source) in enumerate(sources, 1):
        passwords[f"{name}-{number}" if name in passwords else name] = _password(name, source)
    return Vault(passwords)


def _password(name: str, source: str) -> str:
    if source == _PROMPT_SOURCE:
        label = "Vault password" + ("" if name == _DEFAULT_ID else f" ({name})")
        return prompt(label, "--vault-password-file")
    return password_from(source, "vault", name)


def prompt(label: str, option: str, default: str | None = None) -> str:
    """Ask for a password. Raises UsageError, with a hint at an option, if nobody can answer."""
    try:
        return ask_password(label, default)
    except EOFError:
        if sys.stdin.isatty():
            raise
        raise UsageError(
            f"cannot ask for the {label}, because standard input is not a terminal",
            hint=f"use {option} FILE",
        ) from None


def password_from(source: str, kind: str, name: str = _DEFAULT_ID) -> str:
    """Return a password from a file, or from a script that prints it.

    Parameters:
        kind: the purpose of the password, for messages.
        name: the vault ID to pass to ``*-client`` scripts.

    Raises:
        UsageError: the file cannot be read, the script fails, or the password is empty.
    """
    if source == "-" and kind in ("become", "connection") and not Path(source).exists():
        source = "/dev/stdin"
    try:
        path = Path(source).expanduser()
        is_missing = path.is_dir() or not path.exists()
    except OSError, RuntimeError, ValueError:  # The text is not a valid path.
        is_missing = True
    if is_missing:
        raise UsageError(f"the {kind} password file {source} does not exist")
    if path.is_file() and os.access(path, os.X_OK):
        password = _from_script(path, kind, name)
    else:
        password = _from_file(path, kind)
    if not password:
        raise UsageError(f"the {kind} password from {source} is empty")
    return password


def _from_file(path: Path, kind: str) -> str:
    try:
        return text_files.read_bytes(path).decode().replace("\r\n", "\n").strip()
    except (OSError, UnicodeDecodeError) as error:
        reason = getattr(error, "strerror", None) or "the file is not UTF-8 text"
        raise UsageError(f"cannot read the {kind} password file {path}: {reason}") from None


def _from_script(path: Path, kind: str, name: str) -> str:
    """Return the output of a script. As in Ansible, scripts named ``*-client`` get the vault ID."""
    command = [str(path.absolute())]
    if path.stem.endswith("-client"):
        command += ["--vault-id", name]
    try:
        process = processes.run(
            command, stdin=processes.INHERIT, stdout=subprocess.PIPE, text=True, check=True
        )
    except OSError as error:
        raise UsageError(
            f"cannot run the {kind} password script {path}: {error.strerror}",
            hint=f"run `chmod -x {path}` if the file contains the password itself",
        ) from None
    except subprocess.CalledProcessError as error:
        raise UsageError(
            f"the {kind} password script {path} failed with exit code {error.returncode}"
        ) from None
    return str(process.stdout).strip()
