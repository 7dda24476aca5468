# Rehearses each pull request on new machines, without any secret. Replace `example` with the
# organization that has your copy of provision, and tag that copy with the version below.
on: pull_request
permissions:
  contents: read
jobs:
  rehearsal:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: example/provision/ci@v0.9.0
        with:
          play: site.yml
          rehearse: inventory
