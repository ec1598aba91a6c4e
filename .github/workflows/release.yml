# A tag such as v0.1.0 releases that version. A manual run builds and tests everything, and publishes
# nothing. See docs/project/releasing.md.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
defaults:
  run:
    shell: bash

jobs:
  version:
    runs-on: ubuntu-24.04
    outputs:
      version: ${{ steps.read.outputs.version }}
      rust: ${{ steps.read.outputs.rust }}
    steps:
      - &checkout
        uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Check that the sources are ready for the tag
        id: read
        env:
          TAG: ${{ github.event_name == 'push' && github.ref_name || '' }}
        run: |
          version=$(.github/release/version "$TAG")
          echo "version=$version" >>"$GITHUB_OUTPUT"
          sed -n 's/^rust-version = "\(.*\)"/rust=\1/p' Cargo.toml >>"$GITHUB_OUTPUT"

  build:
    needs: version
    strategy:
      matrix:
        # Build natively on each platform, so that every released binary has been run. The images also need this: their
        # build runs the binary to precompile the built-in plugins.
        include:
          - {target: x86_64-unknown-linux-musl, machine: ubuntu-24.04, build: zigbuild}
          - {target: aarch64-unknown-linux-musl, machine: ubuntu-24.04-arm, build: zigbuild}
          - {target: x86_64-apple-darwin, machine: macos-15-intel, build: build}
          - {target: aarch64-apple-darwin, machine: macos-15, build: build}
    runs-on: ${{ matrix.machine }}
    env:
      TARGET: ${{ matrix.target }}
      BUILD: ${{ matrix.build }}
    steps:
      - *checkout
      - &rust
        name: Install Rust
        env:
          RUST: ${{ needs.version.outputs.rust }}
        run: |
          rustup toolchain install "$RUST" --profile minimal --no-self-update
          rustup default "$RUST"
      - name: Install a C compiler for static binaries, and buildah
        if: runner.os == 'Linux'
        run: |
          sudo pip install --break-system-packages cargo-zigbuild==0.25.1 ziglang==0.17.1
          sudo apt-get update
          sudo apt-get install --yes buildah
      - name: Build
        run: |
          rustup target add "$TARGET"
          cargo "$BUILD" --release --locked --package kperf-host --target "$TARGET"
      - name: Test and archive the binary
        run: .github/release/archive "target/$TARGET/release/kperf-host" "$TARGET" out/dist
      - name: Build and test the images
        if: runner.os == 'Linux'
        run: |
          for stage in kperf-host worker; do
            sudo .github/release/image "$stage" out/dist/*.tar.gz "out/$stage-$TARGET.oci"
          done
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.target }}
          path: out

  packages:
    needs: version
    runs-on: ubuntu-24.04
    steps:
      - *checkout
      - *rust
      - name: Pack the crates, and build each from its package
        run: |
          cargo build --release --locked --package kperf-plugins
          rustup target remove wasm32-wasip2
          cargo package --workspace --locked --allow-dirty

  release:
    needs: [version, build, packages]
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
      # For provenance.
      id-token: write
      attestations: write
    env:
      VERSION: ${{ needs.version.outputs.version }}
    steps:
      - *checkout
      - uses: actions/download-artifact@v8
        with:
          path: out
          merge-multiple: true
      - name: Add checksums, install script, formula and krew manifest, and test the script
        run: |
          .github/release/add-assets "$GITHUB_REPOSITORY" out/dist >notes.md
          KPERF_INSTALL_FROM=file://$PWD/out/dist KPERF_INSTALL_DIR=$RUNNER_TEMP/bin sh out/dist/install.sh
      - name: Install buildah
        run: sudo apt-get update && sudo apt-get install --yes buildah
      - name: Push the images
        id: images
        env:
          TOKEN: ${{ github.token }}
        run: |
          # Image names must be lower case.
          image=ghcr.io/${GITHUB_REPOSITORY,,}
          # Both buildah and the action for provenance read Docker's credentials file.
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          host=$(.github/release/push "docker://$image:$VERSION" out/kperf-host-*.oci)
          worker=$(.github/release/push "docker://$image-worker:$VERSION" out/worker-*.oci)
          printf '%s\n' "name=$image" "host=$host" "worker=$worker" >>"$GITHUB_OUTPUT"
          printf '\n### Images\n\n    %s\n    %s\n' "$image:$VERSION@$host" "$image-worker:$VERSION@$worker" >>notes.md
      - name: Sign the provenance of the files
        uses: actions/attest@v4
        with:
          subject-path: out/dist/*
      - name: Sign the provenance of the image
        uses: actions/attest@v4
        with:
          subject-name: ${{ steps.images.outputs.name }}
          subject-digest: ${{ steps.images.outputs.host }}
          push-to-registry: true
          create-storage-record: false
      - name: Sign the provenance of the worker image
        uses: actions/attest@v4
        with:
          subject-name: ${{ steps.images.outputs.name }}-worker
          subject-digest: ${{ steps.images.outputs.worker }}
          push-to-registry: true
          create-storage-record: false
      - name: Release
        env:
          GH_TOKEN: ${{ github.token }}
          IS_PRERELEASE: ${{ contains(needs.version.outputs.version, '-') }}
        run: gh release create "v$VERSION" --verify-tag --title "v$VERSION" --prerelease="$IS_PRERELEASE" --notes-file notes.md out/dist/*

  # Last, because publishing to crates.io cannot be undone.
  crates:
    needs: [version, release]
    runs-on: ubuntu-24.04
    steps:
      - *checkout
      - *rust
      - name: Publish the crates
        env:
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN }}
        run: |
          : "${CARGO_REGISTRY_TOKEN:?add this secret to the repository, and run this job again}"
          .github/release/publish
