# `timezone` sets the time zone and whether the hardware clock uses UTC. A second run changes
# nothing.
# node: any
- hosts: web1
  gather_facts: false
  tasks:
    - timezone: {name: Europe/Berlin}
      check_mode: true
      register: planned
    - timezone: {name: Europe/Berlin}
      register: set
    - timezone: {name: Europe/Berlin, hwclock: UTC}
      register: again
    - command: date +%Z --date 2026-01-01
      register: date
    - timezone: {rtc: local}
      register: clock
    - timezone: {name: Europe/Nowhere}
      register: unknown
      ignore_errors: true
    - timezone: {}
      register: nothing
      ignore_errors: true
    - timezone: {name: Etc/UTC, hwclock: UTC}
      register: reset
    - copy:
        dest: "{{ work }}/results.json"
        content: "{{ [planned, set, again, clock, reset] | map('combine', {'msg': '', 'deprecations': ''}) | to_nice_json }}"
    - copy:
        dest: "{{ work }}/others.txt"
        content: "{{ date.stdout }} {{ unknown.failed }} {{ nothing.failed }} {{ nothing.msg }}"
