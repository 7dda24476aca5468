#!/bin/sh
# Run a CI job. The GitHub action, the GitLab template and the Jenkinsfile in this folder call this.
#
# Usage: provision.sh test [ARGUMENTS]    create a cluster, and run `provision test` on it with
#                                         these arguments of `provision play`
#        provision.sh clean               remove that cluster
#        provision.sh drift [ARGUMENTS]   fail if `provision up` or `provision play ARGUMENTS` would
#                                         change a cluster; change nothing
#
# For `test`, PROVISION_UP contains options of `provision up`, such as `--nodes 1`, and PROVISION_TEST
# those of `provision test`, such as `--no-idempotence`. `drift` compares the cluster with
# provision.yaml in the current folder. Reports are written to reports/.
# PROVISION_ACCESS names an exported cluster for `drift`, and PROVISION_PASSPHRASE decrypts it.
set -eu

source=$(cd "$(dirname "$0")/.." && pwd)
command=$1
shift

if ! command -v provision >/dev/null; then
  if [ ! -x "$source/.venv/bin/provision" ]; then
    python3 -m venv "$source/.venv"
    "$source/.venv/bin/pip" install --quiet --no-compile "$source"
  fi
  PATH=$source/.venv/bin:$PATH
fi

if [ "$command" != drift ]; then
  # Jobs that share a Docker Engine need clusters with different names.
  job=${GITHUB_RUN_ID:-${CI_JOB_ID:-${BUILD_NUMBER:-local}}}
  export PROVISION_CLUSTER="${PROVISION_CLUSTER:-ci-$job}"
fi

case $command in
  test)
    status=0
    provision test --on "$PROVISION_CLUSTER" --up "--yes ${PROVISION_UP:-}" ${PROVISION_TEST:-} \
      -- "$@" || status=$?
    for stage in up bootstrap play verify; do # Jobs may publish the report under these names.
      [ ! -e reports/test.html ] || cp reports/test.html "reports/$stage.html"
    done
    # This report exists once the first run has passed, which was all that jobs up to 0.3.0 asked.
    if [ "$status" -ne 0 ] && [ -e reports/idempotence.xml ]; then
      options=--no-idempotence
      [ "$status" -eq 3 ] || options="$options --no-tests"
      echo "note: releases before 0.4.0 did not run the stage that failed; to skip it, set:" >&2
      if [ -n "${GITHUB_ACTION_PATH:-}" ]; then
        echo "  test: $options" >&2
      else
        echo "  PROVISION_TEST='$options'" >&2
      fi
    fi
    exit "$status"
    ;;
  clean)
    provision down --yes
    ;;
  drift)
    [ -z "${PROVISION_ACCESS:-}" ] || provision cluster import "$PROVISION_ACCESS"
    status=0
    [ ! -e provision.yaml ] || provision plan --exit-on-change || status=$?
    [ $# -eq 0 ] || provision play --check --diff --exit-on-change --junit reports/play.xml \
      --html reports/play.html --code-quality reports/code-quality.json "$@" || status=$?
    exit "$status"
    ;;
  *)
    echo "provision.sh: '$command' is not test, clean or drift" >&2
    exit 2
    ;;
esac
