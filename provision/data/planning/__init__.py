"""Pure functions from a snapshot to steps. They raise UsageError before anything has changed."""
