# Rehearses each pull request on new machines, without any secret, and comments on what it changes.
# Replace `example` with the organization that has your copy of provision, and tag that copy with
# the version below.
name: rehearsal
on:
  pull_request:
  # A new pull request finds only the images that the default branch has cached. They last a week.
  push:
    branches: [main]
  schedule:
    - cron: "17 0 * * 1"
permissions:
  contents: read
  pull-requests: write
# The run of an earlier commit must not overwrite the comment.
concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true
jobs:
  rehearsal:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          submodules: recursive
          persist-credentials: false
      - uses: example/provision/ci@v0.9.0
        with:
          play: site.yml
          rehearse: inventory
          since: ${{ github.base_ref && format('origin/{0}', github.base_ref) }}
