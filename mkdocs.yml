site_name: provision
site_description: From nothing to a verified Docker Swarm and Consul cluster
docs_dir: docs
theme:
  name: material
  font: false
nav:
  - Overview: index.md
  - Tutorial: tutorial.md
  - Walkthrough: walkthrough.md
  - Support and limits: support.md
  - Guides:
      - Clusters: clusters.md
      - Machines: machines.md
      - Existing servers: servers.md
      - One inventory: inventory.md
      - Node images, mirrors and proxies: node-images.md
      - Verification: verify.md
      - Docker Swarm: swarm.md
      - Consul: consul.md
      - Upgrade, back up and recover: operations.md
      - Monitoring: monitoring.md
      - Share a cluster: sharing.md
      - Drills: drills.md
      - Stacks: stacks.md
      - Images and registries: registries.md
      - Routing and HTTPS: https.md
      - Data: data.md
      - Backups: backups.md
      - Recipes: recipes.md
      - Playbooks: playbooks.md
      - Rehearse a playbook: rehearsals.md
      - See what an edit changes: changes.md
      - Test a role or playbook: testing.md
      - Molecule scenarios: molecule.md
      - Continuous integration: ci.md
      - Troubleshooting: troubleshooting.md
      - Upgrade and uninstall provision: upgrading.md
  - Reference:
      - Contents: reference/index.md
      - Commands and files:
          - Commands: reference/commands.md
          - provision.yaml: reference/provision-yaml.md
          - Compose files: reference/compose.md
          - Environment variables: reference/environment.md
          - Stored formats: reference/formats.md
          - Python API: reference/python.md
          - Single machines: reference/machine-commands.md
          - Error messages: reference/errors.md
          - Files and system changes: reference/installed-files.md
      - Apps:
          - Rules of deployments: reference/deployments.md
          - Rules for data: reference/data-rules.md
          - Rules for backups: reference/backup-rules.md
      - Clusters:
          - Cluster life cycle: reference/lifecycle.md
          - Drivers and images: reference/drivers.md
          - Services during maintenance: reference/maintenance.md
          - Consul's agents: reference/consul-agents.md
          - Metrics and alerts: reference/metrics.md
          - Repairs and deadlines: reference/repairs.md
      - Servers:
          - Requirements of servers: reference/server-rules.md
          - SSH: reference/ssh.md
          - Inventories: reference/inventories.md
          - Rules of rehearsals: reference/rehearsals.md
          - Which hosts a rehearsal gets: reference/choice.md
          - Rules for measured changes: reference/changes.md
          - Addresses, ports and MTU: reference/networks.md
      - Playbooks and tests:
          - Playbook runner: reference/runner.md
          - Ansible compatibility: reference/compatibility.md
          - Keywords: reference/keywords.md
          - Modules: reference/modules.md
          - Filters, tests, lookups: reference/filters.md
          - Checks and tests: reference/checks.md
      - Background:
          - How provision works: reference/design.md
          - Extend and test provision: reference/development.md
          - Security: reference/security.md
          - Performance: reference/performance.md
          - Reliability: reference/reliability.md
          - Test methods: reference/evidence.md
markdown_extensions:
  - admonition
  - tables
  - toc:
      permalink: true
validation:
  links:
    not_found: warn
    anchors: warn
