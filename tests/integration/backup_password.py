"""The password of the files that `swarm backup` and `consul backup` write in tests."""

from pathlib import Path

PASSWORD = "only for this scenario"


def password_file(folder: Path) -> str:
    """Write the password into a command's working folder, and return the file's name there."""
    (folder / "backup.password").write_text(PASSWORD)
    return "backup.password"
