"""Commands on a whole cluster. Each module implements the command of the same name."""
