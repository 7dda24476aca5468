"""Copy the data of services between nodes, this machine and backups."""
