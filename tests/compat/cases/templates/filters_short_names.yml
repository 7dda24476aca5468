# ansible-core redirects the short name of `json_query`. Address filters need their full names.
# ansible: installed
- hosts: web1
  gather_facts: false
  tasks:
    - copy:
        content: |
          {{ '10.1.0.5/24' | ansible.utils.ipaddr('network') }} {{ '10.1.0.5' | ansible.utils.ipmath(2) }}
          {{ [{'name': 'a'}, {'name': 'b'}] | json_query('[].name') | to_json }}
        dest: "{{ work }}/short-names"
