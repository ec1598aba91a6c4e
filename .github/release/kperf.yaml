# For krew: kubectl krew install --manifest-url=https://github.com/@REPOSITORY@/releases/latest/download/kperf.yaml
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: kperf
spec:
  version: v@VERSION@
  homepage: https://github.com/@REPOSITORY@
  shortDescription: Benchmark API servers and clusters
  description: |
    Measures API server capacity, detects performance regressions and shows
    the impact of LIST storms. To try it without a cluster:
    kubectl kperf run --plugin quorum_list.wasm --sim --total 1000
  platforms:
    - selector: {matchLabels: {os: linux, arch: amd64}}
      uri: https://github.com/@REPOSITORY@/releases/download/v@VERSION@/kperf-host-@VERSION@-x86_64-unknown-linux-musl.tar.gz
      sha256: "@x86_64-unknown-linux-musl@"
      bin: kperf-host-@VERSION@-x86_64-unknown-linux-musl/kperf-host
    - selector: {matchLabels: {os: linux, arch: arm64}}
      uri: https://github.com/@REPOSITORY@/releases/download/v@VERSION@/kperf-host-@VERSION@-aarch64-unknown-linux-musl.tar.gz
      sha256: "@aarch64-unknown-linux-musl@"
      bin: kperf-host-@VERSION@-aarch64-unknown-linux-musl/kperf-host
    - selector: {matchLabels: {os: darwin, arch: amd64}}
      uri: https://github.com/@REPOSITORY@/releases/download/v@VERSION@/kperf-host-@VERSION@-x86_64-apple-darwin.tar.gz
      sha256: "@x86_64-apple-darwin@"
      bin: kperf-host-@VERSION@-x86_64-apple-darwin/kperf-host
    - selector: {matchLabels: {os: darwin, arch: arm64}}
      uri: https://github.com/@REPOSITORY@/releases/download/v@VERSION@/kperf-host-@VERSION@-aarch64-apple-darwin.tar.gz
      sha256: "@aarch64-apple-darwin@"
      bin: kperf-host-@VERSION@-aarch64-apple-darwin/kperf-host
