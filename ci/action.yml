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
    description: Not supported. GitHub ignores unknown inputs, so this one exists to fail the job. Use `rehearse`
    default: ""
  rehearse:
    description: The inventory of your servers, which `test` then rehearses
    default: ""
  since:
    description: The base of the pull request, whose changes the rehearsal then measures. It needs the history of git
    default: ""
  comment:
    description: Whether the measured changes become a comment, which needs the permission `pull-requests`
    default: "true"
  folder:
    description: The subfolder with the project, to which all other paths are relative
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
  cache:
    description: Whether GitHub's own runners keep the node images for a week, instead of building them in each job
    default: "true"
runs:
  using: composite
  steps:
    # Other runners keep their Docker Engine, and may have the images of other projects.
    - id: images
      if: inputs.command == 'test' && inputs.cache == 'true' && runner.environment == 'github-hosted'
      shell: sh
      run: echo "key=$("$GITHUB_ACTION_PATH/images.sh" key)" >> "$GITHUB_OUTPUT"
      env:
        PROVISION_FOLDER: ${{ inputs.folder }}
        PROVISION_REHEARSE: ${{ inputs.rehearse }}
        PROVISION_UP: ${{ inputs.up }}
    - id: cache
      if: steps.images.outputs.key
      uses: actions/cache/restore@v6
      with:
        key: ${{ steps.images.outputs.key }}
        path: ${{ runner.temp }}/provision-images.tar
    - if: steps.cache.outputs.cache-hit == 'true'
      shell: sh
      run: '"$GITHUB_ACTION_PATH/images.sh" load "$RUNNER_TEMP/provision-images.tar"'
    - id: job
      shell: sh
      run: '"$GITHUB_ACTION_PATH/provision.sh" "$COMMAND" $PLAY'
      env:
        COMMAND: ${{ inputs.command }}
        PLAY: ${{ inputs.play }}
        PROVISION_JOB: ${{ github.job }}-${{ strategy.job-index }}
        PROVISION_LIKE: ${{ inputs.like }}
        PROVISION_UP: ${{ inputs.up }}
        PROVISION_REHEARSE: ${{ inputs.rehearse }}
        PROVISION_TEST: ${{ inputs.test }}
        PROVISION_SINCE: ${{ inputs.since }}
        PROVISION_FOLDER: ${{ inputs.folder }}
    - id: comment
      if: ${{ !cancelled() && inputs.since && inputs.rehearse && inputs.comment == 'true' && github.event.pull_request }}
      shell: sh
      run: '"$GITHUB_ACTION_PATH/comment.sh" "$NUMBER" "$KEY" reports/changes.md'
      env:
        GH_TOKEN: ${{ github.token }}
        NUMBER: ${{ github.event.pull_request.number }}
        KEY: ${{ github.workflow }} ${{ github.job }} ${{ strategy.job-index }}
    # Only after a success, because a failed job may lack the baked image, and a cache cannot be replaced.
    - if: steps.images.outputs.key && steps.cache.outputs.cache-hit != 'true'
      shell: sh
      run: '"$GITHUB_ACTION_PATH/images.sh" save "$RUNNER_TEMP/provision-images.tar"'
    - if: steps.images.outputs.key && steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@v6
      with:
        key: ${{ steps.images.outputs.key }}
        path: ${{ runner.temp }}/provision-images.tar
    - if: always() && inputs.command == 'test'
      shell: sh
      run: '"$GITHUB_ACTION_PATH/provision.sh" clean'
      env:
        PROVISION_JOB: ${{ github.job }}-${{ strategy.job-index }}
        PROVISION_FOLDER: ${{ inputs.folder }}
    - if: always()
      uses: actions/upload-artifact@v7
      with:
        # Workflows without `rehearse` may download the artifact by a name that lacks the job's.
        name: >-
          ${{ inputs.artifact
          || format(inputs.rehearse && 'provision-{0}-{2}-{1}' || 'provision-{0}-{1}',
          inputs.command, strategy.job-index, github.job) }}
        path: reports/
