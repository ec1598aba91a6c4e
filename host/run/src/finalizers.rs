//! Lets started programs finalize the run's objects before a local control plane is discarded. A finalizer may release
//! a resource outside the cluster.

use std::time::Duration;

use kperf_cluster::{
    RUN_LABEL,
    api::{
        ApiFailure, Cluster, Code, DeleteOptions, Resource, Scope,
        json_accessors::{array_items, full_name, string_or_empty},
    },
};
use kperf_process::exit_code::ExitError;
use kperf_report::Finding;
use kperf_results::names::code;
use serde_json::Value;
use tokio::{task::JoinSet, time::timeout};

use super::Run;
use crate::output::live_progress::{LiveView, StepProgress};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const MAX_IN_FLIGHT: usize = 32;

impl Run {
    /// Deletes the run's objects that have a controller's finalizer, and waits for the finalizers. Returns a finding if some remain.
    pub(super) fn complete_finalizers(
        &self,
        live: &LiveView,
    ) -> Result<Option<Finding>, ExitError> {
        let (cluster, limit) = (self.session()?.cluster(), self.job.cleanup.timeout);
        let (progress, mut pending) = (live.step_progress(), String::new());
        let result = self.runtime()?.block_on(async {
            tokio::select! {
                result = timeout(limit, finalize(cluster, &progress, &mut pending)) => Some(result),
                () = self.job.invocation.shutdown.signal().aborted() => None,
            }
        });
        let reason = match result {
            Some(Ok(Ok(()))) => return Ok(None),
            Some(Ok(Err(failure))) => failure.to_string(),
            None => "a second interrupt ended the wait".to_owned(),
            Some(Err(_)) => {
                format!("still {pending}; see the log of the program, or raise --cleanup-timeout")
            }
        };
        let message = format!("the finalizers of the run's objects have not completed: {reason}");
        Ok(Some(Finding::error(code::CLEANUP_ERROR, message)))
    }
}

/// Keeps a description of the remaining objects in `pending`.
async fn finalize(
    cluster: &Cluster,
    progress: &StepProgress,
    pending: &mut String,
) -> Result<(), ApiFailure> {
    "listing the objects".clone_into(pending);
    let mut resources = cluster.resources().await?;
    resources.retain(|resource| {
        ["list", "delete"]
            .iter()
            .all(|verb| resource.verbs.iter().any(|served| served == verb))
    });
    // Every object of this control plane with the label belongs to the run.
    let scope = Scope::default().labels(RUN_LABEL);
    while !resources.is_empty() {
        let mut remaining = Vec::new();
        for resource in resources {
            let mut objects = cluster.list_metadata(&resource, &scope).await?;
            objects.retain(|metadata| controller_finalizer(metadata).is_some());
            let Some(example) = objects.first() else {
                continue;
            };
            if remaining.is_empty() {
                *pending = describe(&resource, example);
                progress.set_status(format!("cleanup: {pending}"));
            }
            objects.retain(|metadata| metadata["deletionTimestamp"].is_null());
            delete(cluster, &resource, &objects).await?;
            remaining.push(resource);
        }
        resources = remaining;
        if !resources.is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

async fn delete(
    cluster: &Cluster,
    resource: &Resource,
    objects: &[Value],
) -> Result<(), ApiFailure> {
    for batch in objects.chunks(MAX_IN_FLIGHT) {
        let deletions = batch.iter().map(|metadata| {
            let (cluster, resource) = (cluster.clone(), resource.clone());
            let [namespace, name] =
                ["namespace", "name"].map(|key| string_or_empty(&metadata[key]));
            async move {
                match cluster
                    .delete(&resource, &namespace, &name, &DeleteOptions::default())
                    .await
                {
                    Err(failure) if failure.code == Code::NotFound => Ok(()),
                    result => result,
                }
            }
        });
        let results = JoinSet::from_iter(deletions).join_all().await;
        results.into_iter().collect::<Result<(), _>>()?;
    }
    Ok(())
}

/// The finalizers of Kubernetes itself protect only objects that are discarded anyway.
fn controller_finalizer(metadata: &Value) -> Option<&str> {
    let mut finalizers = array_items(&metadata["finalizers"]).filter_map(Value::as_str);
    finalizers.find(|name| {
        let domain = name.split('/').next().unwrap_or_default();
        !matches!(*name, "orphan" | "foregroundDeletion") && !domain.ends_with("kubernetes.io")
    })
}

fn describe(resource: &Resource, metadata: &Value) -> String {
    let [namespace, name] = ["namespace", "name"].map(|key| string_or_empty(&metadata[key]));
    let finalizer = controller_finalizer(metadata).unwrap_or_default();
    let object = full_name(&namespace, &name);
    kperf_text::line(&format!(
        "waiting for the finalizer {finalizer} of {} {object}",
        resource.kind
    ))
}
