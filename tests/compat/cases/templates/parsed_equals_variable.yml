# Parsed data equals a variable whose templates give the same data, on either side of a comparison.
- hosts: web1
  gather_facts: false
  vars:
    word: text
    expected: {outer: {inner: "{{ word }}"}}
    document: '{"outer": {"inner": "text"} }'
  tasks:
    - copy:
        dest: "{{ work }}/{{ index }}"
        content: "{{ item }}"
      loop:
        - "{{ (document | from_yaml == expected) | string }}"
        - "{{ (document | from_yaml != expected) | string }}"
        - "{{ (expected == document | from_yaml) | string }}"
        - "{{ ((document | from_yaml).outer == expected.outer) | string }}"
        - "{{ (document | from_yaml in [expected]) | string }}"
        - "{{ (expected in [document | from_yaml]) | string }}"
        - "{{ (document | from_yaml is eq(expected)) | string }}"
        - "{{ (document | from_yaml_all | first == expected) | string }}"
        - "{{ (document | from_json == expected) | string }}"
      loop_control:
        index_var: index
