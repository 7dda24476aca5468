# Build the node image from an image of a registry. Without a registry, mmdebstrap builds the same
# root file system from packages.txt and setup.sh (see provision/machines/docker/node_image.py).
ARG BASE=debian:bookworm
FROM ${BASE}
# For an HTTPS mirror, provision adds the certificate authorities of the machine that builds the
# image, because the base image has none. Once ca-certificates is installed, they apply only to the
# mirror.
COPY packages.txt setup.sh mirror-*.pem /tmp/node/
COPY dpkg.cfg /etc/dpkg/dpkg.cfg.d/provision
# The mirrors and proxies of apt on the machine that builds the image. Nodes use them too.
ARG SOURCES=
ARG APT_OPTIONS=
RUN if [ -n "$SOURCES" ]; then \
      key=$(ls /usr/share/keyrings/debian-archive-keyring.* | head -n 1); \
      rm -f /etc/apt/sources.list.d/debian.sources; \
      echo "$SOURCES" | sed -E "s#^deb (\[([^]]*)\] )?#deb [signed-by=$key \2] #; s# \]#]#" \
        > /etc/apt/sources.list; \
    fi \
 && if [ -e /tmp/node/mirror-authorities.pem ]; then \
      install -m 0644 /tmp/node/mirror-authorities.pem /etc/apt; \
      bundle=/etc/ssl/certs/ca-certificates.crt; \
      [ -e $bundle ] || install -D -m 0644 /tmp/node/mirror-authorities.pem $bundle; \
    fi \
 && echo "$APT_OPTIONS" > /etc/apt/apt.conf.d/99proxy
RUN apt-get update -o APT::Update::Error-Mode=any \
 && sed '/^#/d' /tmp/node/packages.txt \
    | DEBIAN_FRONTEND=noninteractive xargs apt-get install -y --no-install-recommends \
 && apt-get clean && rm -rf /var/lib/apt/lists/*
COPY provision-node-init /usr/local/sbin/provision-node-init
RUN sh /tmp/node/setup.sh && rm -rf /tmp/node
ENV container=docker
LABEL provision.node="1"
ENTRYPOINT ["/usr/local/sbin/provision-node-init"]
CMD ["/sbin/init"]
