# Filters and tests of `ansible.utils`, which come from the installed collection.
# ansible: installed
- hosts: web1
  gather_facts: false
  vars:
    tree: {a: {b: [1, {c d: 2}], e: x}, f: []}
    rows: [{n: eth0, v: 1}, {n: eth1, v: 2}, {n: eth2, v: 2}]
  tasks:
    - copy:
        content: |
          {{ '192.168.1.5' | ansible.utils.ip4_hex }} {{ '192.168.1.5' | ansible.utils.ip4_hex(':') }}
          {{ '1234:4321:abcd:dcba::17' | ansible.utils.ipcut(64) }} {{ '1234:4321:abcd:dcba::17' | ansible.utils.ipcut(-80) }}
          {{ ['192.168.0.0/17', '192.168.128.0/17', '192.168.128.1'] | ansible.utils.cidr_merge }}
          {{ ['192.168.1.1', '192.168.1.9'] | ansible.utils.cidr_merge('span') }}
          {{ ['192.168.0.0/24' | ansible.utils.network_in_network('192.168.0.1'), '192.168.0.0/24' | ansible.utils.network_in_network('192.168.0.0/16')] }}
          {{ ['192.168.0.0/24' | ansible.utils.network_in_usable('192.168.0.1'), '192.168.0.0/24' | ansible.utils.network_in_usable('192.168.0.255')] }}
          {{ ['192.168.0.34', '10.3.0.3', '192.168.2.34'] | ansible.utils.reduce_on_network('192.168.0.0/24') }}
          {{ '192.168.122.1/24' | ansible.utils.next_nth_usable(2) }} {{ '192.168.122.254/24' | ansible.utils.next_nth_usable(2) }} {{ '192.168.122.10/24' | ansible.utils.previous_nth_usable(2) }}
          {{ '10.0.0.0/29' | ansible.utils.usable_range | to_json }}
          {{ tree | ansible.utils.get_path('a.b[0]') }} {{ tree | ansible.utils.get_path("a.b[1]['c d']") }}
          {{ tree | ansible.utils.to_paths | to_json }}
          {{ rows | ansible.utils.index_of('eq', 'eth1', 'n') }} {{ rows | ansible.utils.index_of('eq', 2, 'v') }} {{ [1, 5, 7] | ansible.utils.index_of('gt', 4) }}
          {{ tree | ansible.utils.remove_keys(target=['e']) | to_json }}
          {{ tree | ansible.utils.replace_keys(target=[{'before': 'e', 'after': 'z'}]) | to_json }}
          {{ ['192.168.1.5/24' | ansible.utils.ipaddr('network'), '10.0.0.0/8' | ansible.utils.ipsubnet(16, 1), '10.0.0.0/24' | ansible.utils.nthhost(5), '52:54:00:12:34:56' | ansible.utils.hwaddr('cisco')] }}
          {{ ['x' is ansible.utils.ip, '::1' is ansible.utils.ipv6, '1.2.3.0/24' is ansible.utils.ipv4_address, '1.2.3.4' is ansible.utils.ipv4_address] }}
          {{ ['127.0.0.1' is ansible.utils.loopback, '10.0.0.1' is ansible.utils.private, '8.8.8.8' is ansible.utils.public, '224.0.0.1' is ansible.utils.multicast, '02:16:3e:e4:16:f3' is ansible.utils.mac, 'zz' is ansible.utils.mac, '255.255.255.0' is ansible.utils.ipv4_netmask] }}
          {{ ['0.0.0.0' is ansible.utils.unspecified, '240.0.0.1' is ansible.utils.reserved] }}
        dest: "{{ work }}/out"
