//! Checks of ownership and of the order of deletion, for the simulator and for a real control plane.

use std::path::Path;

use kperf_control_plane::Client;
use serde_json::{Value, json};

use crate::{
    ClusterCli, eventually,
    gadget_operator::{
        self, EXISTING, FINALIZER, GadgetOperator, cluster_state, credentials, gadget,
    },
};

/// Installs the Gadget operator, and checks that each way to clean up restores the cluster's state.
pub fn check_ownership_and_order(cli: ClusterCli<'_>) {
    let kubeconfig = Path::new(cli.kubeconfig);
    let client = Client::from_kubeconfig(kubeconfig).unwrap();
    gadget_operator::install(&client);
    let before = cluster_state(&client);
    let request = json!({"verb": "create", "manifest": gadget("g-$unique", "no")});
    let profile = json!({
        "version": 1, "setup": [{"manifest": credentials("$namespace")}],
        "specs": [{"total": 3, "requests": [{"request": request}]}],
    });
    cli.kperf.write("gadgets.yaml", &profile.to_string());

    let operator = GadgetOperator::start(kubeconfig, true);
    for flags in ["", "--namespace default"] {
        let report = cli.run_json(&format!("run gadgets.yaml {flags}"));
        assert_eq!(report["overall"]["succeeded"], 3);
        assert_eq!(cluster_state(&client), before, "{flags}");
    }
    let kept = cli.run_json("run gadgets.yaml --keep");
    wait_for_copied_labels(&client, &kept["run_id"]);
    drop(operator);
    let cleanup = format!("cleanup --run {}", kept["run_id"].as_str().unwrap());

    // Without the operator, the cleanup must keep the Secret, or the Gadgets could never be deleted.
    let blocked = cli
        .run(&format!("{cleanup} --timeout 15s"))
        .assert_exit_code(7);
    let is_progress = |line: &str| line.starts_with("cleanup (") && line.contains(FINALIZER);
    assert!(
        blocked.stderr.lines().any(is_progress),
        "{}",
        blocked.stderr
    );
    let _operator = GadgetOperator::start(kubeconfig, true);
    for _ in 0..2 {
        cli.run(&cleanup)
            .assert_exit_code(0)
            .assert_stderr_contains(&["default/settings", "team"]);
        assert_eq!(cluster_state(&client), before);
    }
    cli.kperf.assert_no_leftovers(cli.kubeconfig, None);
}

fn wait_for_copied_labels(client: &Client, run: &Value) {
    for path in EXISTING {
        eventually("the run label is copied", || {
            let labels = client.get(path).unwrap().json()["metadata"]["labels"].take();
            (labels["kperf-host.io/run"] == *run)
                .then_some(())
                .ok_or(labels.to_string())
        });
    }
}
