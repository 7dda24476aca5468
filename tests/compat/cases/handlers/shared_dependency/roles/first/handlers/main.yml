- name: restart first
  shell: echo restart first >> {{ work }}/order
