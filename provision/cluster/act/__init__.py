"""Act: the steps of a command, and what they use to change machines and nodes."""
