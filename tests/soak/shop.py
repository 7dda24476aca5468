"""Run a PostgreSQL without constraints, which has to keep every row that it has acknowledged."""

import json
import secrets
from dataclasses import dataclass, field

from tests import database
from tests.soak.cluster import SoakCluster, SoakFailure
from tests.soak.faults import LOST_MACHINE
from tests.soak.model import Operation, State

SERVICE = "shop_db"
BACKUPS = ("--repository", "backups", "--password-file", "password")


@dataclass
class Shop:
    """The database and its customer.

    Parameters:
        saved: the rows from before the last backup.
    """

    soak: SoakCluster
    customer: database.Customer
    saved: set[int] = field(default_factory=set)
    is_doomed: bool = False

    def create(self) -> None:
        (self.soak.folder / "password").write_text(secrets.token_hex())
        (self.soak.folder / "shop.yml").write_text(json.dumps(database.compose()))
        self.soak.on(1, database.BUILD_IMAGE)
        self.soak.run("image", "push", database.IMAGE)
        self.soak.run("deploy", "stack", "-c", "shop.yml", "shop")

    def prepare(self, operation: Operation, state: State) -> None:
        """Move the database off a node that leaves, and back it up before its node is lost."""
        home = self.check()
        if home not in map(self.soak.machine, state.active):
            self.soak.run("cluster", "home", SERVICE, "--move")
        self.is_doomed = operation.subject == LOST_MACHINE and home == self.soak.machine(
            operation.node
        )
        if self.is_doomed:
            self._back_up()

    def restore(self, status: dict) -> bool:
        """Restore the backup if `status` says that the data is lost, which must be true."""
        findings = [text for check in status["checks"] for text in check["findings"]]
        if not any(SERVICE in text and "no longer has it" in text for text in findings):
            return False
        if not self.is_doomed:
            raise SoakFailure("the database has lost its home")
        self.customer.acknowledged = self.saved
        self.soak.run("cluster", "restore", "--service", SERVICE, "--yes", *BACKUPS)
        return True

    def rebuild(self) -> None:
        """Destroy the cluster while rows are written, and rebuild it from its backup alone."""
        self._back_up()
        self.soak.run("down", "--yes")
        self.customer.acknowledged = self.saved
        self.soak.run("cluster", "restore", "--yes", *BACKUPS)
        self.check()

    def check(self) -> str:
        try:
            return self.customer.check(timeout=300)
        except AssertionError as error:
            raise SoakFailure(f"{SERVICE}: {self.customer.losses or error}") from None

    def _back_up(self) -> None:
        self.saved = set(self.customer.acknowledged)
        self.soak.run("cluster", "backup", *BACKUPS)
