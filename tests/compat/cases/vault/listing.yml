# Listings use the vault's password.
# run: --vault-password-file password --list-tasks
# run: --vault-password-file password --list-tags
- hosts: web1
  name: "{{ title }}"
  vars_files: [secret.yml]
  tasks:
    - {name: Greet, debug: {}, tags: hello}
