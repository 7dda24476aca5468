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
# PROVISION_REHEARSE names an inventory, and makes `test` run `provision rehearse` with it.
# PROVISION_SINCE names the base of a pull request, whose changes that rehearsal then measures.
# PROVISION_FOLDER names the subfolder with the project. All other paths are relative to it.
# PROVISION_ACCESS names an exported cluster for `drift`, and PROVISION_PASSPHRASE decrypts it.
set -eu

source=$(cd "$(dirname "$0")/.." && pwd)
command=$1
shift

if [ "$command" = test ] && [ -n "${PROVISION_LIKE:-}" ]; then
  echo "error: the job sets PROVISION_LIKE or the input 'like', which provision does not support" >&2
  echo "hint: name your inventory in PROVISION_REHEARSE or the input 'rehearse' instead;" \
    "if provision.yaml names no inventory, delete the setting" >&2
  exit 2
fi

if ! command -v provision >/dev/null; then
  if [ ! -x "$source/.venv/bin/provision" ]; then
    python=$("$source/ci/python.sh")
    "$python" -m venv --clear "$source/.venv"
    # The runner's own Ansible stays in use, because it may have the collections of a playbook.
    extra=ansible
    ! command -v ansible-playbook >/dev/null || extra=filters
    "$source/.venv/bin/pip" install --quiet --no-compile "${source}[$extra]" || {
      echo "warning: installing provision without its extra '$extra'" >&2
      "$source/.venv/bin/pip" install --quiet --no-compile "$source"
    }
  fi
  PATH=$source/.venv/bin:$PATH
fi

if [ "$command" != drift ]; then
  # Jobs that share a Docker Engine need clusters with different names.
  job=${GITHUB_RUN_ID:-${CI_JOB_ID:-${BUILD_NUMBER:-local}}}
  # All jobs of a GitHub workflow have the same number.
  [ -z "${PROVISION_JOB:-}" ] || job=$job-$(echo "$PROVISION_JOB" | cksum | cut -d' ' -f1)
  export PROVISION_CLUSTER="${PROVISION_CLUSTER:-ci-$job}"
fi

reports=reports
# On a runner that keeps its files, the verdict of an earlier job must not become this one's.
[ "$command" != test ] || [ -z "${PROVISION_SINCE:-}" ] || rm -f reports/changes.md reports/changes.json
if [ -n "${PROVISION_FOLDER:-}" ]; then
  reports=$PWD/reports
  cd "./$PROVISION_FOLDER" 2>/dev/null || {
    echo "error: PROVISION_FOLDER or the input 'folder' names $PROVISION_FOLDER, which is no folder" >&2
    exit 2
  }
fi

# Print the commit on which the pull request builds. Its branch may have moved on since then.
base_commit() {
  base=$(git merge-base HEAD "$PROVISION_SINCE") || {
    echo "error: the checkout lacks $PROVISION_SINCE, or the history that HEAD shares with it" >&2
    echo "hint: check that name, and fetch the whole history, as with 'fetch-depth: 0' or 'GIT_DEPTH: 0'" >&2
    exit 2
  }
  if [ "$base" = "$(git rev-parse "$PROVISION_SINCE^{commit}")" ]; then
    echo "$PROVISION_SINCE"
  else
    git rev-parse --short "$base"
  fi
}

# Succeed if the job checks the servers of an inventory that -i names, and lacks their cluster.
checks_only_inventory() {
  [ -z "${PROVISION_ACCESS:-}" ] || return 1
  for argument in "$@"; do
    case $argument in
      -i* | --inventory*)
        missing=0
        provision use >/dev/null 2>&1 || missing=$?
        [ "$missing" -eq 2 ]
        return
        ;;
    esac
  done
  return 1
}

case $command in
  test)
    if [ -n "${PROVISION_REHEARSE:-}" ]; then
      since=${PROVISION_SINCE:+$(base_commit)}
      provision rehearse --on "$PROVISION_CLUSTER" --up "--yes ${PROVISION_UP:-}" \
        ${PROVISION_FOLDER:+--reports "$reports"} ${since:+--since "$since"} \
        ${PROVISION_TEST:-} --inventory "$PROVISION_REHEARSE" -- "$@"
    else
      provision test --on "$PROVISION_CLUSTER" --up "--yes ${PROVISION_UP:-}" \
        ${PROVISION_FOLDER:+--reports "$reports"} ${PROVISION_TEST:-} -- "$@"
    fi
    ;;
  clean)
    provision down --yes
    ;;
  drift)
    [ -z "${PROVISION_ACCESS:-}" ] || provision cluster import "$PROVISION_ACCESS"
    status=0
    if [ ! -e provision.yaml ]; then
      not_compared="there is no provision.yaml"
    elif checks_only_inventory "$@"; then
      not_compared="the job has no export of the cluster"
    else
      not_compared=
      provision plan --exit-on-change || status=$?
    fi
    [ "$status" -ne 3 ] || [ -z "${PROVISION_ACCESS:-}" ] ||
      echo "note: apply the changes in the workspace that has exported this cluster" >&2
    played=0
    [ $# -eq 0 ] || provision play --check --diff --exit-on-change --junit "$reports/play.xml" \
      --html "$reports/play.html" --code-quality "$reports/code-quality.json" "$@" || played=$?
    # A playbook has no hosts (5) if the drift is that its group's nodes have yet to be added.
    [ "$played" -eq 0 ] || [ "$status $played" = "3 5" ] || status=$played
    [ -z "$not_compared" ] ||
      echo "note: not compared, because $not_compared: the nodes and their settings" >&2
    [ $# -gt 0 ] || echo "note: not compared, because none is named: your playbooks" >&2
    exit "$status"
    ;;
  *)
    echo "provision.sh: '$command' is not test, clean or drift" >&2
    exit 2
    ;;
esac
