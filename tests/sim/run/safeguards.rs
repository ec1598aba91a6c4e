//! Safeguards for production clusters: the target is printed, a dry run previews changes, and changes to existing
//! objects need consent.

mod consent;
mod dry_run;
mod protected_contexts;
mod redaction;

use std::process::Command;

use kperf_control_plane::Client;
use kperf_tests::{ChildProcess, Kperf, ProcessOutput, SimServer, kperf};
use serde_json::{Value, json};

const CONTEXT: &str = "arn:aws:eks:eu-west-1:123456789012:cluster/prod-eu-1";

/// Replaces the ConfigMaps `settings-0` to `settings-9`.
const PUT_PROFILE: &str = "version: 1
specs:
  - total: 40
    requests:
      - {shares: 1, put: {version: v1, resource: configmaps, namespace: shop, name: settings, keySpaceSize: 10, payloadSize: 20}}
";

const DELETE_JOB: &str = "jobs:
  - name: remove
    jobType: delete
    qps: 50
    burst: 50
    objects:
      - {kind: ConfigMap, labelSelector: {app: shop}}
";

/// A simulator with pre-existing objects, and the kubeconfig `prod.yaml`, whose current context points to it.
struct Production {
    kperf: Kperf,
    server: SimServer,
    client: Client,
}

impl Production {
    fn new() -> Self {
        let kperf = kperf!();
        let server = kperf.start_sim(&[
            "--objects",
            "nodes=2,pods=1,kubevirt=true",
            "--audit-log",
            "audit.log",
        ]);
        let kubeconfig = std::fs::read_to_string(&server.kubeconfig).unwrap();
        kperf.write("prod.yaml", &kubeconfig.replace("kperf-sim", CONTEXT));
        kperf.write("put.yaml", PUT_PROFILE);
        kperf.write("delete.yml", DELETE_JOB);
        let put: String = PUT_PROFILE
            .lines()
            .map(|line| format!("  {line}\n"))
            .collect();
        kperf.write("group.yaml", &format!("count: 2\nloadProfile:\n{put}"));
        let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
        let production = Self {
            kperf,
            server,
            client,
        };
        let namespace =
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}});
        production.create("/api/v1/namespaces", &namespace);
        production.create_config_map("settings-3", "shop");
        production.create_config_map("settings-7", "shop");
        production.create_config_map("settings-15", "other");
        production
    }

    fn create(&self, path: &str, object: &Value) {
        self.client
            .post(path, object)
            .unwrap()
            .error_for_status()
            .unwrap();
    }

    fn create_config_map(&self, name: &str, app: &str) {
        let metadata = json!({"name": name, "labels": {"app": app}});
        let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
        self.create("/api/v1/namespaces/shop/configmaps", &object);
    }

    /// Builds a command that uses the simulator implicitly, through the current context.
    fn command(&self, command_line: &str) -> Command {
        let args: Vec<&str> = command_line.split_whitespace().collect();
        let mut command = self.kperf.command(&args);
        command.env("KUBECONFIG", self.kperf.path("prod.yaml"));
        command
    }

    #[track_caller]
    fn run(&self, command_line: &str) -> ProcessOutput {
        ChildProcess::start(self.command(command_line)).wait()
    }

    /// Returns the audit events so far. A marker request ensures that the log is up to date.
    fn audit_events(&self) -> Vec<Value> {
        let read = || std::fs::read_to_string(self.kperf.path("audit.log")).unwrap();
        let marker = format!("marker-{}", read().len());
        self.client.get(&format!("/api/v1/nodes/{marker}")).unwrap();
        let log = kperf_tests::eventually("the marker in the audit log", || {
            let log = read();
            if log.contains(&marker) {
                Ok(log)
            } else {
                Err(log)
            }
        });
        log.lines()
            .filter(|line| !line.contains("marker-"))
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect()
    }

    fn write_count(&self) -> usize {
        let is_write = |event: &&Value| {
            let is_read = ["get", "list", "watch"].contains(&event["verb"].as_str().unwrap());
            !is_read && !event["requestURI"].as_str().unwrap().contains("dryRun=")
        };
        self.audit_events().iter().filter(is_write).count()
    }
}
