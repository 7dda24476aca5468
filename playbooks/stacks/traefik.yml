# Run Traefik on every node. It routes requests to the services in Consul's catalog, where `consul_services: true`
# registers Swarm services. The other files traefik-*.yml add to this one.
#
# Traefik uses the nodes' own network. It therefore reaches Consul on the loopback interface, and listens on port 80
# of every node without the routing mesh.
version: "3.8"

services:
  traefik:
    image: ${TRAEFIK_IMAGE:-traefik:v3.7.23}
    # Unlike arguments, the variables of several files are merged. Traefik ignores them if it gets any argument.
    environment:
      TRAEFIK_ENTRYPOINTS_WEB_ADDRESS: ":${TRAEFIK_PORT:-80}"
      TRAEFIK_PROVIDERS_CONSULCATALOG_ENDPOINT_ADDRESS: 127.0.0.1:8500
      TRAEFIK_PROVIDERS_CONSULCATALOG_EXPOSEDBYDEFAULT: "false"
      TRAEFIK_PROVIDERS_CONSULCATALOG_REFRESHINTERVAL: 2s
      TRAEFIK_PING_ENTRYPOINT: web
      TRAEFIK_LOG_NOCOLOR: "true"
      TRAEFIK_GLOBAL_CHECKNEWVERSION: "false"
      TRAEFIK_GLOBAL_SENDANONYMOUSUSAGE: "false"
    networks:
      - host
    healthcheck:
      test: [CMD, /usr/local/bin/traefik, healthcheck, "--ping.entrypoint=web", "--entrypoints.web.address=:${TRAEFIK_PORT:-80}"]
      interval: 10s
      timeout: 30s
      retries: 5
    deploy:
      mode: global
      endpoint_mode: dnsrr
      update_config:
        parallelism: 1
        order: stop-first
        delay: 3s  # Without it, Swarm stops the next task before it has seen that this one failed.
        failure_action: rollback
      restart_policy:
        delay: 2s

networks:
  host:
    external: true
    name: host
