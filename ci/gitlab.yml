# Jobs for GitLab CI. Set PROVISION_REPOSITORY, PROVISION_VERSION and PROVISION_PLAY; see docs/ci.md.
.provision:
  before_script:
    - git clone --quiet --depth 1 ${PROVISION_VERSION:+--branch "$PROVISION_VERSION"} "$PROVISION_REPOSITORY" provision-source
  artifacts:
    when: always
    paths: [reports/]
    reports:
      junit: reports/*.xml
      codequality: reports/code-quality.json

provision-test:
  extends: .provision
  rules:
    - if: $CI_PIPELINE_SOURCE != "schedule"
  script:
    - provision-source/ci/provision.sh test $PROVISION_PLAY
  after_script:
    - provision-source/ci/provision.sh clean

provision-drift:
  extends: .provision
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
  script:
    - provision-source/ci/provision.sh drift $PROVISION_PLAY
