"""The client for the Docker Engine, ``engine_api``, and the shared parts of the docker_* modules.

Every module gets its client from ``connection``. The other files are named after the object that
they manage. For containers and services, ``*_params`` declares the parameters, and the files with
the same prefix compare them with the Engine's state.
"""
