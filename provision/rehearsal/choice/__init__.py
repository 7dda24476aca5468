"""Choose the hosts of a rehearsal: those that an edit reaches, one per kind, and what they need.

``mentions`` and ``plays`` find what each play can read, and ``survey`` what that means for each
host. ``reach`` compares two surveys, and ``turns`` picks the hosts. During a run,
``stand_ins`` answers for the other hosts, and notices those that are needed.
"""
