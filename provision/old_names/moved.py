"""The modules that have moved into a folder with all their names."""

_FOLDERS = {
    "act": "apt_shell creation phases playbooks port_restriction",
    "commands": "bootstrap monitoring power replace status throwaway verify",
    "connections": "docker_context engines machine_lookup node_ports node_ssh reach tunnels",
    "credentials": "certificates consul_tls docker_tls grants",
    "data": "nodes.saved_volumes",
    "model": "declaration inventory_file quorum request shape sizes upgrade_path",
    "nodes": "former_servers resize",
    "placement": "swarm.hold swarm.homes swarm.pins swarm.returning",
    "planning": "driver_choice dry_run inventory_plan plan without_consul",
    "project": "project_file project_folders project_links project_roles project_schema workspace",
    "survey": "network_check node_faults preflight software versions",
}
_STACKS = "builds docker_client examples mounted_files planning.fitting project releases"
_DATA = "backups.contents backups.rebuilding data.restic"
_TESTING = (
    "checkout node_tests stages molecule.config molecule.inventory molecule.platforms "
    "molecule.scenario molecule.sequence"
)

MOVED = (
    {
        f"provision.cluster.{name}": f"provision.cluster.{folder}.{name.rpartition('.')[2]}"
        for folder, names in _FOLDERS.items()
        for name in names.split()
    }
    | {
        f"provision.cluster.workloads.{name.rpartition('.')[2]}": f"provision.stacks.{name}"
        for name in _STACKS.split()
    }
    | {
        f"provision.cluster.{name}": f"provision.data.{name.partition('.')[2]}"
        for name in _DATA.split()
    }
    | {f"provision.cli.testing.{name}": f"provision.testing.{name}" for name in _TESTING.split()}
    | {"provision.cluster.swarm.data_homes": "provision.cluster.placement.restored"}
    | {"provision.cluster.swarm.placement": "provision.cluster.swarm.drain"}
)
"""Maps each old name of a module to today's."""
