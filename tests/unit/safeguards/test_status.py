"""`status` warns of what is due, without failing."""

import os
from pathlib import Path

from provision.cluster.commands.status import status


def test_a_node_that_needs_a_reboot_is_named_and_healthy(lab):
    Path(lab[2].root, "run").mkdir(exist_ok=True)
    Path(lab[2].root, "run/reboot-required").touch()
    result = status(Path(os.environ["PROVISION_DIR"]), "lab")
    (warning,) = [text for text in result.warnings if "needs a reboot" in text]
    assert warning.endswith(f"run `provision node upgrade {lab[2].name}`")
    assert result.healthy
