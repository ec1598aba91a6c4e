//! Creates the Job of a group, without the default resource requests if its namespace rejects them.

use std::time::{Duration, Instant};

use kperf_cluster::{
    Session,
    api::{DeleteOptions, Scope},
    pod_admission::{self, Admission},
};
use serde_json::Value;

use super::{manifests::GROUP_LABEL, spec::GroupSpec};
use crate::{
    create_and_list::{create_one, list},
    error::LaunchError,
};

/// If a Job has no pod after this time, its pods count as rejected.
const FIRST_POD_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The result of a dry run of a Job's pods.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DryRun {
    Admitted,
    Rejected,
    /// The dry run is not permitted, or has failed.
    Unavailable,
}

/// Requires the group's service account. If the pods are rejected for another reason, the Job keeps the default
/// requests, and its events show the reason.
pub(super) async fn create_job(
    session: &Session,
    spec: &GroupSpec,
    job: &Value,
) -> Result<(), LaunchError> {
    let has_default_requests = spec.resources != spec.explicit_resources;
    if !has_default_requests {
        return create_one(session, job).await;
    }
    let mut fallback = job.clone();
    fallback["spec"]["template"]["spec"]["containers"][0]["resources"] =
        spec.explicit_resources.clone();
    match check_admission(session, spec, job).await {
        DryRun::Rejected if check_admission(session, spec, &fallback).await == DryRun::Admitted => {
            create_one(session, &fallback).await?
        }
        // Without a dry run, only the Job controller can show whether the pods are admitted.
        DryRun::Unavailable if try_job(session, spec, job).await? => return Ok(()),
        DryRun::Unavailable if try_job(session, spec, &fallback).await? => {}
        _ => return create_one(session, job).await,
    }
    // Only the arms that have created the fallback get here.
    tracing::warn!(
        "runner group {}: namespace {} rejects the default resource requests, so the runners omit them; set other values with --runner-requests",
        spec.name,
        spec.namespace
    );
    Ok(())
}

/// Creates a pod as a dry run, and warns if admission gives it a CPU limit.
async fn check_admission(session: &Session, spec: &GroupSpec, job: &Value) -> DryRun {
    let (template, count) = (&job["spec"]["template"], spec.bundle.plan.count);
    let prediction = pod_admission::predict(session.cluster(), &spec.namespace, template, count);
    let Ok(Some(admission)) = prediction.await else {
        return DryRun::Unavailable;
    };
    let Admission::Admitted { added_cpu_limit } = admission else {
        return DryRun::Rejected;
    };
    if let Some(limit) = added_cpu_limit {
        tracing::warn!(
            "runner group {}: admission gives each runner a CPU limit of {}, and CPU throttling distorts latencies; set other values with --runner-requests and --runner-limits",
            spec.name,
            kperf_text::line(&limit)
        );
    }
    DryRun::Admitted
}

/// Creates the Job, and returns whether it gets a pod. A Job without pods is deleted again.
async fn try_job(session: &Session, spec: &GroupSpec, job: &Value) -> Result<bool, LaunchError> {
    create_one(session, job).await?;
    let cluster = session.cluster();
    let selector = format!("{},{GROUP_LABEL}={}", spec.run.selector(), spec.name);
    let scope = Scope::namespace(&spec.namespace).labels(selector);
    let deadline = Instant::now() + FIRST_POD_TIMEOUT;
    while Instant::now() < deadline {
        let slept = session.sleep(POLL_INTERVAL).await;
        slept.map_err(|_| LaunchError::Stopped)?;
        let pods = list(cluster, ("v1", "Pod"), &scope, "cannot list runner pods").await?;
        if !pods.is_empty() {
            return Ok(true);
        }
    }
    let deletion = async {
        let jobs = cluster.resolve_kind("batch/v1", "Job").await?;
        cluster
            .delete_collection(&jobs, &scope, &DeleteOptions::default())
            .await
    };
    let api_error = LaunchError::api(format!("cannot replace Job {}", spec.name));
    deletion.await.map(|()| false).map_err(api_error)
}
