"""The ACL tokens of a cluster's Consul. The role consul derives the same tokens from one seed."""

import hashlib
import uuid
from dataclasses import dataclass, field

# The namespace of Ansible's filter `to_uuid`, so that the role derives the same tokens.
_NAMESPACE = uuid.UUID("361E6D51-FAEC-444A-9079-341386DA8E2E")


@dataclass(frozen=True, slots=True)
class ConsulTokens:
    """The secrets with which clients authenticate to Consul.

    Parameters:
        seed: 32 random bytes in base64; "" if there is none yet.
    """

    seed: str = field(repr=False)

    @property
    def management(self) -> str:
        """The token that allows everything, including changes of ACLs."""
        return self._token("management")

    @property
    def operator(self) -> str:
        """The token that allows everything except ACLs and snapshots, which contain ACLs."""
        return self._token("operator")

    @property
    def services(self) -> str:
        """The token that allows registering services."""
        return self._token("services")

    def agent(self, node: str) -> str:
        """Return the token with which a node's agent registers that node."""
        return self._token(f"agent {node}")

    def registration(self, node: str) -> str:
        """Return the token with which playbooks register services and checks on a node."""
        return self._token(f"registration {node}")

    def _token(self, purpose: str) -> str:
        digest = hashlib.sha256(f"{self.seed} {purpose}".encode()).hexdigest()
        return str(uuid.uuid5(_NAMESPACE, digest))
