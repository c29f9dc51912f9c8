name: release
on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+*']
  # Start it on the release's tag.
  workflow_dispatch:
    inputs:
      accept-vulnerabilities:
        description: Publish even if Debian has security fixes that hack/debian.lock lacks
        type: boolean
        default: false
permissions:
  contents: read
jobs:
  gate:
    uses: ./.github/workflows/ci.yml
  shards:
    uses: ./.github/workflows/shards.yml
  build:
    needs: [gate, shards]
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    # Programs built on Debian 12 run with glibc 2.34. The images' packages come from hack/debian.lock.
    container:
      image: debian:12
      options: --privileged --init
    timeout-minutes: 60
    steps:
      - name: git, curl and certificates for the steps below
        run: apt-get update && apt-get install -y --no-install-recommends git curl ca-certificates gcc g++ libc6-dev python3
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false, fetch-depth: 0}
      - name: Rust, as rust-toolchain.toml says
        run: |
          curl --proto =https --tlsv1.2 -sSf https://sh.rustup.rs | sh -s -- -y --profile minimal --default-toolchain none
          echo "$HOME/.cargo/bin" >> "$GITHUB_PATH"
          "$HOME/.cargo/bin/rustup" toolchain install
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with: {go-version-file: hack/tools.d/cni-plugins/go.mod, cache: false}
      - run: hack/release release
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with: {name: 'part-${{ matrix.runner }}', path: release, if-no-files-found: error}
  # Its result changes with time, so the build does not depend on it.
  scan:
    needs: build
    runs-on: ubuntu-24.04
    container: debian:12
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: {pattern: 'part-*', path: parts}
      - run: hack/tools --install ca-certificates
      - run: for images in parts/*/images.tar; do hack/scan-images "$images"; done
        continue-on-error: ${{ inputs.accept-vulnerabilities == true }}
  publish:
    needs: [build, scan]
    if: github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false, fetch-depth: 0}
      # Outside the checkout, which must be clean.
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with: {pattern: 'part-*', path: '${{ runner.temp }}/parts'}
      - run: NOVERLAY_REGISTRY="ghcr.io/${GITHUB_REPOSITORY,,}" hack/release --merge release "$RUNNER_TEMP"/parts/*
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        with: {subject-path: 'release/*'}
      # By digest: what the manifests name is what was built.
      - name: images into the registry
        env:
          TOKEN: ${{ github.token }}
        run: |
          tar -xf release/noverlay-*-images.tar
          printf %s "$TOKEN" | skopeo login ghcr.io -u "$GITHUB_ACTOR" --password-stdin
          names=$(jq -er '.manifests[].annotations["org.opencontainers.image.ref.name"]' noverlay-*-images/index.json)
          for name in $names; do
            skopeo copy --all --preserve-digests "oci:$(echo noverlay-*-images):$name" "docker://ghcr.io/${GITHUB_REPOSITORY,,}/$name:$GITHUB_REF_NAME"
          done
      - name: the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --title "$GITHUB_REF_NAME" --notes "See CHANGELOG.md in the archive." release/*
