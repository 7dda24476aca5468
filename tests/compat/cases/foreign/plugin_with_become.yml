# An action plugin with `become` leaves nothing of root's in the home of the login.
# node: any
# ansible: installed
- hosts: web1
  gather_facts: false
  tasks:
    - user: {name: deploy, password: "*"}
    - shell: |
        echo 'deploy ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/deploy
        cp -r ~/.ssh ~deploy/ && chown -R deploy: ~deploy/.ssh
    - vars: {ansible_user: deploy}
      block:
        - {scratch: {}, become: true, register: as_root}
        - {scratch: {}, register: as_login, ignore_errors: true}
        - meta: reset_connection
    - {command: find /home/deploy -user root, register: of_root}
    - copy:
        dest: "{{ work }}/results"
        content: "{{ [as_root.text, as_login.text | default('failed'), of_root.stdout] | to_json }}"
    - shell: rm /etc/sudoers.d/deploy; userdel --force --remove deploy
