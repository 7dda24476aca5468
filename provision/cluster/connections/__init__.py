"""Find machines, and reach them and their Docker Engines from this machine."""
