//! CPU time and memory of a long flow of objects, whose memory must depend only on the objects that exist.

use std::{path::Path, process::Command, time::Instant};

use anyhow::ensure;
use kperf_tests::{Kperf, process_memory::resident_kib, report_assertions::distribution};
use serde_json::json;

use crate::process_measurement::run_monitored;

const SAMPLES: u64 = 10;

pub(crate) fn measure(binary: &Path, rate: u64, seconds: u64) -> anyhow::Result<()> {
    let kperf = Kperf::new(binary);
    let sim = kperf.start_sim(&[]);
    let flow = json!({
        "operator": "ConfigMaps", "rate": rate, "duration": seconds, "lifetime": "5s", "ready": {"field": "/metadata/uid"},
        "manifest": {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map-$index"}, "data": {"key": "value"}},
        "thresholds": ["create_to_ready p99 < 10s over 10s"],
    });
    let mut command = Command::new(binary);
    command
        .args(["run", "--plain", "--kubeconfig", sim.kubeconfig()])
        .arg(format!("--output=json={}", kperf.path("r.json").display()))
        .arg(kperf.write("flow.yaml", &flow.to_string()));
    let (start, mut resident_mib) = (Instant::now(), Vec::new());
    let (usage, _) = run_monitored(&mut command, |pid| {
        if start.elapsed().as_secs() * SAMPLES >= (resident_mib.len() as u64 + 1) * seconds {
            resident_mib.extend(resident_kib(pid).map(|kib| format!("{:.1}", kib as f64 / 1024.0)));
        }
    })?;
    let objects = distribution(&kperf.json("r.json"), "delete_to_gone")["times"]["count"].clone();
    ensure!(objects == rate * seconds, "only {objects} objects are gone");
    println!("{objects} objects at {rate} per second, each for 5 s");
    println!(
        "CPU time per object: {:.2} ms",
        usage.cpu_seconds() * 1e3 / (rate * seconds) as f64
    );
    println!(
        "resident MiB after each tenth of the run: {}",
        resident_mib.join(", ")
    );
    Ok(())
}
