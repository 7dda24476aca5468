- name: restart second
  shell: echo restart second >> {{ work }}/order
