# Files of the project, and settings that `docker stack deploy` refuses.
x-server: &server
  image: 127.0.0.1:9/shell:1
  command: [sh, -c, "trap exit TERM; sleep infinity & wait"]
  volumes: [&programs "/usr:/usr:ro"]
  deploy: &deploy {endpoint_mode: dnsrr}

services:
  web:
    <<: *server
    volumes: [*programs, "./site:/site:ro"]
    mem_limit: 64m
    tmpfs: /run:size=1m
  once:
    extends: web
    command: ["true"]
    restart: "no"
  tools: {<<: *server, profiles: [tools]}
