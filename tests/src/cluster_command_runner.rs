//! Runs commands against one cluster.

use serde_json::Value;

use crate::{Kperf, ProcessOutput};

/// The binary under test, bound to one kubeconfig.
#[derive(Clone, Copy)]
pub struct ClusterCli<'a> {
    pub kperf: &'a Kperf,
    /// The path of the cluster's kubeconfig.
    pub kubeconfig: &'a str,
}

impl ClusterCli<'_> {
    /// Runs `kperf-host ARGS --kubeconfig …`. `args` is split at whitespace.
    #[must_use]
    #[track_caller]
    pub fn run(&self, args: &str) -> ProcessOutput {
        let mut args: Vec<&str> = args.split_whitespace().collect();
        if !args.contains(&"--kubeconfig") {
            args.extend(["--kubeconfig", self.kubeconfig]);
        }
        self.kperf.run(&args)
    }

    /// Runs a list command with `--output json`, asserts that it succeeds and parses its output.
    #[must_use]
    #[track_caller]
    pub fn run_json(&self, args: &str) -> Value {
        let output = self
            .run(&format!("{args} --output json"))
            .assert_exit_code(0);
        serde_json::from_str(&output.stdout).expect("the command should print valid JSON")
    }
}
