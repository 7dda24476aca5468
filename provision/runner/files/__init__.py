"""Find files on the controller, and prepare them for nodes.

``lookup`` finds a file, and ``contents`` reads it once for all hosts. ``folders`` splits a folder
into requests.
"""
