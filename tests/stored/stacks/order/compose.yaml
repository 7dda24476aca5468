# Dependencies that no deployment can follow: a cycle, another stack, and a job that never ends.
x-server: &server
  image: 127.0.0.1:9/shell:1
  command: [sh, -c, "trap exit TERM; sleep infinity & wait"]
  volumes: [&programs "/usr:/usr:ro"]
  deploy: &deploy {endpoint_mode: dnsrr}

services:
  setup:
    <<: *server
    depends_on: {api: {condition: service_started}}
  api:
    <<: *server
    restart: always
    depends_on:
      setup: {condition: service_completed_successfully}
      elsewhere: {condition: service_healthy}
