- hosts: all
  gather_facts: false
  tasks: [shell: echo side_effect >> /etc/steps]
