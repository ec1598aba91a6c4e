# Lints and tests a pull request. `.ci/run` also covers the real control plane, real nodes and the release artifacts.
name: pull-request
on:
  pull_request:
  # Pull requests can restore only the caches of their base branch.
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: pull-request-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
env:
  # The workspace's rust-version, so that the lints of a new Rust release do not fail unrelated changes.
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  check:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: lints
            run: cargo fmt --all --check && .ci/lints --locked
          # `.ci/run` tests the quick profile.
          - name: release-tests
            run: cargo test --locked --release --workspace
          # With overflow checks and debug assertions.
          - name: dev-tests
            run: cargo test --locked --workspace
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt --target wasm32-wasip2
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.name }}
          save-if: ${{ github.ref == 'refs/heads/main' }}
      - run: ${{ matrix.run }}
