"""Prove the default sources of software. These tests need the internet: `make test-defaults`."""
