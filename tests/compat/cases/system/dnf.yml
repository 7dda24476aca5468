# `dnf` and `yum_repository`, on a Debian node with `dnf` and packages that the case builds.
# node: any
- hosts: web1
  gather_facts: false
  module_defaults:
    dnf: {use_backend: dnf4}
  tasks:
    - apt: {name: [dnf, rpm, createrepo-c], install_recommends: false}
    - shell:
        chdir: "{{ work }}"
        cmd: |
          mkdir /etc/yum.repos.d
          make_package() {
            printf '%s\n' "Name: $1" "Version: $2" 'Release: 1' 'Summary: x' 'License: x' \
              'BuildArch: noarch' "$3" '%description' 'x' '%files' > package.spec
            rpmbuild --quiet -bb --define "_topdir $PWD/build" --define "_rpmdir /srv/rpms" package.spec
          }
          make_package hello 1.0
          make_package hello 1.1
          make_package world 1.0 'Requires: hello >= 1.0'
          make_package other 1.0 'Conflicts: world'
          createrepo_c --quiet /srv/rpms
          rm -r build package.spec
    - yum_repository:
        name: made
        description: made here
        baseurl: file:///srv/rpms
        gpgcheck: false
        exclude: [one, two]
      register: repository
    - dnf:
        name: "{{ item.name }}"
        state: "{{ item.state | default(omit) }}"
        allow_downgrade: "{{ item.allow_downgrade | default(omit) }}"
        disable_gpg_check: "{{ item.disable_gpg_check | default(omit) }}"
      check_mode: "{{ item.check | default(false) }}"
      ignore_errors: true
      register: done
      loop:
        - {name: hello-1.0}
        - {name: [hello, hello-1.0-1.noarch]}
        - {name: "hello > 1.0", check: true}
        - {name: hello, state: latest}
        - {name: hello-1.0}
        - {name: hello-1.0, allow_downgrade: true}
        - {name: "world,nonesuch"}
        - {name: /srv/rpms/noarch/world-1.0-1.noarch.rpm}
        - {name: /srv/rpms/noarch/world-1.0-1.noarch.rpm, disable_gpg_check: true}
        - {name: other}
        - {name: [hello, nonesuch], state: absent}
        - {name: hello, state: absent}
    - copy:
        dest: "{{ work }}/results"
        content: |
          {{ repository.changed }}
          {% for result in done.results %}
          {{ result.changed }} {{ result.failed }} {{ [] if result.failed else result.results | default([]) | sort }} {{ result.failures | default([]) }}
          {{ '' if result.msg is search('GPG') else result.msg.split()[:3] }}
          {% endfor %}
    - command: cp /etc/yum.repos.d/made.repo {{ work }}
    - yum_repository: {name: made, state: absent}
    - shell: rm -r /etc/yum.repos.d /srv/rpms
    - apt: {name: [dnf, rpm, createrepo-c], state: absent, purge: true, autoremove: true}
