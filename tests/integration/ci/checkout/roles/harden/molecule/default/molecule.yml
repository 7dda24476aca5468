driver: {name: docker}
platforms:
  - {name: "${FIRST:-web1}", image: "debian:12", groups: [web]}
  - {name: db1, image: "debian:12"}
  - {name: rocky, image: "rockylinux:9"}
provisioner:
  env: {WORD: hello}
  inventory:
    group_vars: {web: {ssh_port: 2222}}
    host_vars: {db1: {ansible_user: deploy, ansible_become: true}}
verifier: {name: "${VERIFIER:-ansible}"}
