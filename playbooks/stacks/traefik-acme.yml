# Let the Traefik of traefik.yml get and renew a certificate for each Host() rule by ACME, and redirect HTTP to HTTPS.
version: "3.8"

services:
  traefik:
    environment:
      TRAEFIK_ENTRYPOINTS_WEB_HTTP_REDIRECTIONS_ENTRYPOINT_TO: websecure
      TRAEFIK_ENTRYPOINTS_WEBSECURE_ADDRESS: ":443"
      TRAEFIK_ENTRYPOINTS_WEBSECURE_HTTP_TLS_CERTRESOLVER: acme
      TRAEFIK_CERTIFICATESRESOLVERS_ACME_ACME_EMAIL: ${TRAEFIK_ACME_EMAIL:?it is the address of the ACME account}
      TRAEFIK_CERTIFICATESRESOLVERS_ACME_ACME_CASERVER: ${TRAEFIK_ACME_SERVER:-https://acme-v02.api.letsencrypt.org/directory}
      TRAEFIK_CERTIFICATESRESOLVERS_ACME_ACME_CERTIFICATESDURATION: ${TRAEFIK_ACME_HOURS:-2160}
      TRAEFIK_CERTIFICATESRESOLVERS_ACME_ACME_STORAGE: /acme/acme.json
      TRAEFIK_CERTIFICATESRESOLVERS_ACME_ACME_TLSCHALLENGE: "true"
    volumes: ["acme:/acme"]
    # Instances of Traefik share neither certificates nor challenges, so there is only one. It stays with its volume.
    deploy: {mode: replicated, replicas: 1}

volumes:
  acme: {}
