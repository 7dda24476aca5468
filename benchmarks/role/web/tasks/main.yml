- name: Create the user
  ansible.builtin.user: {name: "{{ web_user }}", system: true, create_home: false}

- name: Create the folders
  ansible.builtin.file: {path: "{{ item }}", state: directory, owner: "{{ web_user }}", mode: "0755"}
  loop: [/etc/web, /srv/web]

- name: Write the configuration
  ansible.builtin.template: {src: web.conf.j2, dest: /etc/web/web.conf, mode: "0644"}
  notify: Reload

- name: Write the page
  ansible.builtin.copy: {content: "hello\n", dest: /srv/web/index.html, mode: "0644"}

- name: Set the port in the environment
  ansible.builtin.lineinfile: {path: /etc/environment, line: "WEB_PORT={{ web_port }}", create: true, mode: "0644"}
