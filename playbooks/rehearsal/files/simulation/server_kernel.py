"""What the kernel of a Debian or Ubuntu server has, even if the host's kernel does not show it."""

from __future__ import annotations


def _below(folder: str, **values: int | str) -> dict[str, str]:
    return {f"{folder}/{name}": str(value) for name, value in values.items()}


_NEIGHBORS = {
    "base_reachable_time_ms": 30000,
    "gc_interval": 30,
    "gc_stale_time": 60,
    "gc_thresh1": 128,
    "gc_thresh2": 512,
    "gc_thresh3": 1024,
    "proxy_qlen": 64,
    "unres_qlen": 101,
    "unres_qlen_bytes": 212992,
}

SHARED_SETTINGS = {
    # A kernel loads the module of an algorithm that is written here.
    "net/ipv4/tcp_congestion_control": "cubic",
    "net/ipv4/tcp_available_congestion_control": "reno cubic bbr htcp",
    # Some kernels let each network namespace change these for the whole host.
    "net/ipv4/tcp_allowed_congestion_control": "reno cubic",
    "net/nf_conntrack_max": "262144",
    **_below(
        "net/netfilter",
        nf_conntrack_buckets=262144,
        nf_conntrack_expect_max=4096,
        nf_conntrack_max=262144,
        nf_hooks_lwtunnel=0,
        nf_log_all_netns=0,
    ),
}
"""These are always simulated."""

SETTINGS = {
    **SHARED_SETTINGS,
    "dev/tty/ldisc_autoload": "1",
    "kernel/yama/ptrace_scope": "0",
    **_below(
        "kernel",
        hung_task_timeout_secs=120,
        kexec_load_disabled=0,
        modules_disabled=0,
        nmi_watchdog=0,
        numa_balancing=0,
        sched_autogroup_enabled=1,
        sysrq=438,
        unprivileged_bpf_disabled=2,
        unprivileged_userns_clone=1,
    ),
    **_below("vm", nr_hugepages=0, unprivileged_userfaultfd=0, zone_reclaim_mode=0),
    **_below(
        "net/core",
        bpf_jit_enable=1,
        bpf_jit_harden=0,
        bpf_jit_kallsyms=1,
        bpf_jit_limit=264241152,
        busy_poll=0,
        busy_read=0,
        default_qdisc="fq_codel",
        dev_weight=64,
        flow_limit_table_len=4096,
        message_burst=10,
        message_cost=5,
        netdev_budget=300,
        netdev_budget_usecs=8000,
        netdev_max_backlog=1000,
        netdev_tstamp_prequeue=1,
        optmem_max=20480,
        rmem_default=212992,
        rmem_max=212992,
        rps_sock_flow_entries=0,
        wmem_default=212992,
        wmem_max=212992,
    ),
    **_below(
        "net/ipv4",
        icmp_msgs_burst=50,
        icmp_msgs_per_sec=1000,
        inet_peer_maxttl=600,
        inet_peer_minttl=120,
        inet_peer_threshold=65664,
        tcp_low_latency=0,
        tcp_max_orphans=16384,
        tcp_mem="45000\t60000\t90000",
        udp_mem="90000\t120000\t180000",
    ),
    **_below("net/ipv4/route", gc_interval=60, gc_thresh=-1, gc_timeout=300, max_size=2147483647),
    **_below("net/ipv4/neigh/default", **_NEIGHBORS),
    **_below("net/ipv6/neigh/default", **_NEIGHBORS),
    **_below("net/ipv6", mld_max_msf=64, mld_qrv=2),
}
"""These are simulated with these values if the machine lacks them, or cannot write them."""

MODULE_SETTINGS = {
    "br_netfilter": (
        "net/bridge",
        {f"bridge-nf-call-{tool}": "1" for tool in ("arptables", "ip6tables", "iptables")},
    ),
    "ip_vs": (
        "net/ipv4/vs",
        {
            "conn_reuse_mode": "1",
            "conntrack": "0",
            "expire_nodest_conn": "0",
            "expire_quiescent_template": "0",
        },
    ),
}
"""Maps a module to the folder that appears when it is loaded, and to the settings in it."""

_MODULES = """
8021q af_key ah4 ah6 arp_tables binfmt_misc bonding br_netfilter bridge btrfs ceph cifs configfs
dm_crypt dm_mirror dm_mod dm_multipath dm_raid dm_snapshot dm_thin_pool drbd dummy ebtable_filter
ebtable_nat ebtables esp4 esp6 ext4 fuse geneve gre ifb ip6_tables ip6_tunnel ip6_udp_tunnel
ip6table_filter ip6table_mangle ip6table_nat ip6table_raw ip_gre ip_set ip_set_hash_ip
ip_set_hash_net ip_tables ip_tunnel ip_vs ip_vs_dh ip_vs_fo ip_vs_ftp ip_vs_lblc ip_vs_lblcr
ip_vs_lc ip_vs_nq ip_vs_rr ip_vs_sed ip_vs_sh ip_vs_wlc ip_vs_wrr ipip ipt_REJECT ipt_rpfilter
iptable_filter iptable_mangle iptable_nat iptable_raw ipvlan iscsi_tcp isofs kvm libceph loop
macvlan nbd nf_conntrack nf_conntrack_ftp nf_conntrack_netbios_ns nf_conntrack_netlink
nf_conntrack_pptp nf_conntrack_sip nf_conntrack_tftp nf_nat nf_nat_ftp nf_tables nfnetlink
nfnetlink_log nfs nfsd nfsv3 nfsv4 nft_compat nft_ct nft_nat nvme_fabrics nvme_tcp openvswitch
overlay ppp_generic ppp_mppe quota_v1 quota_v2 raid0 raid1 raid10 raid456 rbd sch_cake sch_fq
sch_fq_codel sch_htb sch_ingress sch_netem sch_tbf sctp sit softdog squashfs sunrpc tap
target_core_mod tcp_bbr tcp_htcp tcp_hybla tls tun udf udp_tunnel uio uio_pci_generic usb_storage
veth vfat vfio vfio_pci vhost_net vhost_vsock vrf vxlan wireguard x_tables xfrm_user xfs xt_CT
xt_LOG xt_MASQUERADE xt_REDIRECT xt_TPROXY xt_addrtype xt_bpf xt_comment xt_connmark xt_conntrack
xt_hashlimit xt_limit xt_mark xt_multiport xt_nat xt_owner xt_recent xt_set xt_socket xt_state
xt_statistic xt_tcpudp xt_u32 zram
"""
MODULES = frozenset(_MODULES.split())
ALIASES = {
    "ip_conntrack": "nf_conntrack",
    "ip_conntrack_ftp": "nf_conntrack_ftp",
    "ipt_set": "xt_set",
}
