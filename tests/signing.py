"""Sign files as a vendor would, with a temporary OpenPGP key."""

import subprocess
import tempfile
from contextlib import contextmanager
from dataclasses import dataclass


@dataclass
class Signer:
    home: str

    def gpg(self, *arguments):
        command = ["gpg", "--batch", "--quiet", "--yes", "--homedir", self.home, *arguments]
        return subprocess.run(command, check=True, capture_output=True, text=True).stdout

    @property
    def key(self):
        return self.gpg("--armor", "--export")

    def sign(self, path):
        self.gpg("--output", f"{path}.sig", "--detach-sign", path)


@contextmanager
def new_signer():
    # gpg's agent needs a short path for its socket.
    with tempfile.TemporaryDirectory(dir="/tmp") as home:
        signer = Signer(home)
        try:
            signer.gpg("--passphrase", "", "--quick-gen-key", "tests@localhost", "ed25519")
            yield signer
        finally:
            subprocess.run(["gpgconf", "--homedir", home, "--kill", "all"], check=True)
