---
argument_specs:
  main:
    short_description: Form the swarm
    options:
      swarm_advertise_address:
        type: str
        default: ""
        description: Address or interface at which other nodes reach this one; a host variable.
      swarm_listen_address:
        type: str
        description: Address at which the node listens for other nodes; a host variable. Defaults to port 2377 of `cluster_listen_address`, or of all addresses.
      swarm_data_path_address:
        type: str
        default: ""
        description: Address or interface for overlay traffic; a host variable.
      swarm_autolock:
        type: bool
        description: Require the unlock key when a manager restarts. Unchanged if not set.
      swarm_certificate_hours:
        type: int
        default: 0
        description: Hours for which node certificates are valid; 0 keeps the current value.
      swarm_task_history:
        type: int
        description: Number of old tasks kept per replica. Unchanged if not set.
      swarm_drain_managers:
        type: bool
        default: false
        description: Run no tasks on managers.
      swarm_availability:
        type: str
        choices: ["", active, pause, drain]
        description: Availability of the node for tasks; a host variable. Empty keeps the current value.
      swarm_default_addr_pool:
        type: list
        elements: str
        default: []
        description: Address pools for overlay networks; used when the swarm is created.
      swarm_subnet_size:
        type: int
        default: 0
        description: Prefix length of a network from the pools; 0 for Docker's default.
      swarm_data_path_port:
        type: int
        default: 0
        description: UDP port of overlay traffic; 0 for Docker's default.
      swarm_mtu:
        type: int
        default: 0
        description: Path MTU for new overlay networks; 0 for the one that `provision bootstrap` measures, or else Docker's default.
      swarm_node_labels:
        type: dict
        default: {}
        description: Labels of this node; a host variable.
      swarm_networks:
        type: list
        elements: dict
        description: Overlay networks to create.
        default:
          - {name: services, subnet: 10.10.1.0/24, attachable: true}
        options:
          name:
            type: str
            required: true
            description: The network's name.
          subnet:
            type: str
            description: The network's addresses in CIDR. Docker chooses them if not set.
          attachable:
            type: bool
            default: false
            description: Whether containers outside of services may use it.
          driver_options:
            type: dict
            description: Options of the overlay driver, such as encrypted.
      swarm_wait:
        type: int
        default: 60
        description: Seconds to wait for nodes to be ready after each step.
