"""Deploy, roll back and remove stacks. ``commands`` has the entry points.

``project``, ``mounted_files`` and ``builds`` turn a user's files into a request, and ``observe``
reads a ``snapshot`` of the cluster. The pure functions in ``planning`` compare the two, and the
``executor`` prints or runs the resulting ``steps``.
"""
