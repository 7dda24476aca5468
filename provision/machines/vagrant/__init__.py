"""Run machines as VMs through Vagrant.

``driver`` is the entry point: it chooses a provider (``options``), writes the data that the
Vagrantfile reads (``shape``), and runs Vagrant (``work``, ``command``). ``box`` builds a box from
Debian packages.
"""
