#!/bin/sh
# Turn a Debian root file system into that of a Vagrant box. This script runs inside it, after a
# kernel and the packages in packages.txt were installed.
# See https://developer.hashicorp.com/vagrant/docs/boxes/base
set -eu

# Vagrant logs in as this user. Everyone knows its private key, so provision replaces it with the
# cluster's key at the first connection.
useradd --create-home --shell /bin/bash vagrant
install -d -m 0700 -o vagrant -g vagrant /home/vagrant/.ssh
install -m 0600 -o vagrant -g vagrant /tmp/box/vagrant.pub /home/vagrant/.ssh/authorized_keys
echo 'vagrant ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/vagrant
chmod 0440 /etc/sudoers.d/vagrant

# Not in sshd_config.d, which would override what roles write to sshd_config.
sed -i -e 's/^#PasswordAuthentication .*/PasswordAuthentication no/' \
    -e 's/^#MaxStartups .*/MaxStartups 100:30:200/' /etc/ssh/sshd_config
grep -qx 'PasswordAuthentication no' /etc/ssh/sshd_config

# The first interface uses DHCP. Vagrant configures the others and expects the names eth0, eth1 etc.
cat > /etc/systemd/network/99-eth0.network <<'CONF'
[Match]
Name=eth0

[Network]
DHCP=ipv4

[DHCPv4]
# Clones of one disk must not share a lease.
ClientIdentifier=mac
CONF
systemctl enable systemd-networkd.service systemd-resolved.service ssh.service
# Without --any, an unused interface would delay the boot.
mkdir -p /etc/systemd/system/systemd-networkd-wait-online.service.d
cat > /etc/systemd/system/systemd-networkd-wait-online.service.d/any.conf <<'CONF'
[Service]
ExecStart=
ExecStart=/lib/systemd/systemd-networkd-wait-online --any --timeout=60
CONF
echo localhost > /etc/hostname
printf '127.0.0.1\tlocalhost\n' > /etc/hosts
echo 'LABEL=root / ext4 errors=remount-ro 0 1' > /etc/fstab

# At the first boot, grow the file system to the disk's size, and create SSH host keys.
cat > /usr/local/sbin/box-first-boot <<'CONF'
#!/bin/sh
set -eu
root=$(findmnt -no SOURCE /)
growpart "${root%1}" 1 || true
resize2fs "$root"
for kind in ed25519 ecdsa; do
    key=/etc/ssh/ssh_host_${kind}_key
    [ -s "$key" ] && [ -s "$key.pub" ] && continue
    rm -f "$key" "$key.pub"
    ssh-keygen -q -t "$kind" -N '' -C '' -f "$key"
done
CONF
chmod 0755 /usr/local/sbin/box-first-boot
cat > /etc/systemd/system/box-first-boot.service <<'CONF'
[Unit]
Description=Grow the root file system and create SSH host keys
ConditionPathExists=!/etc/ssh/ssh_host_ecdsa_key.pub
After=systemd-remount-fs.service
Before=ssh.service

[Service]
Type=oneshot
ExecStart=/usr/local/sbin/box-first-boot

[Install]
WantedBy=multi-user.target
CONF
systemctl enable box-first-boot.service
: > /etc/machine-id
rm -f /var/lib/dbus/machine-id /etc/ssh/ssh_host_*

# Skip fsync for unpacked files, because a machine that lost data can be replaced.
echo force-unsafe-io > /etc/dpkg/dpkg.cfg.d/provision
cat > /etc/apt/apt.conf.d/90provision <<'CONF'
Acquire::Languages "none";
Acquire::Retries "3";
DPkg::Lock::Timeout "120";
CONF
# The initial RAM disk needs only the drivers of virtual disks.
cat > /etc/initramfs-tools/hooks/box <<'CONF'
#!/bin/sh
[ "$1" != prereqs ] || exit 0
. /usr/share/initramfs-tools/hook-functions
manual_add_modules virtio_pci virtio_blk virtio_scsi ahci ata_piix sd_mod nvme ext4 crc32c
CONF
chmod 0755 /etc/initramfs-tools/hooks/box
sed -i 's/^MODULES=.*/MODULES=list/' /etc/initramfs-tools/initramfs.conf
update-initramfs -u

# Packages such as busybox rebuild the initial RAM disk when they are installed, which takes 15
# minutes on an emulated machine. It is still built for new kernels.
sed -i 's/^update_initramfs=.*/update_initramfs=no/' /etc/initramfs-tools/update-initramfs.conf
# Timers that run apt would hold its lock.
for unit in apt-daily.timer apt-daily-upgrade.timer e2scrub_all.timer e2scrub_reap.service; do
    ln -sf /dev/null "/etc/systemd/system/$unit"
done
# If the box contains Docker, the install playbook starts it after configuring it.
for unit in docker.service docker.socket containerd.service; do
    if [ -e "/lib/systemd/system/$unit" ]; then systemctl disable "$unit"; fi
done
rm -f /usr/sbin/policy-rc.d

# The boot loader. provision/machines/vagrant/box.py writes boot.img and core.img to the first
# sectors of the disk, which the BIOS reads. core.img loads the rest from the first partition.
mkdir -p /boot/grub
cat > /boot/grub/grub.cfg <<'CONF'
search --no-floppy --label root --set=root
# provision's Vagrantfile sets the family of emulated machines. They are slow and sometimes get no
# CPU time at all. These options prevent the kernel from rejecting its timers and systemd from
# stopping slow services. Mitigations of CPU vulnerabilities have no use on an emulated CPU.
emulated=
smbios --type 1 --get-string 26 --set family
if [ "$family" = emulated ]; then
    emulated="no_timer_check tsc=reliable no5lvl mitigations=off systemd.default_timeout_start_sec=900"
fi
linux /vmlinuz root=LABEL=root ro net.ifnames=0 console=tty0 console=ttyS0,115200 $emulated
initrd /initrd.img
boot
CONF
grub-mkimage --format=i386-pc --prefix='(hd0,msdos1)/boot/grub' --output=/boot/grub/core.img \
    biosdisk part_msdos ext2 search search_label linux normal configfile boot smbios test
cp /usr/lib/grub/i386-pc/boot.img /boot/grub/boot.img
test -e /vmlinuz
test -e /initrd.img
rm -rf /tmp/box
