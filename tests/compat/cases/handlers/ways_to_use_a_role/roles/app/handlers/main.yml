- name: restart
  shell: echo "{{ ansible_play_name }} restart {{ instance }}" >> {{ work }}/log
- listen: reloaded
  shell: echo "{{ ansible_play_name }} reload {{ instance }}" >> {{ work }}/log
- name: start {{ instance }}
  shell: echo "{{ ansible_play_name }} start {{ instance }}" >> {{ work }}/log
