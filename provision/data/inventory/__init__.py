"""Pure functions that decide what a backup saves, and which old backups it cannot replace."""
