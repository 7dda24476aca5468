all:
  vars:
    ansible_connection: local
    ansible_python_interpreter: /usr/bin/python3
    rules: {ssh: 22, all: 0}
  hosts:
    b: {ports: {443: tls}, born: 2020-02-03, tier: front}
