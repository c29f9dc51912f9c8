name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: {persist-credentials: false}
      # rustup is on the runner; rust-toolchain.toml says which Rust.
      - run: rustup toolchain install
      - run: hack/test --quick
  all:
    needs: quick
    runs-on: ubuntu-24.04
    # The lab's packages are Debian 12's.
    container:
      image: debian:12
      options: --privileged
    timeout-minutes: 90
    steps:
      - name: git, curl and certificates for the steps below
        run: apt-get update && apt-get install -y --no-install-recommends git curl ca-certificates gcc g++ libc6-dev
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: {persist-credentials: false}
      - uses: actions/setup-go@d35c59abb061a4a6fb18e82ac0862c26744d6ab5 # v5.5.0
        with: {go-version-file: hack/tools.d/etcd/go.mod, cache: false}
      - name: Rust, as rust-toolchain.toml says
        run: |
          curl --proto =https --tlsv1.2 -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal --default-toolchain none
          echo "$HOME/.cargo/bin" >> "$GITHUB_PATH"
          "$HOME/.cargo/bin/rustup" toolchain install
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # The tools only: a build folder that is carried along grows with every change.
      - uses: actions/cache@5a3ec84eff668545956fd18022155c47e93e2684 # v4.2.3
        with:
          path: ~/.cache/noverlay/tools
          key: noverlay-tools-${{ hashFiles('hack/tools', 'hack/tools.d/**') }}
      - run: .ci/run
