name: setup
description: Installs Go and Rust in a Debian 12 container and restores the tools and the build cache.
runs:
  using: composite
  steps:
    # hack/tools builds kube-apiserver and kubectl with Go if the cache does not have them.
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with: {go-version-file: hack/tools.d/cni-plugins/go.mod, cache: false}
    - name: Install the Rust version of rust-toolchain.toml
      shell: bash
      run: |
        curl --proto =https --tlsv1.2 -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal --default-toolchain none
        echo "$HOME/.cargo/bin" >> "$GITHUB_PATH"
        "$HOME/.cargo/bin/rustup" toolchain install
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        # Incremental state would triple the size of the cache.
        echo CARGO_INCREMENTAL=0 >> "$GITHUB_ENV"
        # The cached roots of Debian 12 and 13 must follow Debian's updates.
        echo "TOOLS_DATE=$(date -u +%F)" >> "$GITHUB_ENV"
    - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
      with:
        path: ~/.cache/noverlay/tools
        key: noverlay-tools-${{ env.TOOLS_DATE }}-${{ hashFiles('hack/tools', 'hack/debian', 'hack/debian.lock', 'hack/tools.d/**') }}
    # No restore-keys: a new lock file starts an empty cache, so it cannot grow without limit.
    - uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
      if: inputs.build-cache == 'true'
      with:
        path: |
          ~/.cargo/registry
          ~/.cache/noverlay/target/test/source
          ~/.cache/noverlay/target/test/target/debug
        key: noverlay-build-${{ hashFiles('Cargo.lock', 'Cargo.toml', 'rust-toolchain.toml') }}
inputs:
  build-cache:
    description: Whether to restore and save what hack/test builds.
    default: 'true'
