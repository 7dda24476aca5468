"""Keep the state of a play in progress.

``state`` holds the play's hosts and their variables, and has one ``cursor`` per host, which finds
the host's next task. The other modules select the play's hosts and tasks, and render its keywords.
"""
