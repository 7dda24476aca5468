"""The system's libxcrypt, with which Ansible hashes passwords where it is installed.

It takes a given salt as random bytes, and encodes them. The hash therefore has another salt.
"""

import ctypes
import functools

_FILES = ("libcrypt.so.2", "libcrypt.so.1", "/opt/homebrew/opt/libxcrypt/lib/libcrypt.dylib")
_SIZE = 32_768
"""The size of the library's ``struct crypt_data``."""


@functools.cache
def library() -> ctypes.CDLL | None:
    for file in _FILES:
        try:
            found = ctypes.CDLL(file)
            found.crypt_gensalt_rn.restype = found.crypt_rn.restype = ctypes.c_char_p
        except OSError, AttributeError:  # The libcrypt of glibc and musl lacks these functions.
            continue
        return found
    return None


def crypt(found: ctypes.CDLL, password: bytes, ident: str, rounds: int, salt: bytes) -> str:
    """Return a hash. Raises ValueError if the library refuses the settings."""
    text, data = ctypes.create_string_buffer(_SIZE), ctypes.create_string_buffer(_SIZE)
    prefix, count = f"${ident}$".encode(), ctypes.c_ulong(rounds)
    setting = found.crypt_gensalt_rn(prefix, count, salt, len(salt), text, _SIZE)
    if setting is None:
        raise ValueError("the salt is too short, or the ident is not supported")
    hashed: bytes | None = found.crypt_rn(password, setting, data, _SIZE)
    if hashed is None or b"\0" in password:
        raise ValueError("it is too long, or contains a NUL")
    return hashed.decode()
