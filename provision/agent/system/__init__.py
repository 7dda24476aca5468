"""Read and change the node's accounts and systemd units, and ask what its kernel supports."""
