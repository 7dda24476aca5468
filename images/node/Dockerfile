# Build the node image from an image of a registry. Without a registry, mmdebstrap builds the same
# root file system from packages.txt and setup.sh (see provision/machines/docker/node_image.py).
ARG BASE=debian:bookworm
FROM ${BASE}
COPY packages.txt setup.sh /tmp/node/
COPY dpkg.cfg /etc/dpkg/dpkg.cfg.d/provision
# The mirrors and proxies of apt on the machine that builds the image. Nodes use them too.
ARG SOURCES=
ARG APT_OPTIONS=
RUN if [ -n "$SOURCES" ]; then \
      key=$(ls /usr/share/keyrings/debian-archive-keyring.* | head -n 1); \
      rm -f /etc/apt/sources.list.d/debian.sources; \
      echo "$SOURCES" | sed "s#^deb #deb [signed-by=$key] #" > /etc/apt/sources.list; \
    fi \
 && echo "$APT_OPTIONS" > /etc/apt/apt.conf.d/99proxy
RUN apt-get update \
 && sed '/^#/d' /tmp/node/packages.txt \
    | DEBIAN_FRONTEND=noninteractive xargs apt-get install -y --no-install-recommends \
 && apt-get clean && rm -rf /var/lib/apt/lists/*
COPY provision-node-init /usr/local/sbin/provision-node-init
RUN sh /tmp/node/setup.sh && rm -rf /tmp/node
ENV container=docker
LABEL provision.node="1"
ENTRYPOINT ["/usr/local/sbin/provision-node-init"]
CMD ["/sbin/init"]
