//! The simulator of one row, with an operator for Gadgets and the operator's metrics endpoint.

use std::{collections::BTreeMap, sync::Mutex};

use kperf_control_plane::Client;
use kperf_sim::{Sim, SimConfig};
use kperf_tests::{
    Kperf,
    gadget_operator::{self, API},
    metrics_endpoint::MetricsEndpoint,
};
use serde_json::{Value, json};

use super::{
    audit_log::{AuditLog, Request},
    input_files::{DELETED, GATE, MEASURED_PREFIX, MODIFIED},
};

/// The CPU time that the operator spends on a request of the workload.
pub(super) const SECONDS_PER_REQUEST: f64 = 0.01;
/// The CPU time that the operator spends on a write of the set-up or the cleanup. One exceeds the whole workload.
const SECONDS_PER_OTHER_WRITE: f64 = 100.0;
const EARLIER_SECONDS: f64 = 5000.0;

/// The resource version of each object, by names such as `configmaps ns-0/cm-0`.
pub(super) type Objects = BTreeMap<String, String>;

/// The parts of the operator's work that the test holds back.
#[derive(Clone, Copy, Default)]
pub(super) struct Holds {
    pub(super) setup: bool,
    pub(super) cleanup: bool,
}

pub(super) struct Cluster {
    pub(super) sim: Sim,
    pub(super) log: AuditLog,
    pub(super) metrics: MetricsEndpoint,
    client: Client,
}

impl Cluster {
    /// Writes the file `kubeconfig`.
    pub(super) fn start(kperf: &Kperf) -> Self {
        let log_path = kperf.path("audit.log");
        let sim = Sim::start(SimConfig {
            seed_objects: "nodes=1,namespaces=1,pods=0,configmaps=3".parse().unwrap(),
            audit_log: Some(log_path.clone()),
            ..SimConfig::default()
        })
        .unwrap();
        let kubeconfig = kperf.write("kubeconfig", &sim.kubeconfig());
        let client = Client::from_kubeconfig(&kubeconfig).unwrap();
        gadget_operator::install(&client);
        for (name, change) in [(MODIFIED, "modify"), (DELETED, "delete")] {
            let path = format!("/api/v1/namespaces/{}", name.replace('/', "/configmaps/"));
            let labels = json!({"metadata": {"labels": {"change": change}}});
            client.merge_patch(&path, &labels).unwrap();
        }
        let log = Mutex::new(AuditLog::open(&log_path));
        let metrics = MetricsEndpoint::start(move |_| {
            let seconds: f64 = log.lock().unwrap().read().iter().map(cpu_seconds).sum();
            format!(
                "process_cpu_seconds_total {}\nprocess_resident_memory_bytes 1e8\n",
                EARLIER_SECONDS + seconds
            )
        });
        Self {
            sim,
            log: AuditLog::open(&log_path),
            metrics,
            client,
        }
    }

    fn items(&self, collection: &str) -> Vec<Value> {
        let list = self.client.get(collection).unwrap().json();
        list["items"].as_array().unwrap().clone()
    }

    pub(super) fn objects(&self) -> Objects {
        let mut objects = Objects::new();
        for (api, resource) in [
            ("/api/v1", "namespaces"),
            ("/api/v1", "configmaps"),
            ("/api/v1", "secrets"),
            (API, "gadgets"),
        ] {
            for object in self.items(&format!("{api}/{resource}")) {
                let [namespace, name, version] =
                    ["namespace", "name", "resourceVersion"].map(|key| metadata(&object, key));
                objects.insert(format!("{resource} {namespace}/{name}"), version.to_owned());
            }
        }
        objects
    }

    /// Makes Gadgets ready and removes their finalizers. Returns whether the cleanup waits for a held Gadget.
    pub(super) fn reconcile(&self, holds: Holds) -> bool {
        let gadgets = self.items(&format!("{API}/gadgets"));
        let has_gate = gadgets
            .iter()
            .any(|gadget| metadata(gadget, "name") == GATE);
        let mut is_cleanup_held = false;
        for gadget in &gadgets {
            let (namespace, name) = (metadata(gadget, "namespace"), metadata(gadget, "name"));
            let path = format!("{API}/namespaces/{namespace}/gadgets/{name}");
            if metadata(gadget, "deletionTimestamp").is_empty() {
                let is_awaited = match name {
                    GATE => !holds.setup,
                    // Only an operator file waits for its Gadgets.
                    _ => namespace.starts_with("operator-") && name.starts_with(MEASURED_PREFIX),
                };
                if gadget["status"].is_null() && is_awaited {
                    let ready = json!({"status": {"phase": "Ready"}});
                    self.client
                        .merge_patch(&format!("{path}/status"), &ready)
                        .unwrap();
                }
            } else if holds.cleanup && (name == GATE || !has_gate) {
                // An operator file deletes its other Gadgets during the measurement.
                is_cleanup_held = true;
            } else {
                let release = json!({"metadata": {"finalizers": null}});
                self.client.merge_patch(&path, &release).unwrap();
            }
        }
        is_cleanup_held
    }
}

fn cpu_seconds(request: &Request) -> f64 {
    let is_setup_object = request.resource == "secrets"
        || request.resource == "gadgets" && !request.name.starts_with(MEASURED_PREFIX);
    if request.is_workload() {
        SECONDS_PER_REQUEST
    } else if request.is_from_run && request.is_write() && is_setup_object {
        SECONDS_PER_OTHER_WRITE
    } else {
        0.0
    }
}

fn metadata<'a>(object: &'a Value, key: &str) -> &'a str {
    object["metadata"][key].as_str().unwrap_or_default()
}
