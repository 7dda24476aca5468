# One task changes what a process inherits or caches, and the next one sees it.
# node: any
- hosts: web1
  gather_facts: false
  vars:
    links: /usr/local/bin/surroundings
  tasks:
    - name: The agent's code
      file: {path: ~/.cache, state: absent}
      changed_when: false
    - ansible.builtin.getent: {database: passwd, key: root}

    - name: Variables, the folder and limits from the shell's profile
      lineinfile: &profile
        path: ~/.bashrc
        line: export COLOR=blue; cd /var; ulimit -Sn 777
        insertbefore: BOF
        create: true
    - shell: echo "$COLOR $(pwd) $(ulimit -Sn)" >> {{ work }}/seen
    - lineinfile: {<<: *profile, state: absent}
    - shell: echo "${COLOR-unset} $(pwd)" >> {{ work }}/seen

    - name: Name lookups
      shell: cp /etc/hosts /tmp/hosts.before; echo 127.0.0.1 new-name.test >> /etc/hosts
    - wait_for: {host: new-name.test, port: 22, timeout: 20}
    - shell: cat /tmp/hosts.before > /etc/hosts; rm /tmp/hosts.before

    - name: The time zone
      setup: {gather_subset: ["!all", "!min", date_time]}
    - shell: mv /etc/localtime /etc/localtime.before; ln -s /usr/share/zoneinfo/Asia/Tokyo /etc/localtime
    - setup: {gather_subset: ["!all", "!min", date_time]}
    - shell: mv /etc/localtime.before /etc/localtime; echo {{ ansible_facts.date_time.tz }} >> {{ work }}/seen

    - name: The interpreter
      shell: cp /usr/bin/python3 {{ links }}-old; cp /usr/bin/python3 {{ links }}-new; ln -s {{ links }}-old {{ links }}
    - vars:
        ansible_python_interpreter: "{{ links }}"
      block:
        - shell: readlink /proc/$PPID/exe >> {{ work }}/seen; ln -sf {{ links }}-new {{ links }}; rm {{ links }}-old
        - shell: readlink /proc/$PPID/exe >> {{ work }}/seen
    - shell: rm {{ links }} {{ links }}-new
