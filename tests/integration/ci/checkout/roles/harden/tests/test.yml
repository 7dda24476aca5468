- hosts: all
  roles: [../../]
