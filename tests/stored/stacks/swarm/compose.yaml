# A file for `docker stack deploy`, with data.
version: "3.8"
x-server: &server
  image: 127.0.0.1:9/shell:1
  command: [sh, -c, "trap exit TERM; sleep infinity & wait"]
  volumes: [&programs "/usr:/usr:ro"]
  deploy: &deploy {endpoint_mode: dnsrr}

services:
  db:
    <<: *server
    volumes: [*programs, "rows:/rows"]
    env_file: db.vars
    environment: {POOL: "${UNSET_POOL:-5}", SLOT: "{{.Task.Slot}}", EMPTY: ""}
    secrets: [password]
    networks: {back: {aliases: [database]}}
    stop_grace_period: 20s
    deploy:
      <<: *deploy
      update_config: {order: start-first, failure_action: rollback}
      resources: {limits: {cpus: "0.5", memory: 64M}, reservations: {memory: 8M}}
  reader:
    <<: *server
    volumes: [*programs, "rows:/rows:ro", {type: tmpfs, target: /scratch}]
    configs: [{source: settings, target: /etc/settings, mode: 0440}]
    networks: [back]
    user: "1000:1000"
    read_only: true
    cap_drop: [ALL]
    ulimits: {nofile: {soft: 512, hard: 1024}}
    extra_hosts: ["mail:192.0.2.25"]
    dns_search: example.test
    labels: [team=blue]
  logger:
    <<: *server
    volumes: [*programs, "/srv:/logs"]
    networks: [back]
    ports: [{target: 514, published: 5514, protocol: udp, mode: host}]
    logging: {driver: json-file, options: {max-size: 1m}}
    deploy:
      <<: *deploy
      labels: {tier: logs}
      placement: {constraints: [node.role == manager]}
      update_config: {order: start-first}
      restart_policy: {condition: on-failure, delay: 2s, max_attempts: 3}
  agent:
    <<: *server
    networks: [host]
    deploy: {<<: *deploy, mode: global}

volumes: {rows: {}}
networks: {back: {attachable: true}, host: {external: true}}
secrets: {password: {file: password.txt}}
configs: {settings: {file: settings.ini}}
