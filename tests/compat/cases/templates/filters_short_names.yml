# Filters of collections, by the short names that ansible-core redirects.
# ansible: installed
- hosts: web1
  gather_facts: false
  tasks:
    - copy:
        content: |
          {{ '10.1.0.5/24' | ipaddr('network') }} {{ '10.1.0.5' | ipmath(2) }}
          {{ [{'name': 'a'}, {'name': 'b'}] | json_query('[].name') | to_json }}
        dest: "{{ work }}/short-names"
