---
# Docker reads these files for each push and pull, and needs no restart.
# https://docs.docker.com/engine/security/certificates/
- name: Create the folder for the registry's certificates
  ansible.builtin.file:
    path: "/etc/docker/certs.d/{{ registry_address }}"
    state: directory
    owner: root
    group: root
    mode: "0700"

- name: Copy the certificate authority, the client certificate and its key
  ansible.builtin.copy:
    src: "{{ registry_tls_files }}/{{ item.src }}"
    dest: "/etc/docker/certs.d/{{ registry_address }}/{{ item.dest }}"
    owner: root
    group: root
    mode: "{{ item.mode }}"
  loop:
    - {src: ca.pem, dest: ca.crt, mode: "0644"}
    - {src: client.pem, dest: client.cert, mode: "0644"}
    - {src: client-key.pem, dest: client.key, mode: "0600"}
  loop_control:
    label: "{{ item.dest }}"
  diff: false
