name: provision
description: Test playbooks on a new Docker Swarm and Consul cluster, or fail if a cluster has drifted
inputs:
  command:
    description: "`test` or `drift`"
    default: test
  play:
    description: Arguments of `provision play`, such as `site.yml --tags web`
    default: ""
  like:
    description: An inventory or `provision.yaml`, whose nodes and settings the test cluster gets
    default: ""
  artifact:
    description: Name of the artifact with the reports, which no other job of the workflow may use
    default: ""
  up:
    description: Options of `provision up` for the test cluster, such as `--nodes 1`
    default: ""
  test:
    description: Options of `provision test`, such as `--no-idempotence` or `--tests tests/cluster`
    default: ""
runs:
  using: composite
  steps:
    - shell: sh
      run: '"$GITHUB_ACTION_PATH/provision.sh" "$COMMAND" $PLAY'
      env:
        COMMAND: ${{ inputs.command }}
        PLAY: ${{ inputs.play }}
        PROVISION_JOB: ${{ github.job }}-${{ strategy.job-index }}
        PROVISION_LIKE: ${{ inputs.like }}
        PROVISION_UP: ${{ inputs.up }}
        PROVISION_TEST: ${{ inputs.test }}
    - if: always() && inputs.command == 'test'
      shell: sh
      run: '"$GITHUB_ACTION_PATH/provision.sh" clean'
      env:
        PROVISION_JOB: ${{ github.job }}-${{ strategy.job-index }}
    - if: always()
      uses: actions/upload-artifact@v6
      with:
        # Workflows without `like` may download the artifact by a name that lacks the job's.
        name: >-
          ${{ inputs.artifact
          || format(inputs.like && 'provision-{0}-{2}-{1}' || 'provision-{0}-{1}',
          inputs.command, strategy.job-index, github.job) }}
        path: reports/
