//! Compares the failures while one server hangs with those of client-go clients.

use std::{process::Command, thread, time::Duration};

use anyhow::Context as _;
use kperf_control_plane::GoModule;
use kperf_tests::{ChildProcess, eventually, repo_root, send_signal};
use serde_json::json;

use super::testbed::{BALANCED_ROUTES, OBJECT_PATH, SERVERS, Testbed};

/// Both programs have these flags. The load lasts 70 s, and each server has two connections.
const LOAD: &str = "--conns=6 --rate=30 --total=2100 --deadline=2s";
/// The number of its own requests after which a load counts as running.
const STARTUP_REQUESTS: usize = 60;
/// client-go leaves a dead connection after 45 s, or once the requests that timed out occupy all its streams.
const HANG: Duration = Duration::from_secs(60);
/// HAProxy's next health check finds the server healthy again.
const RECOVERY: Duration = Duration::from_secs(5);
const TOLERANCE: f64 = 0.2;

pub(super) fn check(testbed: &Testbed) -> anyhow::Result<()> {
    let module = GoModule::from_directory(&repo_root().join("tests/control-plane/go"), "client-go");
    let peer = module
        .map_err(anyhow::Error::msg)?
        .programs(&[("openloop", "./openloop")])?;
    for route in BALANCED_ROUTES {
        let mut command = Command::new(&peer[0]);
        command
            .arg("--kubeconfig")
            .arg(testbed.plane.kubeconfig(route)?)
            .args(LOAD.split(' '));
        // Both programs meet the same hang, because the phase of HAProxy's health checks changes the failures by a quarter.
        // They start one after the other, so that the connections of each are divided evenly.
        let mut client_go = start_load(testbed, "openloop", || Ok(ChildProcess::start(command)))?;
        let (run, request) = (
            format!("run --client=100 {LOAD}"),
            json!({"path": OBJECT_PATH}),
        );
        let kperf = start_load(testbed, "kperf-host", || {
            testbed.start_kperf(route, &run, &request)
        })?;
        hang_last_server(testbed);

        let expected: f64 = client_go.wait().assert_exit_code(0).stdout.trim().parse()?;
        let report = testbed.report(kperf, &format!("hang-{route:?}"))?;
        let failed = report["overall"]["failed"]
            .as_f64()
            .context("the report has no count of failures")?;
        let error = failed / expected - 1.0;
        testbed.record(
            error.abs() <= TOLERANCE,
            &format!(
                "hang, {route:?}: {failed} requests failed; client-go: {expected} ({:+.1}%)",
                error * 100.0
            ),
        );
        thread::sleep(RECOVERY);
    }
    Ok(())
}

/// Returns once the load is running. `program` is the start of its user agent.
fn start_load(
    testbed: &Testbed,
    program: &str,
    start: impl FnOnce() -> anyhow::Result<ChildProcess>,
) -> anyhow::Result<ChildProcess> {
    let user_agent = format!(r#""userAgent":"{program}"#);
    let served = || {
        let logs = testbed.plane.audit_logs().unwrap_or_default();
        let events = logs.iter().flat_map(|log| log.lines());
        events
            .filter(|event| event.contains(&user_agent) && event.contains(OBJECT_PATH))
            .count()
    };
    let due = served() + STARTUP_REQUESTS;
    let process = start()?;
    eventually("the load is running", || {
        (served() >= due)
            .then_some(())
            .ok_or_else(|| process.stderr())
    });
    Ok(process)
}

fn hang_last_server(testbed: &Testbed) {
    let server = testbed.plane.process_ids()[SERVERS - 1];
    send_signal(server, "STOP");
    thread::sleep(HANG);
    send_signal(server, "CONT");
}
