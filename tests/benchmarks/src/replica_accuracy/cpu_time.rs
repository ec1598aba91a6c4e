//! Compares the reported CPU time of all API servers with `/proc`.

use kperf_tests::report_assertions::metric;
use serde_json::json;

use super::testbed::{BALANCED_ROUTES, OBJECT_PATH, Testbed};

const TOLERANCE: f64 = 0.1;

/// The figure from `/proc` covers the whole process, so it also includes the discovery of the servers.
pub(super) fn check(testbed: &Testbed) -> anyhow::Result<()> {
    for route in BALANCED_ROUTES {
        for conns in ["1", "auto"] {
            let command = format!("run --rate=400 --total=12000 --client=100 --conns={conns}");
            let before = testbed.plane.cpu_seconds()?;
            let process = testbed.start_kperf(route, &command, &json!({"path": OBJECT_PATH}))?;
            let report = testbed.report(process, &format!("cpu-{route:?}-{conns}"))?;
            let actual = testbed.plane.cpu_seconds()? - before;
            let reported = metric(&report, "server_total_cpu", &[]).unwrap_or(f64::NAN);
            let error = reported / actual - 1.0;
            testbed.record(
                error.abs() <= TOLERANCE,
                &format!(
                    "CPU time, {route:?}, --conns {conns}: {reported:.2} s; /proc: {actual:.2} s ({:+.1}%)",
                    error * 100.0
                ),
            );
        }
    }
    Ok(())
}
