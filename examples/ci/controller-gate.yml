# Fails a pull request that makes a controller more than 10% slower. The job needs no cluster.
# Write controller.yaml with `kperf-host new controller`, copy this file to .github/workflows, and replace OWNER.
name: Performance gate
on: pull_request
permissions:
  contents: read
jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/checkout@v6
        with:
          ref: ${{ github.event.pull_request.base.sha }}
          path: base
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - name: Build the controller without and with the change
        run: |
          go build -C base -o ../old ./cmd
          go build -o new ./cmd
      - name: Install etcd, kube-apiserver and kperf-host
        run: |
          go run sigs.k8s.io/controller-runtime/tools/setup-envtest@latest use
          curl -fsSL https://github.com/OWNER/kperf-host/releases/latest/download/install.sh | sh
          echo "$HOME/.local/bin" >>"$GITHUB_PATH"
      - name: Compare the builds
        run: >
          kperf-host run controller.yaml --control-plane --vary manager=./old,./new --allow ./old --allow ./new
          --tolerance 10% --results-dir results --output markdown="$GITHUB_STEP_SUMMARY"
      - name: Save the reports and the logs
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: results
          path: results
