//! `cargo run -p kperf-control-plane --example control-plane -- up --kubeconfig
//! FILE` runs the same command as the tests' `control-plane` binary, without compiling kperf-host.

fn main() -> std::process::ExitCode {
    kperf_control_plane::cli::main()
}
