- hosts: web
  tasks:
    - shell: getent hosts db1 && sshd -T | grep -x 'port 2222'
    - assert: {that: ["ansible_facts.hostname == 'web1'", "lookup('env', 'WORD') == 'hello'"]}
    - {name: Find a mistake, fail: {}}
