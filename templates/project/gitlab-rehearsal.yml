# Rehearses each change on new machines, without any secret. Replace `gitlab.example.com` with your
# server, and `example` with the group that has your copy of provision. Tag that copy with the
# version below.
include:
  - project: example/provision
    ref: v0.9.0
    file: /ci/gitlab.yml
variables:
  PROVISION_REPOSITORY: https://gitlab-ci-token:${CI_JOB_TOKEN}@gitlab.example.com/example/provision.git
  PROVISION_VERSION: v0.9.0
  PROVISION_PLAY: site.yml
  PROVISION_REHEARSE: inventory
  PROVISION_SINCE: $CI_MERGE_REQUEST_DIFF_BASE_SHA
  GIT_DEPTH: "0"
  GIT_SUBMODULE_STRATEGY: recursive
