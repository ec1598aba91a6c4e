//! Runs the conformance cases against both servers, as the tests do. Builds quickly, for use while working on the
//! simulator.

fn main() -> anyhow::Result<()> {
    kperf_conformance::run_on_simulator(&mut std::io::stdout())?;
    kperf_conformance::run_on_real_server(&mut std::io::stdout())
}
