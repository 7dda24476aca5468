# Let the Traefik of traefik.yml serve all routes over HTTPS too, with one certificate.
version: "3.8"

services:
  traefik:
    command:
      - --entrypoints.web.address=:${TRAEFIK_PORT:-80}
      - --providers.consulcatalog.endpoint.address=127.0.0.1:8500
      - --providers.consulcatalog.exposedbydefault=false
      - --providers.consulcatalog.refreshinterval=2s
      - --ping.entrypoint=web
      - --log.nocolor=true
      - --global.checknewversion=false
      - --global.sendanonymoususage=false
      - --entrypoints.websecure.address=:443
      - --entrypoints.websecure.http.tls=true
      - --providers.file.filename=/tls.yml
    configs: [{source: tls, target: /tls.yml}]
    secrets: [certificate, key]

configs:
  tls:
    content: |
      tls:
        stores:
          default:
            defaultCertificate: {certFile: /run/secrets/certificate, keyFile: /run/secrets/key}

secrets:
  certificate:
    file: ${TRAEFIK_CERTIFICATE:?it names the PEM file with the certificate and its chain}
  key:
    file: ${TRAEFIK_KEY:?it names the PEM file with the private key}
