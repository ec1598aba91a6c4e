//! Finds out in which namespace the check can run, and whether it may create objects there. Changes nothing.

use http::Method;
use kperf_cluster::{
    access::rbac_preflight::{Permission, find_missing},
    api::{ApiFailure, Cluster, Code, PreparedRequest, json_accessors::array_items},
};
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
};
use kperf_run::{
    Invocation,
    target::{ClusterConnection, TargetChoice},
};
use kperf_workloads::load::check_operations::ROOT_CA_CONFIG_MAP;
use serde_json::{Value, json};

use super::RESIDENT_OBJECTS;

/// Whatever the check creates, the cleanup must be able to find and to delete.
const NAMESPACES: Permission =
    Permission::new(&["create", "get", "delete"], "", "namespaces", false);
const CONFIG_MAPS: Permission =
    Permission::new(&["create", "list", "delete"], "", "configmaps", true);
/// A quota counts a deleted object until its controller has seen the deletion. These are the deletions of two seconds at scale 1.
const SHORT_LIVED_OBJECTS: f64 = 10.0;
const MAX_PROBED_OBJECTS: usize = 4;

pub(super) struct Permissions {
    /// `None` if the run creates its namespace.
    pub(super) namespace: Option<String>,
    /// Why the check cannot create ConfigMaps.
    pub(super) write_denial: Option<String>,
}

impl Permissions {
    pub(super) fn query(
        target: &TargetChoice,
        namespace: Option<&str>,
        scale: f64,
        invocation: &Invocation,
    ) -> Result<Self, ExitError> {
        // The run's user administers a local control plane, which does not exist yet.
        if target.control_plane().is_some() {
            return Ok(Self {
                namespace: namespace.map(str::to_owned),
                write_denial: None,
            });
        }
        let runtime = BlockingRuntime::new().or_exit(Exit::Failure)?;
        let ClusterConnection {
            cluster,
            runtime,
            resolved,
        } = &ClusterConnection::open(target, runtime, invocation)?;
        let query = async {
            let required = [NAMESPACES, CONFIG_MAPS];
            let is_selected = namespace.is_some();
            let namespace = namespace.unwrap_or(&resolved.config.default_namespace);
            // Without `--namespace`, the check creates a namespace if it may. Deleting that namespace also deletes the
            // ConfigMap with its CA certificate, which a policy may deny. The namespace does not exist yet, so this deletion
            // is tested in the context's namespace instead.
            if !is_selected
                && creation_denial(cluster, "Namespace", "", &required)
                    .await?
                    .is_none()
            {
                let write_denial = ca_denial(cluster, namespace).await.map(|failure| {
                    format!("a dry run of a deletion was denied, so the check could not delete a new namespace: {failure}; select an existing one with --namespace")
                });
                return Ok::<_, ApiFailure>(Self {
                    namespace: write_denial.is_some().then(|| namespace.to_owned()),
                    write_denial,
                });
            }
            let mut write_denial =
                creation_denial(cluster, "ConfigMap", namespace, &[CONFIG_MAPS]).await?;
            if write_denial.is_none() {
                let (deletion, quota) = tokio::join!(
                    deletion_denial(cluster, namespace),
                    quota_shortage(cluster, namespace, scale)
                );
                write_denial = deletion.or(quota);
            }
            Ok(Self {
                namespace: Some(namespace.to_owned()),
                write_denial,
            })
        };
        runtime.block_on(async {
            tokio::select! {
                result = query => match (result, namespace) {
                    (Err(failure), Some(name)) if failure.code == Code::NotFound => bail_usage!("--namespace {name}: {failure}"),
                    (result, _) => result.or_exit(Exit::Target),
                },
                () = invocation.shutdown.signal().stopped() => Err(Exit::Interrupted.with_error(anyhow::anyhow!("interrupted; nothing was created"))),
            }
        })
    }
}

