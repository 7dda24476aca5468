---
namespace: provision
name: cluster
version: 0.9.0
description: Install Docker and Consul, and form a Docker Swarm and a Consul cluster.
readme: README.md
authors: [the provision authors]
license: [Apache-2.0]
tags: [infrastructure, linux, docker, swarm, consul]
dependencies:
  community.docker: "*"
build_ignore: [rehearsal, stacks]
