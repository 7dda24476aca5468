"""Query and run the package managers, apt and dnf, and fetch the keys that sign packages."""
