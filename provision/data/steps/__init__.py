"""The steps of backups, and those that restores, moves and rebuilds share."""
