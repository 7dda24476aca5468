# `with_first_found` searches the folder that belongs to the module, and skips undefined names.
# `fileglob` returns absolute paths.
- hosts: web1
  gather_facts: false
  roles: [app]
