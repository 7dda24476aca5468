# Tests site.yml on a new cluster. Replace `example` with the organization that has your copy of
# provision, and tag that copy with the version below.
on: push
jobs:
  cluster:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: example/provision/ci@v0.9.0
        with:
          play: site.yml
