#!/bin/sh
# Installs kperf-host @VERSION@ on Linux or macOS, after verifying the download against the SHA-256 checksum in this script.
#
#   curl -fsSL https://github.com/@REPOSITORY@/releases/download/v@VERSION@/install.sh | sh
#
# KPERF_INSTALL_DIR is the directory for the binary [default: ~/.local/bin].
# KPERF_INSTALL_FROM is the URL of a directory with the files of the release, such as a mirror [default: GitHub].
set -eu

fail() {
  echo "kperf-host was not installed: $1" >&2
  exit 1
}

has() { command -v "$1" >/dev/null; }

download() {
  if has curl; then
    curl -fsSL --retry 3 -o "$2" "$1"
  elif has wget; then
    wget -q -O "$2" "$1"
  else
    fail "this script needs curl or wget"
  fi
}

checksum() {
  if has sha256sum; then
    sha256sum <"$1"
  elif has shasum; then
    shasum -a 256 <"$1"
  else
    fail "this script needs sha256sum or shasum"
  fi
}

main() {
  case $(uname -sm) in
    "Linux x86_64") target=x86_64-unknown-linux-musl expected=@x86_64-unknown-linux-musl@ ;;
    "Linux aarch64" | "Linux arm64") target=aarch64-unknown-linux-musl expected=@aarch64-unknown-linux-musl@ ;;
    "Darwin x86_64") target=x86_64-apple-darwin expected=@x86_64-apple-darwin@ ;;
    "Darwin arm64") target=aarch64-apple-darwin expected=@aarch64-apple-darwin@ ;;
    *) fail "there is no binary for $(uname -sm); try \`cargo install --locked kperf-host\`" ;;
  esac
  name=kperf-host-@VERSION@-$target
  url=${KPERF_INSTALL_FROM:-https://github.com/@REPOSITORY@/releases/download/v@VERSION@}/$name.tar.gz
  directory=${KPERF_INSTALL_DIR:-$HOME/.local/bin}

  # Use the same directory, so that the last step replaces an older binary atomically, even a running one.
  work=$(mkdir -p "$directory" && mktemp -d "$directory/.kperf-host.XXXXXX") ||
    fail "cannot write to $directory; set KPERF_INSTALL_DIR to another directory"
  trap 'rm -rf "$work"' EXIT
  trap 'exit 130' HUP INT TERM

  download "$url" "$work/archive" || fail "cannot download $url"
  sum=$(checksum "$work/archive")
  sum=${sum%% *}
  [ "$sum" = "$expected" ] || fail "$url has the SHA-256 checksum $sum, expected $expected: the download is corrupt or was tampered with"
  # With -o, root does not keep the owner that the archive names.
  tar -xzof "$work/archive" -C "$work" "$name/kperf-host"
  "$work/$name/kperf-host" --version >/dev/null || fail "the binary for $target does not run in $directory"
  mv -f "$work/$name/kperf-host" "$directory/"

  echo "kperf-host @VERSION@ is installed as $directory/kperf-host"
  case :$PATH: in
    *:"$directory":*) ;;
    *) echo "Add its directory to your PATH: export PATH=\"$directory:\$PATH\"" ;;
  esac
}

# Called on the last line, so that a truncated download of this script runs nothing.
main
