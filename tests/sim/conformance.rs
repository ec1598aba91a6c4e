//! The simulator responds as a real API server does. The `cluster` tests run the same cases against a real server.

#[test]
fn the_simulator_answers_by_the_table() -> anyhow::Result<()> {
    let mut said = Vec::new();
    let result = kperf_conformance::on_simulator(&mut said);
    println!("{}", String::from_utf8_lossy(&said));
    result
}
