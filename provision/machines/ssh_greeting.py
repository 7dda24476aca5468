"""Check whether an SSH server answers, and read its host key, without logging in."""

import base64
import socket

lazy from paramiko import SSHException, Transport

from provision.transport.known_hosts import fingerprint as blob_fingerprint
from provision.waiting import attempts

TIMEOUT = 5.0
"""Timeout in seconds for each step."""

NEW_MACHINE_TIMEOUT = 15.0
"""Seconds to wait for the greeting of a machine that is still booting on a busy host."""

_PREFERRED_KEY_TYPES = ("ssh-ed25519", "ecdsa-sha2-nistp256", "rsa-sha2-512", "rsa-sha2-256")


def ssh_problem(
    address: str, port: int, *, retry_for: float = 0.0, greeting_timeout: float = TIMEOUT
) -> str | None:
    """Return the reason why no SSH server answers, or None if one does.

    Parameters:
        retry_for: seconds during which to retry.
        greeting_timeout: seconds to wait for the greeting after the connection is established.
    """
    for _ in attempts(retry_for, 0.1):
        if not (problem := _try_once(address, port, greeting_timeout)):
            break
    return problem


def _try_once(address: str, port: int, greeting_timeout: float) -> str | None:
    try:
        with socket.create_connection((address, port), timeout=TIMEOUT) as connection:
            connection.settimeout(greeting_timeout)
            greeting = connection.recv(16)
    except OSError as error:
        return error.strerror or str(error)
    return None if greeting.startswith(b"SSH-") else f"unexpected greeting {greeting!r}"


def read_host_key(address: str, port: int) -> str:
    """Return the server's host key as ``type base64``.

    Raises:
        OSError: no SSH server answers.
    """
    connection = socket.create_connection((address, port), timeout=TIMEOUT)
    try:
        transport = Transport(connection)
    except BaseException:
        connection.close()
        raise
    try:
        options = transport.get_security_options()
        options.key_types = [kind for kind in _PREFERRED_KEY_TYPES if kind in options.key_types]
        transport.start_client(timeout=TIMEOUT)
        key = transport.get_remote_server_key()
    except (SSHException, EOFError) as error:
        raise OSError(f"the SSH handshake failed: {error}") from error
    finally:
        transport.close()
    return f"{key.get_name()} {key.get_base64()}"


def fingerprint(key: str) -> str:
    """Return the fingerprint, ``SHA256:...``, of a key given as ``type base64``."""
    return blob_fingerprint(base64.b64decode(key.split()[1]))
