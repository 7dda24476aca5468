# 52 typical tasks for provision and Ansible. A second run changes nothing. deploys/converged.py does the same with
# pyinfra.
---
- name: Run 52 tasks
  hosts: all
  become: false
  vars:
    root: /opt/bench
  tasks:
  - name: Install packages
    apt:
      name:
      - curl
      - procps
      - ca-certificates
  - name: Create a group
    group:
      name: bench
      system: true
  - name: Create a user
    user:
      name: bench
      group: bench
      system: true
      home: '{{ root }}'
      create_home: false
      shell: /usr/sbin/nologin
  - name: Create folder /
    file:
      path: '{{ root }}'
      state: directory
      mode: '0755'
  - name: Create folder /etc
    file:
      path: '{{ root }}/etc'
      state: directory
      mode: '0755'
  - name: Create folder /data
    file:
      path: '{{ root }}/data'
      state: directory
      mode: '0755'
  - name: Create folder /logs
    file:
      path: '{{ root }}/logs'
      state: directory
      mode: '0755'
  - name: Create folder /run
    file:
      path: '{{ root }}/run'
      state: directory
      mode: '0755'
  - name: Create folder /etc/conf.d
    file:
      path: '{{ root }}/etc/conf.d'
      state: directory
      mode: '0755'
  - name: Create folder /data/cache
    file:
      path: '{{ root }}/data/cache'
      state: directory
      mode: '0755'
  - name: Write file 0
    copy:
      dest: '{{ root }}/data/file0'
      content: "{{ 'content of file 0\n' * 20 }}"
      mode: '0644'
  - name: Write file 1
    copy:
      dest: '{{ root }}/data/file1'
      content: "{{ 'content of file 1\n' * 20 }}"
      mode: '0644'
  - name: Write file 2
    copy:
      dest: '{{ root }}/data/file2'
      content: "{{ 'content of file 2\n' * 20 }}"
      mode: '0644'
  - name: Write file 3
    copy:
      dest: '{{ root }}/data/file3'
      content: "{{ 'content of file 3\n' * 20 }}"
      mode: '0644'
  - name: Write file 4
    copy:
      dest: '{{ root }}/data/file4'
      content: "{{ 'content of file 4\n' * 20 }}"
      mode: '0644'
  - name: Write file 5
    copy:
      dest: '{{ root }}/data/file5'
      content: "{{ 'content of file 5\n' * 20 }}"
      mode: '0644'
  - name: Write file 6
    copy:
      dest: '{{ root }}/data/file6'
      content: "{{ 'content of file 6\n' * 20 }}"
      mode: '0644'
  - name: Write file 7
    copy:
      dest: '{{ root }}/data/file7'
      content: "{{ 'content of file 7\n' * 20 }}"
      mode: '0644'
  - name: Write file 8
    copy:
      dest: '{{ root }}/data/file8'
      content: "{{ 'content of file 8\n' * 20 }}"
      mode: '0644'
  - name: Write file 9
    copy:
      dest: '{{ root }}/data/file9'
      content: "{{ 'content of file 9\n' * 20 }}"
      mode: '0644'
  - name: Write template 0
    template:
      src: service.conf.j2
      dest: '{{ root }}/etc/conf.d/service0.conf'
      mode: '0640'
      owner: bench
    vars:
      section: service0
      port: 8000
  - name: Write template 1
    template:
      src: service.conf.j2
      dest: '{{ root }}/etc/conf.d/service1.conf'
      mode: '0640'
      owner: bench
    vars:
      section: service1
      port: 8001
  - name: Write template 2
    template:
      src: service.conf.j2
      dest: '{{ root }}/etc/conf.d/service2.conf'
      mode: '0640'
      owner: bench
    vars:
      section: service2
      port: 8002
  - name: Write template 3
    template:
      src: service.conf.j2
      dest: '{{ root }}/etc/conf.d/service3.conf'
      mode: '0640'
      owner: bench
    vars:
      section: service3
      port: 8003
  - name: Write template 4
    template:
      src: service.conf.j2
      dest: '{{ root }}/etc/conf.d/service4.conf'
      mode: '0640'
      owner: bench
    vars:
      section: service4
      port: 8004
  - name: Write template 5
    template:
      src: service.conf.j2
      dest: '{{ root }}/etc/conf.d/service5.conf'
      mode: '0640'
      owner: bench
    vars:
      section: service5
      port: 8005
  - name: Create the settings file
    copy:
      dest: '{{ root }}/etc/settings'
      content: ''
      force: false
      mode: '0644'
  - name: Write setting 0
    lineinfile:
      path: '{{ root }}/etc/settings'
      regexp: ^setting0=
      line: setting0={{ root }}/0
  - name: Write setting 1
    lineinfile:
      path: '{{ root }}/etc/settings'
      regexp: ^setting1=
      line: setting1={{ root }}/1
  - name: Write setting 2
    lineinfile:
      path: '{{ root }}/etc/settings'
      regexp: ^setting2=
      line: setting2={{ root }}/2
  - name: Write setting 3
    lineinfile:
      path: '{{ root }}/etc/settings'
      regexp: ^setting3=
      line: setting3={{ root }}/3
  - name: Write setting 4
    lineinfile:
      path: '{{ root }}/etc/settings'
      regexp: ^setting4=
      line: setting4={{ root }}/4
  - name: Write block 0
    blockinfile:
      path: '{{ root }}/etc/settings'
      marker: '# {mark} block 0'
      block: 'first line of 0

        second line of 0'
  - name: Write block 1
    blockinfile:
      path: '{{ root }}/etc/settings'
      marker: '# {mark} block 1'
      block: 'first line of 1

        second line of 1'
  - name: Write block 2
    blockinfile:
      path: '{{ root }}/etc/settings'
      marker: '# {mark} block 2'
      block: 'first line of 2

        second line of 2'
  - name: Create link 0
    file:
      src: '{{ root }}/data/file0'
      dest: '{{ root }}/run/link0'
      state: link
  - name: Create link 1
    file:
      src: '{{ root }}/data/file1'
      dest: '{{ root }}/run/link1'
      state: link
  - name: Create link 2
    file:
      src: '{{ root }}/data/file2'
      dest: '{{ root }}/run/link2'
      state: link
  - name: Start sshd
    service:
      name: ssh
      state: started
      enabled: true
  - name: Read the status of the settings file
    stat:
      path: '{{ root }}/etc/settings'
    register: settings
  - name: Check the settings file
    assert:
      that:
      - settings.stat.exists
      - settings.stat.size > 0
  - name: Read the kernel's version
    command: uname -r
    register: kernel
    changed_when: false
  - name: Read the uptime
    command: cat /proc/uptime
    changed_when: false
  - name: Run a shell command
    shell: id bench | wc -l
    register: lines
    changed_when: false
  - name: Save the kernel's version
    set_fact:
      bench_kernel: '{{ kernel.stdout }}'
  - name: Skip this task
    command: 'false'
    when: bench_kernel == 'none'
  - name: Read an account
    getent:
      database: passwd
      key: bench
  - name: Read a file
    slurp:
      src: '{{ root }}/data/file1'
    register: content
  - name: Find files
    find:
      paths: '{{ root }}/data'
      patterns: file*
    register: search
  - name: Show the results
    debug:
      msg: '{{ search.matched }} files on {{ ansible_hostname }}'
  - name: Remove old files
    file:
      path: '{{ root }}/old'
      state: absent
  - name: Remove a line
    lineinfile:
      path: '{{ root }}/etc/settings'
      regexp: ^obsolete
      state: absent
