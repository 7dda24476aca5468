# `with_first_found` searches the folder that belongs to the module, and skips undefined names.
# `fileglob` returns absolute paths.
# since: 2.22
- hosts: web1
  gather_facts: false
  roles: [app]
