name: nightly
on:
  schedule: [{cron: '17 3 * * *'}]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  # More inputs than a change gets, drawn anew each night.
  fuzz:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: {persist-credentials: false}
      - run: rustup toolchain install
      - run: hack/fuzz all 120
  # That the benchmarks run and say numbers; a shared runner's are not to be compared.
  bench:
    runs-on: ubuntu-24.04
    container:
      image: debian:12
      options: --privileged
    timeout-minutes: 60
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
      - run: hack/bench import --quick
      - run: hack/bench manager --quick
  # With the tests that are too long for each change.
  all:
    runs-on: ubuntu-24.04
    container:
      image: debian:12
      options: --privileged
    timeout-minutes: 360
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
      - run: hack/test --all
  # Each component killed, or standing still.
  failures:
    runs-on: ubuntu-24.04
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
      - run: hack/bench failures
  # From the last release and back, under traffic; before the first one, from a commit whose upgrade resets no BGP session.
  upgrade:
    runs-on: ubuntu-24.04
    container:
      image: debian:12
      options: --privileged
    timeout-minutes: 90
    steps:
      - name: git, curl and certificates for the steps below
        run: apt-get update && apt-get install -y --no-install-recommends git curl ca-certificates gcc g++ libc6-dev
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with: {persist-credentials: false, fetch-depth: 0}
      - uses: actions/setup-go@d35c59abb061a4a6fb18e82ac0862c26744d6ab5 # v5.5.0
        with: {go-version-file: hack/tools.d/etcd/go.mod, cache: false}
      - name: Rust, as rust-toolchain.toml says
        run: |
          curl --proto =https --tlsv1.2 -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal --default-toolchain none
          echo "$HOME/.cargo/bin" >> "$GITHUB_PATH"
          "$HOME/.cargo/bin/rustup" toolchain install
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: hack/upgrade "$(git describe --tags --match 'v[0-9]*' --abbrev=0 HEAD^ 2>/dev/null || echo bd8dc43)"
      - run: hack/upgrade "$(git describe --tags --match 'v[0-9]*' --abbrev=0 HEAD^ 2>/dev/null || echo bd8dc43)" --adopt
