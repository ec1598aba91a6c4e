# Homebrew formula. It belongs in the `Formula` directory of a tap (a repository named `homebrew-NAME`).
class KperfHost < Formula
  desc "Benchmarks for Kubernetes API servers and clusters"
  homepage "https://github.com/@REPOSITORY@"
  version "@VERSION@"
  license "Apache-2.0"

  on_macos do
    on_arm do
      url "https://github.com/@REPOSITORY@/releases/download/v@VERSION@/kperf-host-@VERSION@-aarch64-apple-darwin.tar.gz"
      sha256 "@aarch64-apple-darwin@"
    end
    on_intel do
      url "https://github.com/@REPOSITORY@/releases/download/v@VERSION@/kperf-host-@VERSION@-x86_64-apple-darwin.tar.gz"
      sha256 "@x86_64-apple-darwin@"
    end
  end
  on_linux do
    on_arm do
      url "https://github.com/@REPOSITORY@/releases/download/v@VERSION@/kperf-host-@VERSION@-aarch64-unknown-linux-musl.tar.gz"
      sha256 "@aarch64-unknown-linux-musl@"
    end
    on_intel do
      url "https://github.com/@REPOSITORY@/releases/download/v@VERSION@/kperf-host-@VERSION@-x86_64-unknown-linux-musl.tar.gz"
      sha256 "@x86_64-unknown-linux-musl@"
    end
  end

  def install
    bin.install "kperf-host"
    generate_completions_from_executable(bin/"kperf-host", "completions")
    system bin/"kperf-host", "man", man1
  end

  test do
    system bin/"kperf-host", "run", "--plugin", "quorum_list.wasm", "--sim", "--total", "100"
  end
end
