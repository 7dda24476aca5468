---
# apt parses each file alone, because it reads none of them if two entries conflict. Like apt, the comparison ignores
# the scheme and the credentials of a URL. Earlier releases of the role wrote docker.sources, which is also the name in
# Docker's documentation, so only its content shows who wrote it. The lines "has PACKAGE" and "current" let
# later tasks download nothing if nothing is missing.
- name: Read Docker's packages and repositories # noqa: risky-shell-pipe
  ansible.builtin.shell: |
    dpkg-query -W -f '${Package} ${db:Status-Status}\n' docker.io docker-ce docker-ce-cli 2>/dev/null |
      sed -nE '/ (not-installed|config-files)$/!s/^(\S+) .*/package \1/p'
    dpkg-query -W -f '${db:Status-Status} ${Package} ${Package}=${Version}\n' \
      {{ docker_known_packages | map('regex_replace', '=.*', '') | map('quote') | join(' ') }} 2>/dev/null |
      sed -nE 's/^installed (\S+) (\S+)$/has \1\nhas \2/p'
    entries() {
      apt-get indextargets --no-release-info --format '$(REPO_URI) $(RELEASE)' -o Dir::Etc::SourceList="$1" \
        -o Dir::Etc::SourceParts=- 2>/dev/null | sed -E 's,^[^/]*//([^/]*@)?,,; s,/* , ,'
    }
    earlier='Types: deb;URIs: \S+;Suites: \S+;Components: stable;Signed-By: /usr/share/keyrings/docker\.asc;'
    own_files='' other_entries=''
    for file in /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources; do
      case $file in *[!A-Za-z0-9_.:/-]*) continue ;; esac
      [ -f "$file" ] || continue
      if [ "$file" = {{ docker_sources_file | quote }} ] ||
        { [ "$file" = /etc/apt/sources.list.d/docker.sources ] && tr '\n' ';' < "$file" | grep -qxE "$earlier"; }
      then
        own_files="$own_files $file"
      else
        lines=$(entries "$file")
        other_entries=$(printf '%s\n' "$other_entries" "$lines")
        if echo "$lines" | grep -qxP -e {{ docker_entry_pattern | quote }}; then echo "other $file"; fi
      fi
    done
    for file in $own_files; do
      echo "own $file"
      if entries "$file" | grep -qxF -e "$other_entries"; then echo "duplicate $file"; fi
    done
    is_current() {
      [ -s {{ docker_key_file | quote }} ] || return 1
      for line in {{ docker_entry_lines | map('quote') | join(' ') }}; do grep -qsxF "$line" "$1" || return 1; done
      # Node images have no package lists. If only this repository has none, it has never worked.
      ls /var/lib/apt/lists/*Release >/dev/null 2>&1 || return 0
      for list in $(apt-get indextargets --no-release-info --format '$(FILENAME)' -o Dir::Etc::SourceList="$1" \
        -o Dir::Etc::SourceParts=- 2>/dev/null); do
        if ls "$list"* >/dev/null 2>&1; then return 0; fi
      done
      return 1
    }
    if is_current {{ docker_sources_file | quote }}; then echo current; fi
  vars:
    docker_known_packages: >-
      {{ docker_packages_of_source.values() | flatten + docker_extra_packages + ['apparmor', 'python3-docker', 'python3-requests'] }}
    docker_entry_lines:
      - "URIs: {{ docker_public_url }}"
      - "Suites: {{ ansible_facts['distribution_release'] }}"
      - "Signed-By: {{ docker_key_file }}"
  register: docker_origin
  changed_when: false
  check_mode: false

# Two entries for one repository with different keys make every apt command fail. The role's entry may also
# duplicate one for a mirror that docker_repository_url no longer names.
- name: Remove the role's entry for a repository that is configured twice
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: "{{ docker_own_entries if docker_other_entries else docker_origin.stdout | regex_findall('(?m)^duplicate (.+)') }}"
