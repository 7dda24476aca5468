# `git` with branches, tags, commits, local changes, shallow and bare clones, archives and
# `separate_git_dir`. Only a unit test moves a shallow clone from a tag to a branch, because that
# crashes ansible-core 2.19.15.
- hosts: web1
  gather_facts: false
  vars:
    keys: [changed, failed, before, after, remote_url_changed]
  tasks:
    - ignore_errors: true
      block:
        - shell: "mkdir -p {{work}}/../src && cd {{work}}/../src && export GIT_AUTHOR_NAME=a GIT_AUTHOR_EMAIL=a@b GIT_COMMITTER_NAME=a GIT_COMMITTER_EMAIL=a@b GIT_AUTHOR_DATE='2020-01-01T00:00:00Z' GIT_COMMITTER_DATE='2020-01-01T00:00:00Z'; git init -q -b main . && echo 1 > f && git add f && git commit -q -m one && git tag v1 && git tag -a -m t va && echo 2 > f && git commit -q -am two && git checkout -q -b dev && echo d > d && git add d && git commit -q -m dev && git checkout -q main"
        - set_fact: {src: "{{work}}/../src", sha1: "{{ lookup('pipe', 'git -C ' ~ work ~ '/../src rev-parse v1') }}", sha2: "{{ lookup('pipe', 'git -C ' ~ work ~ '/../src rev-parse main') }}"}
        - git: {repo: "{{src}}", dest: "{{work}}/c1"}
          check_mode: true
          register: r0
        - git: {repo: "{{src}}", dest: "{{work}}/c1"}
          register: r1
        - git: {repo: "{{src}}", dest: "{{work}}/c1"}
          register: r2
        - git: {repo: "{{src}}", dest: "{{work}}/c1", version: dev}
          register: r3
        - git: {repo: "{{src}}", dest: "{{work}}/c1", version: dev}
          register: r4
        - git: {repo: "{{src}}", dest: "{{work}}/c1", version: v1}
          register: r5
        - git: {repo: "{{src}}", dest: "{{work}}/c1", version: va}
          register: r6
        - git: {repo: "{{src}}", dest: "{{work}}/c1", version: "{{sha1}}"}
          register: r7
        - git: {repo: "{{src}}", dest: "{{work}}/c1", version: "{{sha2}}"}
          register: r8
        - git: {repo: "{{src}}", dest: "{{work}}/c1", version: main}
          register: r9
        - git: {repo: "{{src}}", dest: "{{work}}/c1", version: dev}
          check_mode: true
          register: r10
        - git: {repo: "{{src}}", dest: "{{work}}/c1", version: nosuch}
          register: r11
        - shell: "echo mod > {{work}}/c1/f; echo u > {{work}}/c1/untracked"
        - git: {repo: "{{src}}", dest: "{{work}}/c1", version: main}
          register: r12
        - git: {repo: "{{src}}", dest: "{{work}}/c1", version: main, force: true}
          register: r13
        - git: {repo: "{{src}}", dest: "{{work}}/c1", version: main, force: true}
          register: r14
        - git: {repo: "{{src}}", dest: "{{work}}/c1", version: v1, update: false}
          register: r15
        - git: {repo: "file://{{src}}", dest: "{{work}}/c1", version: main}
          register: r16
        - git: {repo: "file://{{src}}", dest: "{{work}}/c2", depth: 1}
          register: r17
        - git: {repo: "file://{{src}}", dest: "{{work}}/c2", depth: 1}
          register: r18
        - git: {repo: "file://{{src}}", dest: "{{work}}/c3", depth: 1, version: dev, single_branch: true}
          register: r19
        - git: {repo: "file://{{src}}", dest: "{{work}}/c4", depth: 1, version: v1}
          register: r20
        - git: {repo: "{{src}}", dest: "{{work}}/c5", bare: true}
          register: r21
        - git: {repo: "{{src}}", dest: "{{work}}/c5", bare: true}
          register: r22
        - git: {repo: "{{src}}", dest: "{{work}}/c6", clone: false}
          register: r23
        - git: {repo: "{{src}}", clone: false}
          register: r24
        - git: {repo: "{{src}}", dest: "{{work}}/c1", update: false, clone: false}
          register: r25
        - git: {repo: "{{src}}", dest: "{{work}}/c7", archive: "{{work}}/a.tar.gz", archive_prefix: "p/"}
          register: r26
        - git: {repo: "{{src}}", dest: "{{work}}/c7", archive: "{{work}}/a.tar.gz", archive_prefix: "p/"}
          register: r27
        - git: {repo: "{{src}}", dest: "{{work}}/c7", archive: "{{work}}/a.foo"}
          register: r28
        - git: {repo: "{{src}}", dest: "{{work}}/c8", separate_git_dir: "{{work}}/c8.git"}
          register: r29
        - git: {repo: "{{src}}", dest: "{{work}}/c7", separate_git_dir: "{{work}}/c7.git"}
          register: r30
        - git: {repo: "{{src}}", dest: "{{work}}/c9", remote: up, umask: "0077"}
          register: r31
        - git: {repo: "{{work}}/nosuch", dest: "{{work}}/c10"}
          register: r32
        - shell: "mkdir {{work}}/full; echo x > {{work}}/full/x; mkdir {{work}}/empty"
        - git: {repo: "{{src}}", dest: "{{work}}/full"}
          register: r33
        - git: {repo: "{{src}}", dest: "{{work}}/empty"}
          register: r34
        - git: {repo: "{{src}}", dest: "{{work}}/deep/er/c"}
          register: r35
        - git: {repo: "{{src}}", dest: "{{work}}/c1", version: main, verify_commit: true}
          register: r36
        - shell: "cd {{src}} && echo 3 > f && GIT_COMMITTER_NAME=a GIT_COMMITTER_EMAIL=a@b GIT_AUTHOR_NAME=a GIT_AUTHOR_EMAIL=a@b GIT_AUTHOR_DATE='2020-01-01T00:00:00Z' GIT_COMMITTER_DATE='2020-01-01T00:00:00Z' git commit -q -am three"
        - git: {repo: "{{src}}", dest: "{{work}}/c9", remote: up}
          diff: true
          register: r37
        - git: {repo: "{{src}}", dest: "{{work}}/c5", bare: true}
          register: r38
        - git: {repo: "file://{{src}}", dest: "{{work}}/c2", depth: 1}
          register: r39
        - git: {repo: "file://{{src}}", dest: "{{work}}/c3", depth: 1, version: main}
          register: r40
    - copy:
        dest: "{{ work }}/results"
        content: |
          {% for r in [dict(r0, check=true), r1, r2, r3, r4, r5, r6, r7, r8, r9,
            dict(r10, check=true), r11, r12, r13, r14, r15, r16, r17, r18, r19, r20, r21, r22,
            r23, r24, r25, r26, r27, r28, r29, r30, r31, r32, r33, r34, r35, r36, r37, r38,
            r39, r40] %}
          {% set compared_keys = keys if r is success and not (r.check | default(false)) else ['changed', 'failed'] %}
          {{ r | dict2items | selectattr('key', 'in', compared_keys) | items2dict | to_json(sort_keys=true) }}
          {% endfor %}
    - shell: |
        cd {{ work }}
        for i in c1 c2 c3 c4 c8 c9 empty deep/er/c; do
          echo $i; cat $i/f; git -C $i status -sb | head -3; git -C $i log --oneline | wc -l
        done
        git -C c5 log --oneline main | wc -l; tar tf a.tar.gz
        find . -mindepth 1 -maxdepth 1 ! -name results -exec rm -rf {} +
      register: clones
    - copy: {content: "{{ clones.stdout }}", dest: "{{ work }}/clones"}
