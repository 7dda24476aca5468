site_name: provision
site_description: From nothing to a verified Docker Swarm and Consul cluster
docs_dir: docs
theme:
  name: material
  font: false
nav:
  - Overview: index.md
  - Tutorial: tutorial.md
  - Support and limits: support.md
  - Guides:
      - Clusters: clusters.md
      - Machines: machines.md
      - Existing servers: servers.md
      - SSH: ssh.md
      - Inventories: inventories.md
      - Addresses and ports: networks.md
      - Firewalls and MTU: network-checks.md
      - Node images, mirrors and proxies: node-images.md
      - Verification: verify.md
      - Single machines: machine-commands.md
      - Docker Swarm: swarm.md
      - Consul: consul.md
      - Upgrade, back up and recover: operations.md
      - Monitoring: monitoring.md
      - Share a cluster: sharing.md
      - Drills: drills.md
      - Stacks: stacks.md
      - Data and backups: data.md
      - Playbooks: playbooks.md
      - Test a role or playbook: testing.md
      - Molecule scenarios: molecule.md
      - Continuous integration: ci.md
      - Troubleshooting: troubleshooting.md
      - Upgrade and uninstall provision: upgrading.md
  - Reference:
      - Commands: reference/commands.md
      - provision.yaml: reference/provision-yaml.md
      - Environment variables: reference/environment.md
      - Stored formats: reference/formats.md
      - Python API: reference/python.md
      - Ansible compatibility: compatibility.md
      - Keywords: reference/keywords.md
      - Modules: reference/modules.md
      - Filters, tests and lookups: reference/filters.md
  - Background:
      - How provision works: design.md
      - Security: security.md
      - Performance: performance.md
      - Repairs and deadlines: repairs.md
      - Reliability: reliability.md
markdown_extensions:
  - admonition
  - tables
  - toc:
      permalink: true
validation:
  links:
    not_found: warn
    anchors: warn
