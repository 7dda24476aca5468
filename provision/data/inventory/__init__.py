"""Pure functions that decide what a backup saves, and which old backups expire.

``uses`` finds what mounts each volume and folder, ``mounts`` and ``images`` decide what is saved,
and ``missing`` finds the data that no node offers. ``retention`` decides which backups expire,
and which of them stay because they are the last ones with some data.
"""
