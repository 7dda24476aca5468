name: provision
description: Test playbooks on a new Docker Swarm and Consul cluster, or fail if a cluster has drifted
inputs:
  command:
    description: "`test` or `drift`"
    default: test
  play:
    description: Arguments of `provision play`, such as `site.yml --tags web`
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
        PROVISION_UP: ${{ inputs.up }}
        PROVISION_TEST: ${{ inputs.test }}
    - if: always() && inputs.command == 'test'
      shell: sh
      run: '"$GITHUB_ACTION_PATH/provision.sh" clean'
    - if: always()
      uses: actions/upload-artifact@v4
      with:
        name: provision-${{ inputs.command }}-${{ strategy.job-index }}
        path: reports/