/// Returns why RBAC or admission denies the creation of an object.
async fn creation_denial(
    cluster: &Cluster,
    kind: &str,
    namespace: &str,
    required: &[Permission],
) -> Result<Option<String>, ApiFailure> {
    let resource = cluster.resolve_kind("v1", kind).await?;
    let missing = match find_missing(cluster, required, namespace).await {
        Err(failure) if failure.code == Code::Forbidden => Vec::new(),
        result => result?,
    };
    if !missing.is_empty() {
        return Ok(Some(format!(
            "you lack the permission to {}",
            missing.join(", ")
        )));
    }
    let object = json!({"apiVersion": "v1", "kind": kind, "metadata": {"generateName": "kperf-"}});
    let request = PreparedRequest::create(&resource, namespace, object.to_string())?.dry_run();
    match cluster.send(&request).await {
        Err(failure) if failure.is_denial() => Ok(Some(failure.message)),
        Err(failure) if failure.code == Code::NotFound => Err(failure),
        // The set-up meets any other failure again, and reports it.
        _ => Ok(None),
    }
}

/// Only the deletion of an existing object reaches admission, even in a dry run.
async fn dry_run_deletion(cluster: &Cluster, namespace: &str, name: &str) -> Option<ApiFailure> {
    let path = format!("/api/v1/namespaces/{namespace}/configmaps/{name}");
    let dry_run = PreparedRequest::probe(Method::DELETE, &path, Vec::new());
    cluster.send(&dry_run).await.err()
}

/// Returns the denial of a dry run that deletes the ConfigMap with the cluster's CA, which every namespace has.
async fn ca_denial(cluster: &Cluster, namespace: &str) -> Option<ApiFailure> {
    let failure = dry_run_deletion(cluster, namespace, ROOT_CA_CONFIG_MAP).await;
    failure.filter(ApiFailure::is_denial)
}

/// Returns why admission would deny the cleanup in an existing namespace.
async fn deletion_denial(cluster: &Cluster, namespace: &str) -> Option<String> {
    let failure = ca_denial(cluster, namespace).await?;
    let collection = format!("/api/v1/namespaces/{namespace}/configmaps");
    let reason =
        format!("a dry run of a deletion was denied, so the check could not clean up: {failure}");
    // A policy may protect only the CA certificate, so test a few other ConfigMaps too.
    let list = cluster
        .get_json(&format!("{collection}?limit={MAX_PROBED_OBJECTS}"))
        .await
        .unwrap_or_default();
    let others: Vec<&str> = array_items(&list["items"])
        .take(MAX_PROBED_OBJECTS)
        .filter_map(|item| item["metadata"]["name"].as_str())
        .filter(|name| *name != ROOT_CA_CONFIG_MAP)
        .collect();
    for name in &others {
        if dry_run_deletion(cluster, namespace, name).await.is_some() {
            return Some(reason);
        }
    }
    others.is_empty().then(|| {
        format!(
            "{reason}; if only that object is protected, create any other ConfigMap in {namespace}"
        )
    })
}

async fn quota_shortage(cluster: &Cluster, namespace: &str, scale: f64) -> Option<String> {
    let required = RESIDENT_OBJECTS + (SHORT_LIVED_OBJECTS * scale.max(1.0)) as u32;
    let path = format!("/api/v1/namespaces/{namespace}/resourcequotas");
    let quotas = cluster.get_json(&path).await.ok()?;
    let available = |quota: &Value, key: &str| {
        let number =
            |field: &str| kperf_formats::quantity::parse_units(&quota["status"][field][key]);
        Some((number("hard")? - number("used")?).max(0))
    };
    let available = array_items(&quotas["items"])
        .flat_map(|quota| ["configmaps", "count/configmaps"].map(|key| available(quota, key)))
        .flatten()
        .min()?;
    (available < required.into()).then(|| format!("the quota of {namespace} allows {available} more ConfigMaps, and the check needs {required} at this --scale"))
}
