# Let the Traefik of traefik-acme.yml trust an ACME server whose own certificate is from a private authority.
version: "3.8"

services:
  traefik:
    environment:
      TRAEFIK_CERTIFICATESRESOLVERS_ACME_ACME_CACERTIFICATES: /acme-ca.pem
    configs: [{source: acme-ca, target: /acme-ca.pem}]

configs:
  acme-ca:
    file: ${TRAEFIK_ACME_CA:?it names the PEM file with the authority's certificate}
