# Let the Traefik of traefik.yml take its routes from a file, and reach services by name in an overlay network.
# These services publish no port, so Traefik is the only way to them. It needs neither Consul nor Docker's socket.
version: "3.8"

services:
  traefik:
    environment:
      TRAEFIK_ENTRYPOINTS_WEBSECURE_ADDRESS: ":443"
      TRAEFIK_ENTRYPOINTS_WEBSECURE_HTTP_TLS: "true"
      TRAEFIK_PROVIDERS_FILE_DIRECTORY: /dynamic
      TRAEFIK_PROVIDERS_CONSULCATALOG_ENDPOINT_ADDRESS: !reset null
      TRAEFIK_PROVIDERS_CONSULCATALOG_EXPOSEDBYDEFAULT: !reset null
      TRAEFIK_PROVIDERS_CONSULCATALOG_REFRESHINTERVAL: !reset null
      TRAEFIK_ENTRYPOINTS_HEALTH_ADDRESS: 127.0.0.1:8082
      TRAEFIK_PING_MANUALROUTING: "true"
    configs:
      - {source: routes, target: /dynamic/routes.yml}
      - {source: health, target: /dynamic/health.yml}
    healthcheck:
      test: [CMD, /usr/local/bin/traefik, healthcheck, "--ping.entrypoint=health", "--entrypoints.health.address=127.0.0.1:8082"]
    networks: !override [services]
    ports:
      - {target: "${TRAEFIK_PORT:-80}", published: "${TRAEFIK_PORT:-80}", mode: host}
      - {target: 443, published: 443, mode: host}

configs:
  # Traefik loads all files of the folder or none. Routes that it cannot load therefore fail the health check.
  health:
    content: |
      http:
        routers:
          provision-health: {rule: Path(`/ping`), entryPoints: [health], service: ping@internal, priority: 2000000000}
  routes:
    file: ${TRAEFIK_ROUTES:?it names the YAML file with Traefik's routers and services}

networks:
  services:
    external: true
    name: ${TRAEFIK_NETWORK:-services}
