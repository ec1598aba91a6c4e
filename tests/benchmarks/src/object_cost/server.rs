//! A new server for each run, and the requests in its audit log.

use std::{
    fs::{self, File},
    io::{BufRead as _, BufReader},
    path::PathBuf,
};

use kperf_control_plane::{ControlPlane, Options};
use kperf_tests::{Kperf, SimServer};
use serde_json::{Value, json};

const AUDIT_LOG: &str = "audit.log";
/// The real server logs only the requests of this user.
const USER: &str = "tool";

pub(super) struct Server {
    kubeconfig: PathBuf,
    audit_log: PathBuf,
    _simulator: Option<SimServer>,
    _control_plane: Option<ControlPlane>,
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    pub(super) created_pods: u32,
    pub(super) created_namespaces: u32,
    pub(super) other_writes: u32,
    pub(super) reads: u32,
    pub(super) watches: u32,
}

impl Server {
    pub(super) fn simulator(kperf: &Kperf, nodes: u32) -> Self {
        let audit_log = new_audit_log(kperf);
        let objects = format!("nodes={nodes},pods=0");
        let simulator = kperf.start_sim(&["--objects", &objects, "--audit-log", AUDIT_LOG]);
        Self {
            kubeconfig: simulator.kubeconfig().into(),
            audit_log,
            _simulator: Some(simulator),
            _control_plane: None,
        }
    }

    pub(super) fn control_plane(kperf: &Kperf, nodes: u32) -> anyhow::Result<Self> {
        let audit_log = new_audit_log(kperf);
        let policy = json!({
            "apiVersion": "audit.k8s.io/v1",
            "kind": "Policy",
            "omitStages": ["RequestReceived"],
            "rules": [{"level": "Metadata", "users": [USER]}, {"level": "None"}],
        });
        kperf.write("policy.json", &policy.to_string());
        let options = Options::full()
            .dedicated()
            .nodes(nodes)
            .api_server_flag(format!(
                "--audit-policy-file={}",
                kperf.path("policy.json").display()
            ))
            .api_server_flag(format!("--audit-log-path={}", audit_log.display()))
            .api_server_flag("--audit-log-maxsize=10000");
        let control_plane = ControlPlane::start(options)?;
        Ok(Self {
            kubeconfig: control_plane.kubeconfig_for_user(USER, &["system:masters"])?,
            audit_log,
            _simulator: None,
            _control_plane: Some(control_plane),
        })
    }

    pub(super) fn kubeconfig(&self) -> &PathBuf {
        &self.kubeconfig
    }

    pub(super) fn requests(&self) -> anyhow::Result<Requests> {
        let mut requests = Requests::default();
        for line in BufReader::new(File::open(&self.audit_log)?).lines() {
            // The server may still be writing the last line.
            let event: Value = serde_json::from_str(&line?).unwrap_or_default();
            let is_created = event["responseStatus"]["code"] == 201;
            let count = match (
                event["verb"].as_str(),
                event["objectRef"]["resource"].as_str(),
            ) {
                (Some("watch"), _) if event["stage"] == "ResponseStarted" => &mut requests.watches,
                (Some("watch") | None, _) => continue,
                (Some("get" | "list"), _) => &mut requests.reads,
                (Some("create"), Some("pods")) if is_created => &mut requests.created_pods,
                (Some("create"), Some("namespaces")) if is_created => {
                    &mut requests.created_namespaces
                }
                _ => &mut requests.other_writes,
            };
            *count += 1;
        }
        Ok(requests)
    }
}

fn new_audit_log(kperf: &Kperf) -> PathBuf {
    let path = kperf.path(AUDIT_LOG);
    fs::remove_file(&path).ok();
    path
}
