//! Runs commands against one cluster.

use serde_json::Value;

use crate::{Kperf, Ran};

/// The binary under test, bound to one kubeconfig.
#[derive(Clone, Copy)]
pub struct User<'a> {
    pub kperf: &'a Kperf,
    /// The path of the cluster's kubeconfig.
    pub kubeconfig: &'a str,
}

impl User<'_> {
    /// Runs `kperf-host ARGS --kubeconfig …`. `args` is split at whitespace.
    #[must_use]
    #[track_caller]
    pub fn types(&self, words: &str) -> Ran {
        let mut words: Vec<&str> = words.split_whitespace().collect();
        words.extend(["--kubeconfig", self.kubeconfig]);
        self.kperf.run(&words)
    }

    /// Runs a list command with `--output json`, asserts that it succeeds and parses its output.
    #[must_use]
    #[track_caller]
    pub fn reads(&self, words: &str) -> Value {
        let ran = self.types(&format!("{words} --output json")).expect(0);
        serde_json::from_str(&ran.stdout).expect("the command should print valid JSON")
    }
}
