name: nightly
on:
  schedule: [{cron: '17 3 * * *'}]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  shards:
    uses: ./.github/workflows/shards.yml
  # Longer than the fuzzing of the shard "lint-fuzz".
  fuzz:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - run: rustup toolchain install
      - run: hack/fuzz all 120
  scripts:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          # Each night draws another sample.
          - {name: short, run: hack/test --short}
          # Checks that the benchmarks run. Figures from a shared runner are not comparable.
          - {name: bench, run: hack/bench import --quick && hack/bench manager --quick}
          - {name: failures, run: hack/bench failures}
          # Every lab configuration. The shards run a selection.
          - {name: matrix, run: hack/matrix managed/}
          - {name: matrix-vm, run: hack/matrix vm/}
          # From the last release and back, under traffic.
          - name: upgrade
            run: |
              release=$(git describe --tags --match 'v[0-9]*' --abbrev=0 HEAD^ 2>/dev/null || echo a3b6421)
              hack/upgrade "$release"
              hack/upgrade "$release" --adopt
    runs-on: ubuntu-24.04
    container:
      image: debian:12
      options: --privileged --init
    timeout-minutes: 180
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git curl ca-certificates gcc g++ libc6-dev zstd
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false, fetch-depth: 0}
      - uses: ./.github/actions/setup
        with: {build-cache: 'false'}
      - run: ${{ matrix.run }}
