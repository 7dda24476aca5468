---
- name: Create the folder for certificates
  ansible.builtin.file:
    path: "{{ consul_tls_directory }}"
    state: directory
    owner: root
    group: consul
    mode: "0750"

- name: Copy the CA certificate
  ansible.builtin.copy:
    src: "{{ consul_tls_files }}/ca.pem"
    dest: "{{ consul_tls_directory }}/ca.pem"
    owner: root
    group: consul
    mode: "0640"
  register: consul_copied_authority

- name: Copy the server's certificate and key
  ansible.builtin.copy:
    src: "{{ consul_tls_files }}/servers/{{ inventory_hostname }}{{ item.src }}"
    dest: "{{ consul_tls_directory }}/{{ item.dest }}"
    owner: root
    group: consul
    mode: "0640"
  loop:
    - {src: .pem, dest: cert.pem}
    - {src: -key.pem, dest: key.pem}
  loop_control:
    label: "{{ item.dest }}"
  register: consul_copied_pair
  diff: false
  when: consul_is_server
