//! Delays the etcd responses of the first server, and checks which servers the diagnosis names.

use std::{thread, time::Duration};

use kperf_control_plane::Route;
use kperf_tests::{
    fault_injection::{BackgroundLoops, Delay},
    report_assertions::{finding, metrics},
};
use serde_json::{Value, json};

use super::testbed::{BALANCED_ROUTES, OBJECT_PATH, Testbed};

const ETCD_DELAY: Duration = Duration::from_millis(100);
/// The watch cache serves this list, whatever the delay of etcd.
const MARKER_PATH: &str = "/api/v1/nodes?resourceVersion=0";
const MARKER_INTERVAL: Duration = Duration::from_millis(20);

pub(super) fn check(testbed: &Testbed) -> anyhow::Result<()> {
    // Behind a load balancer, a report has no address of a server. Additional requests identify the first server.
    let first = testbed.plane.client(Route::Direct(0))?;
    let _marker = BackgroundLoops::start(1, move |_| {
        first.get(MARKER_PATH).ok();
        thread::sleep(MARKER_INTERVAL);
    });
    for route in BALANCED_ROUTES {
        for (condition, delay) in [
            ("slow", Some(Delay::Constant(ETCD_DELAY))),
            ("healthy", None),
        ] {
            testbed.etcd_proxy.slowdown().set(delay);
            let command = "run --rate=60 --total=600 --client=100 --conns=auto";
            let process = testbed.start_kperf(route, command, &json!({"path": OBJECT_PATH}))?;
            let report = testbed.report(process, &format!("{condition}-{route:?}"))?;
            let message = finding(&report, "diagnosis/instance").unwrap_or("no finding");
            let instances = instances_by_requests(&report);
            let is_named = instances.iter().map(|name| message.contains(name));
            testbed.record(
                is_named.eq([delay.is_some(), false, false]),
                &format!("{condition} first replica of {instances:?}, {route:?}: {message}"),
            );
        }
    }
    Ok(())
}

/// The names of the instances, starting with the instance that completed the most requests.
fn instances_by_requests(report: &Value) -> Vec<&str> {
    let mut counts = metrics(report, "server_answered");
    let count = |metric: &Value| metric["value"].as_f64().unwrap_or_default();
    counts.sort_by(|a, b| count(b).total_cmp(&count(a)));
    counts
        .into_iter()
        .filter_map(|metric| metric["labels"]["instance"].as_str())
        .collect()
}
