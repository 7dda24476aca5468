# A first line with options for Jinja applies to any value, and is not part of the result.
- hosts: web1
  gather_facts: false
  vars:
    port: 80
    ports: [80, 443]
    other_delimiters: |
      #jinja2:variable_start_string:'[%', variable_end_string:'%]'
      kept = {{ unknown | no_such_filter }} {{ unclosed
      port = [% port %]
    without_braces: "#jinja2:variable_start_string:'<<', variable_end_string:'>>'\n<< ports >>"
    only_text: "#jinja2: trim_blocks: False\ntext\n"
    only_a_variable: "#jinja2: trim_blocks: False\n{{ port }}"
    indented: |
      #jinja2: lstrip_blocks: True
      start
        {% for number in ports %}
      {{ number | string | regex_replace('(0)', '<\1>') }}
        {% endfor %}
    not_first: " #jinja2: trim_blocks: False\n{{ port }}"
    marked: !unsafe "#jinja2: trim_blocks: False\ntext"
    unknown_option: "#jinja2: colors: True\ntext"
    undefined: "#jinja2: trim_blocks: False\n{{ unknown }}"
  tasks:
    - command: printf '#jinja2:trim_blocks:False\ntext'
      register: printed
    - debug:
        msg: "{{ unknown_option }}"
      register: refused
      ignore_errors: true
    - copy:
        dest: "{{ work }}/argument"
        content: |
          #jinja2:variable_start_string:'[%', variable_end_string:'%]'
          {{ unknown | no_such_filter }} [% port %]
    - set_fact:
        port: 81
    - copy:
        dest: "{{ work }}/values"
        content: >-
          {{ [other_delimiters, without_braces, only_text, only_a_variable, indented, not_first,
              marked, printed.stdout, refused is failed, undefined | default('none')] | to_json }}
