"""Log in to an SSH server with keys, ssh-agent or a password."""

import io
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any

lazy from cryptography.exceptions import UnsupportedAlgorithm
lazy from cryptography.hazmat.primitives import serialization
lazy from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
lazy from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
lazy from paramiko import (
    Agent,
    AuthenticationException,
    BadAuthenticationType,
    ECDSAKey,
    Ed25519Key,
    PasswordRequiredException,
    PKey,
    RSAKey,
    SSHException,
    Transport,
)
lazy from paramiko.pkey import UnknownKeyType

from provision.errors import LoginRefused, Unreachable
from provision.transport.route import Hop
from provision.transport.target import PrivateKey

PASSPHRASE_MISSING = "needs a passphrase"
PASSPHRASE_WRONG = "needs a passphrase, and the password does not decrypt it"


def authenticate(transport: Transport, hop: Hop, host: str) -> None:
    """Try the hop's keys, then the keys in ssh-agent, then the password.

    Raises:
        Unreachable: the server refused all of them. The message lists what was tried.
        TimeoutError: the server did not answer.
        paramiko.SSHException: the server closed the connection.
    """
    tried: list[str] = []
    accepted_methods: list[str] = []
    for label, key in _keys(hop, tried):
        try:
            further_methods = transport.auth_publickey(hop.user, key)
        except BadAuthenticationType as error:
            accepted_methods = error.allowed_types
            break
        except AuthenticationException as error:
            _raise_if_timeout(error)
            if not transport.is_active():
                raise _refused(hop, host, [*tried, label], ["fewer attempts"]) from error
            tried.append(label)
            continue
        if not further_methods:
            return
        accepted_methods = further_methods
        break
    if hop.password is not None:
        try:
            if not transport.auth_password(hop.user, hop.password):
                return
        except BadAuthenticationType as error:
            accepted_methods = error.allowed_types
        except AuthenticationException as error:
            _raise_if_timeout(error)
        tried.append("the password")
    raise _refused(hop, host, tried, accepted_methods)


def _raise_if_timeout(error: AuthenticationException) -> None:
    """Raise TimeoutError for a server that did not answer. Paramiko reports it as a refusal."""
    if "timeout" in str(error).lower():
        raise TimeoutError("the server does not answer the login request") from None


def _keys(hop: Hop, tried: list[str]) -> Iterator[tuple[str, PKey]]:
    if hop.private_key is not None:
        key, problem = _parse(hop.private_key)
        if key is not None:
            yield "ansible_private_key", key
        else:
            tried.append(f"ansible_private_key ({problem})")
    has_locked_key = False
    for path in hop.key_files:
        key, problem = _load(path, hop.password)
        if key is not None:
            yield str(path), key
        else:
            tried.append(f"{path} ({problem})")
            has_locked_key = has_locked_key or problem in (PASSPHRASE_MISSING, PASSPHRASE_WRONG)
    # ssh-agent may have an unlocked copy of a passphrase-protected key.
    if hop.use_agent or has_locked_key:
        for agent_key in Agent().get_keys():
            # Paramiko signs before it asks, so an unrelated security key would wait for a touch.
            if hop.password is not None and agent_key.get_name().startswith("sk-"):
                continue
            yield f"ssh-agent's {agent_key.comment or agent_key.get_name()}", agent_key


def _parse(key: PrivateKey) -> tuple[PKey | None, str]:
    """Return a key for Paramiko, or the reason why it cannot be used."""
    data = key.text.strip().encode() + b"\n"
    load: Any = serialization.load_pem_private_key
    if b"BEGIN OPENSSH" in data:
        load = serialization.load_ssh_private_key
    try:
        return _for_paramiko(load(data, None)), ""
    except ValueError, UnsupportedAlgorithm:
        return None, "is not a readable private key"
    except TypeError:
        if not key.passphrase:
            return None, "needs ansible_private_key_passphrase"
    try:
        return _for_paramiko(load(data, key.passphrase.encode())), ""
    except ValueError, UnsupportedAlgorithm:
        return None, "ansible_private_key_passphrase does not decrypt it"


def _for_paramiko(key: Any) -> PKey:
    """Convert a key of the package cryptography. Raises ValueError for other types than SSH's."""
    if isinstance(key, rsa.RSAPrivateKey):
        return RSAKey(key=key)
    if isinstance(key, ec.EllipticCurvePrivateKey):
        text = key.private_bytes(Encoding.PEM, PrivateFormat.TraditionalOpenSSL, NoEncryption())
        return ECDSAKey.from_private_key(io.StringIO(text.decode()))
    if isinstance(key, ed25519.Ed25519PrivateKey):
        text = key.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption())
        return Ed25519Key.from_private_key(io.StringIO(text.decode()))
    raise ValueError("the type of the key is not supported")


def _load(path: Path, password: str | None) -> tuple[PKey | None, str]:

    # The type stubs expect str, but the function expects bytes.
    passphrases: list[Any] = [None, password.encode()] if password else [None]
    for passphrase in passphrases:
        try:
            return PKey.from_path(path, passphrase), ""
        except FileNotFoundError:
            return None, "does not exist"
        except OSError as error:
            return None, error.strerror or str(error)
        except TypeError, PasswordRequiredException:
            continue
        except ValueError, SSHException, UnknownKeyType, UnsupportedAlgorithm:
            if passphrase is None:
                return None, "is not a readable private key"
    return None, PASSPHRASE_WRONG if password else PASSPHRASE_MISSING


def _refused(hop: Hop, host: str, tried: list[str], accepted_methods: list[str]) -> Unreachable:
    offered = ", ".join(tried) if tried else "nothing: no key was found and no password given"
    suffix = f" The server accepts: {', '.join(accepted_methods)}." if accepted_methods else ""
    is_node = any(Path(key).with_name("state.json").exists() for key in hop.key_files)
    first = "run `provision status`, which looks for another login; or " if is_node else ""
    return LoginRefused(
        f"{hop.where}: permission denied. Tried {offered}.{suffix}",
        host=host,
        hint=f"{first}check the user name, {_authorize_key_hint(hop)}, or set "
        "ansible_ssh_private_key_file; add a key with a passphrase to ssh-agent (ssh-add)",
    )


def _authorize_key_hint(hop: Hop) -> str:
    """Describe how to install the first key on the host."""
    authorized_keys = f"{hop.user}'s ~/.ssh/authorized_keys there"
    if not hop.key_files:
        return f"put a public key into {authorized_keys}"
    line = f"ssh-keygen -y -f {shlex.quote(str(hop.key_files[0]))}"
    return f"put the line that `{line}` prints into {authorized_keys}"
