---
# Node that runs the registry and stores the images.
registry_node: "{{ (provision_swarm_managers if provision_swarm_managers is defined else groups['swarm_managers']) | first }}"

# Address of that node, or a name that all nodes can resolve. It is part of the images' names, and the registry's
# certificate has to be valid for it.
registry_host: "{{ hostvars[registry_node].cluster_address | default(hostvars[registry_node].ansible_host | default(registry_node)) }}"
registry_port: 5000

# Image that runs the registry: version 2 or 3 of the official image, or the one that `provision image registry` builds
# from Debian's docker-registry.
registry_image: registry:3.1.5

# Folder on the controller with ca.pem, server.pem, server-key.pem, client.pem and client-key.pem. Required.
registry_tls_files: ""

# Names of the Swarm service, and of the volume that stores the images.
registry_service: registry
registry_volume: registry
