"""Generate sequences of edits to stacks, deploy each, and check what every command promises.

``plots`` generates the edits, ``story`` applies them to the files of ``project``, and ``stack``
deploys those. ``ledger`` judges the rows that the tasks see. The same stories run in a
``simulation`` and ``on_nodes``.
"""
