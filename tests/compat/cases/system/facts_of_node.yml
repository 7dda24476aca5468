# The names of the facts in each subset of `setup`, and the values that are the same on all nodes.
# `device_links.paths` is left out, because ansible-core 2.19 lacks it.
# node: any
- hosts: web1
  vars:
    subsets:
      - [all]
      - ["!all"]
      - [min]
      - ["!hardware"]
      - [network]
      - ["!all", "!min", network]
      - ["!all", "!min", mounts]
      - ["!all", "!min", service_mgr]
      - ["!all", "!min", virtual]
      - [all, "!min"]
      - [all, "!hardware", "!network"]
      - [min, "!date_time"]
      - [date_time, "!date_time"]
    # Facts that depend on the host of the node, or that change over time.
    volatile: [_ansible_facts_gathered, date_time, devices, device_links, env, flags, loadavg, machine_id, mounts, memory_mb,
      memfree_mb, memtotal_mb, swapfree_mb, swaptotal_mb, cmdline, proc_cmdline, kernel, hostname,
      kernel_version, processor, processor_cores, processor_count, processor_nproc, fqdn, nodename,
      processor_threads_per_core, processor_vcpus, uptime_seconds, interfaces, dns, domain, lsb,
      python_version, python, distribution_version, distribution_minor_version, apparmor, fips,
      system_capabilities, system_capabilities_enforced, systemd, local, module_setup, gather_subset,
      virtualization_tech_host, virtualization_tech_guest, iscsi_iqn, hostnqn, fibre_channel_wwn, lvm]
    patterns: ^(eth\d+|lo|docker0|all_ipv._addresses|default_ipv.|locally_reachable_ips|ssh_host.*|bios_.*|board_.*|chassis_.*|product_.*|form_factor|system_vendor|selinux.*)$
  tasks:
    - setup:
        gather_subset: "{{ item }}"
      loop: "{{ subsets }}"
      register: got
    - copy:
        dest: "{{ work }}/names.json"
        content: "{{ dict(subsets | map('join', ',') | zip(got.results | map(attribute='ansible_facts')
          | map('list') | map('sort'))) | to_nice_json }}"
    - copy:
        dest: "{{ work }}/values.json"
        content: "{{ ansible_facts | dict2items | rejectattr('key', 'in', volatile)
          | rejectattr('key', 'match', patterns) | items2dict | to_nice_json }}"
    - copy:
        dest: "{{ work }}/shapes.json"
        content: "{{ {'device': ansible_devices.values() | first | list | sort,
          'links': ansible_device_links | reject('eq', 'paths') | sort,
          'lo': ansible_lo | combine({'mtu': 0}),
          'default': ansible_default_ipv4 | list | sort,
          'mount': ansible_mounts | map('list') | map('sort') | unique,
          'options': ansible_mounts | map(attribute='options') | map('regex_search', 'bind') | unique,
          'memory': ansible_memory_mb | list | sort,
          'python': ansible_python | list | sort,
          'time': ansible_date_time | list | sort,
          'home': ansible_env.HOME, 'guest': ansible_virtualization_tech_guest | sort, 'reachable': ansible_locally_reachable_ips.ipv4[:2]}
          | to_nice_json }}"
    - setup:
        filter: [ansible_distribution, os_fam*, "*_user_id"]
      register: filtered
    - copy:
        dest: "{{ work }}/filtered.json"
        content: "{{ filtered.ansible_facts | to_nice_json }}"
    - setup:
        gather_subset: [nonesuch]
      ignore_errors: true
