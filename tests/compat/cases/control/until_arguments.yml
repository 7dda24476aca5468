# With `until`, the arguments of a task are evaluated only once.
- hosts: web1
  gather_facts: false
  tasks:
    - shell: "echo {{ lookup('pipe', 'echo x >> ' ~ work ~ '/made; wc -l < ' ~ work ~ '/made') }} >> {{ work }}/out; wc -l < {{ work }}/out"
      register: r
      until: r.stdout | int == 3
      retries: 4
      delay: 0
