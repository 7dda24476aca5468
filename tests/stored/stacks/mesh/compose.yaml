# A service with a virtual address, which needs IPVS.
x-server: &server
  image: 127.0.0.1:9/shell:1
  command: [sh, -c, "trap exit TERM; sleep infinity & wait"]
  volumes: [&programs "/usr:/usr:ro"]
  deploy: &deploy {endpoint_mode: dnsrr}

services:
  web:
    <<: *server
    deploy: {replicas: 2}
