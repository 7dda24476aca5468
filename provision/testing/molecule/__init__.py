"""Run a Molecule scenario on provision's nodes, without Molecule.

``config`` reads molecule.yml, and ``platforms`` and ``scenario`` say what it means.
``images`` and ``containers`` run the platforms whose images are available; the others get nodes.
``inventory`` gives nodes the platforms' names, and ``sequence`` runs the steps on them.

https://docs.ansible.com/projects/molecule/configuration/
"""
