# Let the Traefik of traefik.yml serve all routes over HTTPS too, with one certificate.
version: "3.8"

services:
  traefik:
    environment:
      TRAEFIK_ENTRYPOINTS_WEBSECURE_ADDRESS: ":443"
      TRAEFIK_ENTRYPOINTS_WEBSECURE_HTTP_TLS: "true"
      TRAEFIK_PROVIDERS_FILE_DIRECTORY: /dynamic
    configs:
      - {source: dynamic-tls, target: /dynamic/tls.yml}
      - {source: tls, target: /tls.yml}  # for files that set a command with --providers.file.filename
    secrets: [certificate, key]

configs:
  tls: &tls
    content: |
      tls:
        stores:
          default:
            defaultCertificate: {certFile: /run/secrets/certificate, keyFile: /run/secrets/key}
  dynamic-tls: *tls

secrets:
  certificate:
    file: ${TRAEFIK_CERTIFICATE:?it names the PEM file with the certificate and its chain}
  key:
    file: ${TRAEFIK_KEY:?it names the PEM file with the private key}
