"""Back up, restore and move the data of services.

``observe`` reads a ``snapshot``, the functions in ``planning`` turn it into ``steps``, and
``commands`` gives these to the executor. ``inventory`` decides what a backup saves, and
``inventory/retention.py`` which backups expire. ``contents`` is the format of a backup in
``restic``, from which ``rebuilding`` creates a whole cluster.
"""
