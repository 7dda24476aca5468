#!/bin/sh
# Carry the node images from one job to the next, on runners whose Docker Engine starts empty.
#
# Usage: images.sh key          print a key for the CI system's cache. It changes each week, so that
#                               the nodes get new packages, and with PROVISION_REHEARSE and PROVISION_UP
#        images.sh load FILE    give Docker the images in this file, if it exists
#        images.sh save FILE    write all node images to this file
#
# `load` and `save` only warn if they fail, because `provision up` builds what is missing.
set -eu

source=$(cd "$(dirname "$0")/.." && pwd)

settings() {
  find "$source/images/node" "$source/playbooks" "$source/templates" -type f ! -name '*.pyc' -print0 |
    LC_ALL=C sort -z | xargs -0 cat
  for file in provision.yaml "${PROVISION_REHEARSE:-}"; do
    [ ! -f "./${PROVISION_FOLDER:-}/$file" ] || cat "./${PROVISION_FOLDER:-}/$file"
  done
  printf '%s\n' "${PROVISION_REHEARSE:-}" "${PROVISION_UP:-}"
}

case ${1:-}:$# in
  key:1)
    echo "provision-images-$(uname -m)-$(date -u +%G-%V)-$(settings | sha256sum | cut -c1-16)"
    ;;
  load:2)
    [ ! -e "$2" ] || docker image load --quiet --input "$2" ||
      echo "warning: the images in $2 cannot be loaded; they will be built again" >&2
    ;;
  save:2)
    images=$(docker image ls --filter reference=provision-node --filter reference=provision-baked \
      --format '{{.Repository}}:{{.Tag}}' | grep -v '<none>') || exit 0
    docker image save --output "$2" $images ||
      echo "warning: the images cannot be saved in $2; the next job will build them again" >&2
    ;;
  *)
    echo "usage: images.sh key | load FILE | save FILE" >&2
    exit 2
    ;;
esac
