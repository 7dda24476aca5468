name: test
on:
  push:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  test:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0  # Some tests run earlier releases.
          persist-credentials: false
      - run: .ci/in-debian bookworm 'make test test-rest'

  # With the two jobs below, this one runs every test.
  everything:
    if: github.event_name != 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        target:
          - test-all
          - test-differential
          - test-lowest
          - compat
          - ansible-targets
          - soak
          - test-vm
          - test-virtualbox
          - test-ordinary
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      # The oldest Ansible of the tests runs on the Python of Debian 12.
      - run: .ci/in-debian bookworm "make $TARGET"
        env:
          TARGET: ${{ matrix.target }}

  defaults:
    if: github.event_name != 'push'
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        # templates/project/github.yml gives users ubuntu-latest.
        runner: [ubuntu-24.04, ubuntu-latest]
        driver: [docker, libvirt]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # Container nodes run on Ubuntu itself, with its AppArmor and its Docker, as in a user's job.
      - if: matrix.driver == 'docker'
        run: make test-defaults
      - if: matrix.driver == 'libvirt'
        run: .ci/in-debian bookworm 'make test-defaults DRIVER=libvirt'

  newest-ansible:
    if: github.event_name != 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: .ci/in-debian bookworm 'make test-newest-ansible'

  pins:
    if: github.event_name != 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: '"$(ci/python.sh)" scripts/check-pins'
