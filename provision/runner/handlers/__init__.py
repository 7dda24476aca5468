"""Keep track of handlers.

``definitions`` finds the handlers for a notification. ``pending`` saves those that have not run
yet, so that the next run completes an interrupted one.
"""
