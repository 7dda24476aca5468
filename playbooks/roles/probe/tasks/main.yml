---
- name: Check whether the probe image exists
  community.docker.docker_image_info:
    name: "{{ probe_image }}"
  register: probe_image_info

- name: Build the probe image
  when: probe_image_info.images | length == 0
  block:
    - name: Check whether static busybox is installed
      # The chroot has no shared libraries, so only a statically linked busybox can run in it.
      ansible.builtin.command: chroot /bin /busybox true
      changed_when: false
      failed_when: false
      check_mode: false
      register: probe_busybox

    - name: Install static busybox
      ansible.builtin.apt:
        name: busybox-static
        install_recommends: false
        update_cache: true
        cache_valid_time: 3600
        lock_timeout: 600
      when: probe_busybox.rc != 0

    - name: Import the probe image
      ansible.builtin.shell:
        cmd: |
          set -eu
          umask 022
          root=$(mktemp -d)
          trap 'rm -rf "$root" "$root.tar"' EXIT
          mkdir -p "$root/bin" "$root/tmp" "$root/etc"
          cp /bin/busybox "$root/bin/busybox"
          # Nothing runs in the temporary folder, which may be mounted with noexec.
          # One process creates the links, because hundreds of `ln` take longer than the import.
          applets=$(/bin/busybox --list)
          python3 -ISc 'import os, sys
          for applet in set(sys.argv[2:]) - {"busybox"}:
              os.symlink("/bin/busybox", os.path.join(sys.argv[1], applet))' "$root/bin" $applets
          tar -C "$root" -cf "$root.tar" .
          # The containerd image store keeps an image that it could not unpack.
          docker import --change 'CMD ["sh"]' "$root.tar" {{ probe_image }} ||
            { docker image rm {{ probe_image }} >/dev/null 2>&1; exit 1; }
      changed_when: true
