#!/bin/sh
# Turn a Debian root file system into a node image. This script runs inside it, after the packages
# in packages.txt were installed.
set -eu

chown root:root /usr/local/sbin/provision-node-init
chmod 0755 /usr/local/sbin/provision-node-init
chmod 0644 /etc/dpkg/dpkg.cfg.d/provision

# Docker's Debian image prevents services from starting when they are installed, and deletes
# downloaded packages.
rm -f /usr/sbin/policy-rc.d /etc/apt/apt.conf.d/docker-*

# These units manage devices, terminals and the kernel, which belong to the host. If binfmt_misc is
# mounted, systemd deletes all of the host's entries when the node starts or stops.
mkdir -p /etc/systemd/system /etc/tmpfiles.d
for unit in systemd-udevd.service systemd-udevd-control.socket systemd-udevd-kernel.socket \
    systemd-udev-trigger.service systemd-udev-settle.service getty.target console-getty.service \
    systemd-firstboot.service systemd-remount-fs.service \
    systemd-modules-load.service modprobe@.service dev-hugepages.mount sys-kernel-config.mount \
    sys-kernel-debug.mount sys-kernel-tracing.mount sys-fs-fuse-connections.mount \
    e2scrub_reap.service e2scrub_all.timer systemd-binfmt.service binfmt-support.service \
    proc-sys-fs-binfmt_misc.automount proc-sys-fs-binfmt_misc.mount \
    systemd-journald-audit.socket; do
    ln -sf /dev/null "/etc/systemd/system/$unit"
done
ln -sf /lib/systemd/system/multi-user.target /etc/systemd/system/default.target
# /run/nologin exists until the boot has finished, and prevents logins of users other than root.
ln -sf /dev/null /etc/tmpfiles.d/systemd-nologin.conf

# logind starts only on request, such as `loginctl enable-linger`. Without udev, it finds none of
# the host's devices. pam_systemd would slow down logins, so its variable is set here.
mkdir -p /etc/systemd/system/multi-user.target.wants /usr/lib/systemd/system/user@.service.d
ln -sf /dev/null /etc/systemd/system/multi-user.target.wants/systemd-logind.service
printf '[Service]\nEnvironment=XDG_RUNTIME_DIR=/run/user/%%i\n' \
    > /usr/lib/systemd/system/user@.service.d/provision.conf

# The kernel's log is the host's.
mkdir -p /usr/lib/systemd/journald.conf.d
printf '[Journal]\nReadKMsg=no\n' > /usr/lib/systemd/journald.conf.d/provision.conf

# provision-node-init creates a new identity when a node boots for the first time.
: > /etc/machine-id
rm -f /var/lib/dbus/machine-id /etc/ssh/ssh_host_*
mkdir -p /var/lib/dbus
ln -s /etc/machine-id /var/lib/dbus/machine-id

# The login for nodes on which a role turns off root's. Hardening roles lock system accounts, and
# an ID up to UID_MAX would change the IDs that new users get. --system only leaves out subordinate
# IDs; Debian 11 refuses SUB_UID_COUNT=0.
groupadd --gid 60900 provision
useradd --uid 60900 --gid 60900 --system -K SYS_UID_MAX=60900 \
    --no-log-init --create-home --shell /bin/bash --password '*' provision
echo 'provision ALL=(ALL:ALL) NOPASSWD: ALL' > /etc/sudoers.d/provision
chmod 0440 /etc/sudoers.d/provision

# Not in sshd_config.d, which would override what roles write to sshd_config.
sed -i -e 's/^#PasswordAuthentication .*/PasswordAuthentication no/' \
    -e 's/^#MaxStartups .*/MaxStartups 100:30:200/' /etc/ssh/sshd_config
grep -qx 'PasswordAuthentication no' /etc/ssh/sshd_config
# Each login would start several programs to generate a message of the day.
sed -i '/pam_motd.*dynamic/d' /etc/pam.d/sshd

# Consul and Docker often sleep for microseconds. With coarser timers, idle nodes use a fifth less CPU.
for service in consul docker; do
    mkdir -p "/usr/lib/systemd/system/$service.service.d"
    printf '[Service]\nTimerSlackNSec=1ms\n' > "/usr/lib/systemd/system/$service.service.d/provision.conf"
done
# Docker 20.10 starts a dozen copies of itself for a container's networks, and each spends a third
# of its time collecting garbage. Containers do not inherit the variable.
echo Environment=GOGC=400 >> /usr/lib/systemd/system/docker.service.d/provision.conf

# The first packages were unpacked before dpkg.cfg could exclude these files.
rm -rf /usr/share/locale/*/LC_* /usr/share/doc/*/changelog*
find /usr/share/man -name '*.gz' -delete

cat > /etc/apt/apt.conf.d/90provision <<'CONF'
// gzip is a third larger than xz, but three times faster to decompress.
Acquire::CompressionTypes::Order:: "gz";
Acquire::Languages "none";
Acquire::Retries "3";
DPkg::Lock::Timeout "120";
CONF
