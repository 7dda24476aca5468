"""The user's project: its ``provision.yaml``, its folders, and where its state is."""
