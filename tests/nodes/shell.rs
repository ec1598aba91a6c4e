//! Runs the shell commands that the manual and error messages tell users to run.

use std::{env, path::Path, process::Command};

use kperf_tests::{ChildProcess, Kperf, ProcessOutput};

use crate::cluster::Cluster;

/// Runs `script` in the test directory, with kubectl as the administrator. Any failed command fails the test.
#[track_caller]
pub(crate) fn run(cluster: &Cluster, kperf: &Kperf, script: &str) -> ProcessOutput {
    let kubectl = cluster.kubectl_command(&[]);
    let kubectl_dir = Path::new(kubectl.get_program()).parent().unwrap();
    let path = format!("{}:{}", kubectl_dir.display(), env::var("PATH").unwrap());
    let mut command = Command::new("bash");
    command
        .args(["-e", "-o", "pipefail", "-c", script])
        .current_dir(kperf.dir())
        .env("PATH", path)
        .env("HOME", kperf.dir())
        .env("KUBECONFIG", cluster.kubeconfig());
    ChildProcess::start(command).wait().assert_exit_code(0)
}
