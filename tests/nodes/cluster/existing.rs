//! Runs the tests on a cluster that the caller provides, such as kind.

use std::{mem, process::Command, sync::OnceLock};

use anyhow::{Context as _, bail};
use kperf_control_plane::{Client, ProcessGroup};
use kperf_tests::repo_root;
use serde_json::json;

use super::{Cluster, NODE_SELECTOR, PodSecurity, images, run, variable};

/// The path of an administrator's kubeconfig.
pub(super) const KUBECONFIG_VARIABLE: &str = "KPERF_TEST_NODES_KUBECONFIG";
/// A shell command that loads an image archive on every node. The path of the archive is appended.
const LOAD_VARIABLE: &str = "KPERF_TEST_NODES_LOAD_IMAGES";
/// The path of the API server's audit log.
pub(super) const AUDIT_LOG_VARIABLE: &str = "KPERF_TEST_NODES_AUDIT_LOG";

const MIN_NODES: usize = 3;

pub(super) fn connect(kubeconfig: &str, level: PodSecurity) -> anyhow::Result<Cluster> {
    // Detecting the level creates a namespace, which must not happen while tests for the cluster's level run.
    static DETECTED: OnceLock<Result<PodSecurity, String>> = OnceLock::new();
    let cluster = open(kubeconfig, level)?;
    let detected =
        DETECTED.get_or_init(|| detect_level(&cluster).map_err(|error| format!("{error:#}")));
    let detected = detected.clone().map_err(anyhow::Error::msg)?;
    anyhow::ensure!(
        detected == level,
        "the existing cluster's Pod Security default is {}; select its tests by name (see tests/README.md)",
        detected.as_str()
    );
    prepare_nodes(&cluster)?;
    Ok(cluster)
}

fn open(kubeconfig: &str, level: PodSecurity) -> anyhow::Result<Cluster> {
    let kubeconfig = repo_root().join(kubeconfig);
    let client = Client::from_kubeconfig(&kubeconfig).context(KUBECONFIG_VARIABLE)?;
    let scratch_dir = tempfile::tempdir()?.keep();
    // The watchdog of a group that is never dropped deletes the directory when this process exits.
    mem::forget(ProcessGroup::start(&scratch_dir)?);
    Ok(Cluster {
        pod_security: level,
        kubeconfig: kubeconfig.display().to_string(),
        client,
        kubectl: "kubectl".into(),
        audit_log: variable(AUDIT_LOG_VARIABLE).map(|path| repo_root().join(path)),
        scratch_dir,
        fixture: None,
    })
}

/// Finds the cluster-wide Pod Security default with a dry run of a pod that only `privileged` admits.
pub(super) fn detect_level(cluster: &Cluster) -> anyhow::Result<PodSecurity> {
    let namespace = cluster.create_namespace("pod-security");
    let namespace = format!("/api/v1/namespaces/{namespace}");
    let pod = json!({
        "metadata": {"name": "probe"},
        "spec": {"hostNetwork": true, "containers": [{"name": "pause", "image": images::PAUSE}]},
    });
    let client = cluster.client();
    let response = client.post(&format!("{namespace}/pods?dryRun=All"), &pod)?;
    client.delete(&namespace)?.error_for_status()?;
    match response.status {
        201 => Ok(PodSecurity::Privileged),
        403 if response
            .text
            .contains(r#"violates PodSecurity \"restricted:"#) =>
        {
            Ok(PodSecurity::Restricted)
        }
        _ => bail!(
            "the cluster's Pod Security default must be restricted or privileged: {}",
            response.text
        ),
    }
}

fn prepare_nodes(cluster: &Cluster) -> anyhow::Result<()> {
    let count = cluster.node_names().len();
    anyhow::ensure!(
        count >= MIN_NODES,
        "the tests need {MIN_NODES} nodes with the labels {NODE_SELECTOR}, but the cluster has {count}"
    );
    let load = variable(LOAD_VARIABLE).with_context(|| {
        format!("set {LOAD_VARIABLE} to a command such as `kind load image-archive`")
    })?;
    run(Command::new("sh")
        .args(["-c", &format!("{load} \"$1\""), "sh"])
        .arg(images::archive()?)
        .current_dir(repo_root()))?;
    Ok(())
}
