# Runs the real-node tests on kind, once for each Pod Security default. See tests/README.md.
# This workflow has not run yet. It has only been checked with actionlint.
name: real-nodes
on:
  schedule:
    - cron: "47 4 * * 1"
  workflow_dispatch:
permissions:
  contents: read
env:
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  kind:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        include:
          - level: restricted
            filter: --skip under_privileged_default
          - level: privileged
            filter: under_privileged_default
    env:
      LEVEL: ${{ matrix.level }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false
      - name: Install Rust
        run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --target wasm32-wasip2
      # This release of kind runs Kubernetes 1.34, the version of the fixture in tests/nodes.
      - name: Install kind and the network tools
        run: |
          go install sigs.k8s.io/kind@v0.30.0
          sudo apt-get update
          sudo DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends iperf3 qperf nuttcp
      - name: Build the tests
        run: cargo test --profile quick --workspace --test nodes --no-run
      - name: Create the cluster
        run: |
          mkdir -p target/kind
          sed "s/POD_SECURITY/$LEVEL/" tests/nodes/fixture/admission.yaml >target/kind/admission.yaml
          cp tests/nodes/fixture/audit-policy.yaml target/kind
          # The API server would create a log that only root can read.
          touch target/kind/audit.log
          kind create cluster --config tests/nodes/kind.yaml --kubeconfig target/kind.kubeconfig
          kubectl --kubeconfig target/kind.kubeconfig wait nodes --all --for condition=Ready --timeout 5m
      - name: Run the tests
        run: cargo test --profile quick --workspace --test nodes -- --ignored --skip fixture ${{ matrix.filter }}
        env:
          KPERF_TEST_NODES_KUBECONFIG: target/kind.kubeconfig
          KPERF_TEST_NODES_LOAD_IMAGES: kind load image-archive
          KPERF_TEST_NODES_AUDIT_LOG: target/kind/audit.log
