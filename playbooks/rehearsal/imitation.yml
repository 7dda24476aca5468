---
# `provision up --rehearse` runs this playbook on its own machines. It is not for servers, so it is no part of the collection.
- name: Let the machines take the places of the servers
  hosts: all
  gather_facts: false
  become: true
  environment: "{{ proxy_environment | default({}) }}"
  tasks:
    # `rehearse --since` tells the files of packages from those of tasks by these times.
    - name: Let dpkg record when it runs
      ansible.builtin.copy:
        dest: /etc/dpkg/dpkg.cfg.d/provision-rehearsal
        content: |
          pre-invoke=mkdir -p /var/lib/provision && date '+begin %s.%N' >> /var/lib/provision/dpkg-runs || true
          post-invoke=date '+end %s.%N' >> /var/lib/provision/dpkg-runs || true
        mode: "0644"
      register: rehearsal_first_time

    - name: Simulate what belongs to the host of a container
      ansible.builtin.import_tasks: tasks/simulation.yml

    - name: Lead the names and addresses of the servers to the machines
      ansible.builtin.import_tasks: tasks/network.yml

    # This comes last, because it can move the SSH server to another port.
    - name: Create the logins of the inventory
      ansible.builtin.import_tasks: tasks/logins.yml

    # A rehearsal fails for the units that its playbook breaks, and not for those of the image.
    - name: Forget the units that have failed at the first boot
      ansible.builtin.command: systemctl reset-failed
      when: rehearsal_first_time is changed
      changed_when: false
