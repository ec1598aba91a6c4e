//! `cargo run -p kperf-tests --bin control-plane -- up --kubeconfig
//! FILE` runs a real control plane until Ctrl-C; `build` only builds its binaries.

fn main() -> std::process::ExitCode {
    kperf_control_plane::cli::main()
}
