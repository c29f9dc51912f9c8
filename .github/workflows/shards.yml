# The long tier: one job for each shard of hack/tiers.toml. The nightly and release workflows call it.
name: shards
on:
  workflow_call:
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      shards: ${{ steps.list.outputs.shards }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false, fetch-depth: 0}
      - id: list
        run: |
          shards=$(hack/test --list --json)
          echo "shards=$shards" >> "$GITHUB_OUTPUT"
  shard:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        shard: ${{ fromJSON(needs.list.outputs.shards) }}
    runs-on: ubuntu-24.04
    container:
      image: debian:12
      options: --privileged --init
    # Some shards first build Kubernetes.
    timeout-minutes: 150
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git curl ca-certificates gcc g++ libc6-dev zstd
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false, fetch-depth: 0}
      - uses: ./.github/actions/setup
      - run: hack/test --long "$SHARD"
        env:
          SHARD: ${{ matrix.shard }}
