//! Searches for the capacity of servers that have five APF seats each, and a webhook that takes 150 ms.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    thread,
    time::Duration,
};

use kperf_control_plane::{HaControlPlane, Route};
use kperf_tests::{
    fault_injection::{AdmissionWebhook, BackgroundLoops, Delay, SmallPriorityLevel, WebhookKind},
    report_assertions::metric,
};
use serde_json::{Value, json};

use super::testbed::{BALANCED_ROUTES, SERVERS, Testbed};

const WEBHOOK_DELAY: Duration = Duration::from_millis(150);
/// A dry run calls the webhook, but stores nothing.
const CREATE_PATH: &str = "/api/v1/namespaces/default/configmaps?dryRun=All";
/// Twice the seats, so that the queue of a server is never empty.
const CLIENTS_PER_SERVER: usize = 10;
const WARM_UP: Duration = Duration::from_secs(2);
const MEASURED_TIME: Duration = Duration::from_secs(10);

pub(super) fn check(testbed: &Testbed) -> anyhow::Result<()> {
    let (plane, admin) = (&testbed.plane, testbed.plane.admin()?);
    let member = plane.client(Route::Direct(0))?;
    let _level = SmallPriorityLevel::install(admin, &[HaControlPlane::USER], &member)?;
    let webhook = AdmissionWebhook::install(admin, WebhookKind::Validating, "default")?;
    webhook.slowdown().set(Some(Delay::Constant(WEBHOOK_DELAY)));
    let capacity = closed_loop_throughput(plane)?;

    let request = json!({"method": "POST", "path": CREATE_PATH, "body": config_map()});
    for route in BALANCED_ROUTES {
        let search = "search --conns=auto --from=50 --precision=10 --step=10s --timeout=240s --threshold=response p90 < 500ms";
        let process = testbed.start_kperf(route, search, &request)?;
        let report = testbed.report(process, &format!("capacity-{route:?}"))?;
        let [passed, failed] = ["highest_rate", "lowest_rate_missed"]
            .map(|name| metric(&report, name, &[]).unwrap_or(f64::NAN));
        testbed.record(
            (passed..=failed).contains(&capacity),
            &format!("capacity, {route:?}: {passed:.1} to {failed:.1} req/s; closed loop: {capacity:.1} req/s"),
        );
    }
    Ok(())
}

fn config_map() -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "dry-run"}})
}

/// Saturates each server directly, and returns the successful requests per second.
fn closed_loop_throughput(plane: &HaControlPlane) -> anyhow::Result<f64> {
    let clients =
        (0..SERVERS * CLIENTS_PER_SERVER).map(|index| plane.client(Route::Direct(index % SERVERS)));
    let clients = clients.collect::<anyhow::Result<Vec<_>>>()?;
    let succeeded = Arc::new(AtomicU32::new(0));
    let _loops = BackgroundLoops::start(clients.len(), {
        let succeeded = Arc::clone(&succeeded);
        move |index| {
            let response = clients[index].post(CREATE_PATH, &config_map());
            if response.is_ok_and(|response| response.status == 201) {
                succeeded.fetch_add(1, Ordering::Relaxed);
            }
        }
    });
    thread::sleep(WARM_UP);
    succeeded.store(0, Ordering::Relaxed);
    thread::sleep(MEASURED_TIME);
    Ok(f64::from(succeeded.load(Ordering::Relaxed)) / MEASURED_TIME.as_secs_f64())
}
