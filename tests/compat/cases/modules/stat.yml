# The result of `stat` for files, folders, links and missing paths.
- hosts: web1
  gather_facts: false
  vars: {keys: [exists, isreg, isdir, islnk, mode, size, checksum, executable, readable, writeable, mimetype, charset, isuid, xusr, woth, nlink, lnk_target]}
  tasks:
    - copy: {content: "hello\n", dest: "{{ work }}/f", mode: "0755"}
    - file: {src: f, dest: "{{ work }}/l", state: link}
    - stat: {path: "{{ item }}", checksum_algorithm: sha256}
      loop: ["{{ work }}/f", "{{ work }}/l", "{{ work }}/none"]
      register: r
    - stat: {path: "{{ work }}/l", follow: true, get_checksum: false, get_mime: false}
      register: followed
    - copy:
        content: "{{ (r.results + [followed]) | map(attribute='stat') | map('dict2items') | map('selectattr', 'key', 'in', keys) | map('items2dict') | list | to_nice_json }}"
        dest: "{{ work }}/out"
    - stat: {path: "{{ work }}"}
      register: d
    - copy: {content: "{{ [d.stat.isdir, d.stat.keys() | sort | list] | to_json }}", dest: "{{ work }}/dir"}
