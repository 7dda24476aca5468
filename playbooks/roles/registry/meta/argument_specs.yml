---
argument_specs:
  main:
    short_description: Run an image registry in the swarm
    options: &options
      registry_node:
        type: str
        description: Node that runs the registry and stores the images. The default is the first manager.
      registry_host:
        type: str
        description: Name or address of the registry. The default is its node's address.
      registry_port:
        type: int
        default: 5000
        description: Port of the registry.
      registry_image:
        type: str
        default: registry:3.1.5
        description: Image that runs the registry.
      registry_tls_files:
        type: str
        required: true
        description: Folder on the controller with ca.pem, server.pem, server-key.pem, client.pem and client-key.pem.
      registry_service:
        type: str
        default: registry
        description: Name of the Swarm service.
      registry_volume:
        type: str
        default: registry
        description: Volume that stores the images.
  trust:
    short_description: Let Docker Engine on a node use the registry
    options: *options
