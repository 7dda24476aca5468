# A file for `docker compose`, with settings that `docker stack deploy` ignores.
x-server: &server
  image: 127.0.0.1:9/shell:1
  command: [sh, -c, "trap exit TERM; sleep infinity & wait"]
  volumes: [&programs "/usr:/usr:ro"]
  deploy: &deploy {endpoint_mode: dnsrr}

services:
  db:
    <<: *server
    container_name: database
    shm_size: 128m
    restart: unless-stopped
    expose: ["5432"]
    healthcheck: {test: [CMD, "true"], interval: 3s}
  migrate:
    <<: *server
    command: ["true"]
    deploy: {<<: *deploy, mode: replicated-job}
  api:
    <<: *server
    restart: "no"
    links: [db]
    depends_on:
      db: {condition: service_healthy}
      migrate: {condition: service_completed_successfully}
  worker:
    <<: *server
    restart: on-failure:3
    depends_on: [api]
