# The containers run no systemd, which would need more privileges. This saves Molecule time.
dependency: {name: galaxy, enabled: false}
driver: {name: docker}
platforms:
  - &node {name: bench-molecule-1, image: "${NODE_IMAGE}", pre_build_image: true, command: sleep infinity}
  - {<<: *node, name: bench-molecule-2}
  - {<<: *node, name: bench-molecule-3}
provisioner:
  name: ansible
  env: {ANSIBLE_ROLES_PATH: "${MOLECULE_PROJECT_DIRECTORY}"}
verifier: {name: testinfra, directory: ../../web/tests}
