//! Runs kperf-host for one case.

use std::{fs, thread, time::Duration};

use kperf_tests::{ChildProcess, Kperf, ProcessOutput, fault_injection::Filter, repo_root};
use serde_json::{Value, json};

use super::{
    cases::{Case, Load, Scenario},
    planted_faults::PlantedFaults,
    testbed::{READ_NAMESPACE, TENANT, Testbed, WRITE_NAMESPACE, WRITE_OBJECTS},
};

pub(super) const REPORT_FILE: &str = "report.json";
/// The name of the measured load of an incident.
pub(super) const QUIET_LOAD: &str = "load";

/// Enough connections to reach both servers behind the load balancer.
const CONNECTIONS: u32 = 4;
/// The clients of a measured load suffice for this latency, so that requests do not wait in the load generator.
const MAX_LATENCY_SECONDS: u32 = 10;
const INCIDENT_SECONDS: u32 = 10;
/// The faults are active while this file exists. The incident's command creates and removes it.
const SWITCH_FILE: &str = "faults-active";
const SWITCH_POLL_INTERVAL: Duration = Duration::from_millis(10);

const SEARCH_FLAGS: [&str; 4] = [
    "--threshold=response p90 < 250ms",
    "--step=2s",
    "--precision=50",
    "--timeout=45s",
];

/// Runs the scenario in the directory of `kperf`, where it writes [`REPORT_FILE`].
pub(super) fn run(
    kperf: &Kperf,
    testbed: &Testbed,
    case: &Case,
    faults: &mut PlantedFaults<'_>,
) -> anyhow::Result<ProcessOutput> {
    let (scenario, (_, filter)) = (case.scenario, case.server_flags());
    let kubeconfig = match scenario {
        _ if filter == Some(Filter::Authentication) => testbed.plane.kubeconfig_with_token()?,
        // RBAC allows only the scrapes of this user, so the server calls the webhook for the load.
        _ if filter == Some(Filter::Authorization) => testbed
            .plane
            .kubeconfig_for_user("guest", &["system:monitoring"])?,
        Scenario::Search(load, _) if load.is_tenant() => testbed.kubeconfig_for(TENANT)?,
        _ => testbed.plane.kubeconfig(),
    };
    let mut kubeconfig = fs::read_to_string(kubeconfig)?;
    if let (Some(Filter::Authentication), Some(token)) = (filter, testbed.plane.token()) {
        kubeconfig = kubeconfig.replace(token, "token-of-the-webhook");
    }
    if let Some(port) = faults.proxy_port() {
        kubeconfig = kubeconfig.replace(testbed.plane.url(), &format!("https://127.0.0.1:{port}"));
    }
    kperf.write("kubeconfig", &kubeconfig);
    let output = format!("--output=json={REPORT_FILE}");
    let start = |arguments: &[&str]| {
        kperf.start(&[arguments, &["--kubeconfig=kubeconfig", "--yes", &output]].concat())
    };
    let mut process = match scenario {
        Scenario::Incident(load, rate) => {
            kperf.write("incident.yaml", &incident(load, rate).to_string());
            let mut process = start(&["run", "incident.yaml", "--allow=sh"]);
            follow_switch(kperf, &mut process, faults)?;
            process
        }
        Scenario::Search(load, from) => {
            let spec = json!({"rate": from, "duration": 10, "conns": CONNECTIONS, "requests": [request(load)]});
            kperf.write(
                "profile.yaml",
                &json!({"version": 1, "specs": [spec]}).to_string(),
            );
            faults.set_active(true)?;
            start(
                &[
                    ["search", "profile.yaml", "--from", &from.to_string()],
                    SEARCH_FLAGS,
                ]
                .concat(),
            )
        }
        Scenario::Example { file, .. } => {
            let path = repo_root().join("examples/incidents").join(file);
            start(&["run", &path.to_string_lossy()])
        }
    };
    Ok(process.wait())
}

/// Keeps the faults active while [`SWITCH_FILE`] exists. Returns when the file is gone again or the process has exited.
fn follow_switch(
    kperf: &Kperf,
    process: &mut ChildProcess,
    faults: &mut PlantedFaults<'_>,
) -> anyhow::Result<()> {
    let switch = kperf.path(SWITCH_FILE);
    for active in [true, false] {
        while switch.exists() != active && !process.has_exited() {
            thread::sleep(SWITCH_POLL_INTERVAL);
        }
        faults.set_active(active)?;
    }
    Ok(())
}

fn incident(load: Load, rate: u32) -> Value {
    let mut measured = json!({
        "name": QUIET_LOAD,
        "rate": rate,
        "conns": CONNECTIONS,
        "client": rate * MAX_LATENCY_SECONDS,
        "requests": [request(load)],
    });
    if load.is_tenant() {
        measured["as"] = json!(TENANT);
    }
    let script = format!(
        "trap 'rm -f {SWITCH_FILE}' EXIT TERM; : >{SWITCH_FILE}; sleep {INCIDENT_SECONDS} & wait"
    );
    json!({
        "incident": "a fault is planted",
        "periods": {"before": 8, "during": INCIDENT_SECONDS, "after": 8},
        "loads": [measured],
        "disruptions": [{"name": "fault", "command": ["sh", "-c", script]}],
    })
}

fn request(load: Load) -> Value {
    let (generator, mut config) = match load {
        Load::Gets | Load::TenantGets => (
            "quorumGet",
            json!({"namespace": READ_NAMESPACE, "name": "cm-0"}),
        ),
        Load::Lists => ("quorumList", json!({"namespace": READ_NAMESPACE})),
        Load::Puts | Load::TenantPuts => (
            "put",
            json!({"namespace": WRITE_NAMESPACE, "name": "cm", "keySpaceSize": WRITE_OBJECTS, "payloadSize": 100}),
        ),
    };
    config["version"] = json!("v1");
    config["resource"] = json!("configmaps");
    json!({"shares": 1, generator: config})
}
