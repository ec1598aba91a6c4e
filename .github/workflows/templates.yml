# Builds and runs every template of `plugin new`, including those that are too slow for each commit.
name: templates
on:
  schedule:
    - cron: "17 4 * * 1"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  languages:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - name: Build kperf-host
        run: cargo build --profile quick
      - name: Build and run every template
        run: .ci/languages
        env:
          KPERF_TESTS: all
