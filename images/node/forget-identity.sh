#!/bin/sh
# Remove everything specific to an installed node, so that many nodes can start from its image.
# This script runs inside the node before provision/machines/baked_image.py saves the image.
set -eu

# Docker must not start before the install playbook has written the node's own certificate.
systemctl stop docker.socket docker.service containerd.service
systemctl disable --quiet --no-reload docker.socket docker.service

# Keys, certificates and authorized SSH keys.
rm -rf /etc/docker/tls /etc/docker/key.json /root/.docker /root/.ssh /home/provision/.ssh
rm -f /etc/ssh/ssh_host_*

# The proxy settings of the machine that creates the image. They may contain passwords.
rm -rf /etc/docker/environment /etc/systemd/system/docker.service.d

# The record of the role docker has checksums of these files. The role recognizes the others by their content.
rm -rf /var/lib/provision/docker

# The password of a mirror of Docker's repository.
rm -f /etc/apt/auth.conf.d/provision-docker.conf

# Host names, addresses and IDs. provision-node-init creates new ones on each node.
for file in /etc/machine-id /etc/hostname /etc/hosts /etc/resolv.conf; do : > "$file"; done
rm -f /var/lib/systemd/random-seed /var/lib/dhcp/* /etc/consul.d/*.hcl /etc/consul.d/*.json
find /var/lib/consul -mindepth 1 -delete 2>/dev/null || true

# Logs, temporary files and downloads.
rm -rf /var/log/journal
find /var/log -type f -exec truncate -s 0 {} +
find /var/tmp -mindepth 1 -delete
rm -f /root/.*_history
apt-get clean
rm -rf /var/lib/apt/lists/*
# Ansible's module apt considers the package lists up to date if this folder is recent.
touch -d @0 /var/lib/apt/lists
