//! The simulator responds as a real API server does. The `cluster` tests run the same cases against a real server.

#[test]
fn simulator_passes_api_conformance_cases() -> anyhow::Result<()> {
    let mut log = Vec::new();
    let result = kperf_conformance::run_on_simulator(&mut log);
    println!("{}", String::from_utf8_lossy(&log));
    result
}
