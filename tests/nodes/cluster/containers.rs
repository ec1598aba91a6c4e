//! Crashes a container. The Kubernetes API cannot do this: the kubelet always sends SIGTERM first, and kperf-host then
//! stops gracefully and stores its results.

use std::{
    path::Path,
    process::{Command, Stdio},
};

use kperf_tests::ChildProcess;

use super::Cluster;
use crate::polling::eventually;

/// The running container of a pod with one container.
pub(crate) struct Container {
    kill_command: Command,
}

impl Container {
    /// Waits until the kubelet reports that the container is running.
    #[track_caller]
    pub(crate) fn find(cluster: &Cluster, pod_path: &str) -> Self {
        // The container runtimes of an existing cluster are not accessible.
        cluster.require_fixture();
        let pod = eventually("the container is running", || {
            let pod = cluster.get(pod_path);
            if pod["status"]["containerStatuses"][0]["state"]["running"].is_object() {
                Ok(pod)
            } else {
                Err(pod["status"].to_string())
            }
        });
        let text = |pointer: &str| pod.pointer(pointer).unwrap().as_str().unwrap();
        let id = text("/status/containerStatuses/0/containerID");
        // The fixture keeps a directory for each node next to the administrator's kubeconfig.
        let node_dir = Path::new(cluster.kubeconfig()).with_file_name(text("/spec/nodeName"));
        let mut kill_command = Command::new("ctr");
        kill_command
            .arg("--address")
            .arg(node_dir.join("containerd.sock"))
            .args(["--namespace=k8s.io", "tasks", "kill", "--signal=SIGKILL"])
            .arg(id.strip_prefix("containerd://").unwrap())
            .stdin(Stdio::null());
        Self { kill_command }
    }

    /// Sends SIGKILL through the node's containerd.
    #[track_caller]
    pub(crate) fn kill(self) {
        let output = ChildProcess::start(self.kill_command).wait();
        let _ = output.assert_exit_code(0);
    }
}
