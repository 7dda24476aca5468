"""Run machines as system containers on a Docker Engine.

``driver`` is the entry point, and reaches the Engine through ``engine``. It prepares the
``node_image``, the ``network`` and the ``volumes``, creates each ``node``, and waits for its
``boot``.
"""
