"""Shell scripts that set up services on a manager, and damage a node's files."""

IMAGE = "tar -C /bin -c busybox | docker import - 127.0.0.1:9/box"


def service(name, script, options="", node="$(hostname)"):
    return (
        f"docker service create -qd --no-resolve-image --endpoint-mode dnsrr --name {name} "
        f"--constraint node.hostname=={node} {options} 127.0.0.1:9/box /busybox sh -c '{script}'"
    )


SERVE = 'trap "exit 0" TERM; /busybox sleep 1d & wait'
ON_FAILURE = "--restart-condition on-failure"
SERVER = service("server", SERVE, ON_FAILURE)
CRASHING = service("crashing", "/busybox sleep 6; exit 1", "--restart-delay 1s")
STOP_SERVER = (
    "until docker ps -qf name=server | grep .; do sleep 1; done; sleep 3; "
    "docker stop $(docker ps -qf name=server)"
)

STOP = "systemctl stop docker.socket docker consul containerd"
START = (
    "systemctl daemon-reload; systemctl reset-failed; "
    "for unit in docker consul; do systemctl start --no-block $unit || true; done"
)

CONFIGURATION = """/etc/docker/*.json /etc/docker/tls/*.pem /etc/consul.d/*.hcl
/etc/consul.d/tls/*.pem /etc/systemd/system/consul.service
/etc/systemd/system/docker.socket.d/*.conf"""
LOCAL_FILES = """docker/buildkit/*.db docker/network/files/*.db docker/volumes/*.db docker/engine-id
docker/swarm/*.json docker/swarm/worker/*.db containerd/*/meta.db consul/node-id consul/*.json
consul/serf/*.keyring consul/serf/*.snapshot consul/services/* consul/checks/state/*"""
IMAGE_NAMES = "docker/image/*/repositories.json"
IDENTITY = "docker/swarm/certificates/*"
CONSUL_LOG = "consul/raft/raft.db consul/raft/wal/* consul/raft/snapshots/*/*"


def cut(files, *, empty=False):
    """Return a script that leaves an eighth of each file that this version has, or nothing."""
    size = "0" if empty else "$(($(stat -c %s $file) / 8))"
    return damage(files, f"truncate -s {size} $file")


def overwrite(files, source, start=0):
    """Return a script that fills files from /dev/zero or /dev/urandom. They keep their size."""
    write = f"dd of=$file bs=64k seek={start} oflag=seek_bytes conv=notrunc status=none"
    return damage(files, f"head -c $(tail -c +{start + 1} $file | wc -c) /dev/{source} | {write}")


def damage(files, command):
    loop = f"for file in {' '.join(files.split())}; do [ ! -f $file ] || {command}"
    return f"{STOP}; cd /var/lib; {loop}; done; {START}"
