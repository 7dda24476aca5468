# Ways to mount data: an anonymous volume, a shared volume, a reader, and a volume on each node.
x-server: &server
  image: 127.0.0.1:9/shell:1
  command: [sh, -c, "trap exit TERM; sleep infinity & wait"]
  deploy: &deploy {endpoint_mode: dnsrr}

services:
  db:
    <<: *server
    volumes: [&programs "/usr:/usr:ro", "rows:/rows", "/anonymous"]
  reader:
    <<: *server
    volumes: [*programs, "rows:/rows:ro"]
  agent:
    <<: *server
    volumes: [*programs, "metrics:/metrics"]
    deploy: {<<: *deploy, mode: global}
volumes: {rows: {}, metrics: {}}
