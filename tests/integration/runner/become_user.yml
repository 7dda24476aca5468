# Tasks for test_runner_on_nodes.py. They also pass with ansible-playbook.
- user: {name: mover}
- &look
  shell: echo "$(id -u) $(id -nG) $HOME $SHELL files=$(ulimit -n) ${FROM_PAM:-} ${FROM_SUDO:-}"
  become: true
  become_user: mover
  register: seen
- user: {name: mover, groups: adm}
- *look
- assert: {that: "' adm ' in seen.stdout"}
- command: gpasswd -d mover adm
- *look
- assert: {that: "' adm ' not in seen.stdout"}
- copy: {dest: /etc/security/limits.d/mover.conf, content: "mover - nofile 700\n"}
- *look
- assert: {that: "'files=700' in seen.stdout"}
- shell: echo mover - nofile 600 > /etc/security/limits.d/mover.conf
- *look
- assert: {that: "'files=600' in seen.stdout"}
- file: {path: /etc/sudoers.d, mode: "0750"}
- shell: echo FROM_SUDO=sudo > /etc/mover.env; touch /etc/sudoers.d/mover
- *look
- shell: echo 'Defaults>mover env_file=/etc/mover.env' >> /etc/sudoers.d/mover
- *look
- assert: {that: "' sudo' in seen.stdout"}
- lineinfile: {path: /etc/pam.d/sudo, line: session required pam_env.so}
- *look
- lineinfile: {path: /etc/environment, line: FROM_PAM=pam, create: true}
- *look
- assert: {that: "' pam ' in seen.stdout"}
- &login {shell: echo $FROM_PROFILE, become: true, become_user: mover, become_flags: -i, register: seen}
- lineinfile: {path: /home/mover/.profile, line: export FROM_PROFILE=profile}
- <<: *login
- assert: {that: "seen.stdout == 'profile'"}
- user: {name: mover, uid: 4301, home: /home/moved, move_home: true, shell: /bin/bash}
- *look
- assert: {that: "seen.stdout.startswith('4301 mover /home/moved /bin/bash')"}
- {command: usermod -u 4302 mover, async: 60, poll: 1}
- {<<: *look, async: 60, poll: 1}
- assert: {that: "seen.stdout.startswith('4302')"}
- raw: usermod -u 4303 mover
- *look
- {command: usermod -u 4304 mover, delegate_to: "{{ inventory_hostname }}"}
- shell: "{{ item.1 }}"
  become: true
  become_user: "{{ item.0 }}"
  loop: [[mover, id -u], [root, usermod -u 4305 mover], [mover, id -u]]
  register: seen
- assert: {that: "seen.results | map(attribute='stdout') | list == ['4304', '', '4305']"}
- copy: {dest: /etc/mover.sh, content: "env -i /usr/sbin/usermod -l moved mover\n"}
- command: sh /etc/mover.sh
- {<<: *look, ignore_errors: true}
- assert: {that: seen is failed}
- command: usermod -l mover moved
- *look
- command: userdel -r mover
- user: {name: mover}
- {ping: {}, become: true, become_user: mover}
- user: {name: mover, state: absent, remove: true}
- lineinfile: {path: /etc/pam.d/sudo, line: session required pam_env.so, state: absent}
- lineinfile: {path: /etc/environment, line: FROM_PAM=pam, state: absent}
- shell: rm /etc/mover.* /etc/sudoers.d/mover /etc/security/limits.d/mover.conf
