# Listings use the vault's password.
# differs: a listing shows short and ordinary values of a vault; Ansible replaces them, also inside other words
# says: Shop
# run: --vault-password-file password --list-tasks
# run: --vault-password-file password --list-tags
- hosts: web1
  name: "{{ title }}"
  vars_files: [secret.yml]
  tasks:
    - {name: Greet, debug: {}, tags: hello}
