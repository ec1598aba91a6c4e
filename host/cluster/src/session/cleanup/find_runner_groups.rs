//! Finds the runner groups that runs have started.

use std::{
    collections::BTreeSet,
    time::{Duration, SystemTime},
};

use kperf_engine::StopSignal;
use serde_json::Value;

use crate::{
    access::run_id::{OUTER_RUN_LABEL, RUN_LABEL, RunId, check_not_owned_by_run},
    api::{ApiFailure, Cluster, Code, Scope},
    session::Session,
};

/// A runner group that a run has started for its load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartedGroup {
    /// The run that started the group.
    pub outer: RunId,
    /// The group's own run ID.
    pub run: RunId,
    pub namespace: String,
    /// Name of the group's Job.
    pub name: String,
    pub age: Option<Duration>,
}

/// Lists the existing runner groups that were started by the run `outer`, or by any run if it is `None`.
pub async fn started_groups(
    cluster: &Cluster,
    outer: Option<&RunId>,
) -> Result<Vec<StartedGroup>, ApiFailure> {
    let session = Session::unmanaged(cluster.clone(), StopSignal::new());
    let outer_filter = outer.map_or_else(String::new, |outer| format!("={}", outer.as_str()));
    let scope = Scope::default().labels(format!("{OUTER_RUN_LABEL}{outer_filter},{RUN_LABEL}"));
    let mut groups = Vec::new();
    let jobs = session.resource("batch/v1", "Job").await?;
    session
        .for_each_metadata(&jobs, &scope, |metadata| {
            let text = |key: &str| metadata[key].as_str().unwrap_or_default().to_owned();
            let id = |label: &str| metadata["labels"][label].as_str()?.parse().ok();
            if let (Some(outer), Some(run)) = (id(OUTER_RUN_LABEL), id(RUN_LABEL)) {
                groups.push(StartedGroup {
                    outer,
                    run,
                    namespace: text("namespace"),
                    name: text("name"),
                    age: age(&metadata["creationTimestamp"]),
                });
            }
        })
        .await?;
    // A run's plugin can set arbitrary labels in its own namespaces, so ignore groups in those namespaces.
    let namespace_names: BTreeSet<String> = groups
        .iter()
        .map(|group: &StartedGroup| group.namespace.clone())
        .collect();
    for name in namespace_names {
        let namespace = session.get_opt("v1", "Namespace", "", &name).await;
        let namespace = namespace.map_err(|failure| {
            let message = format!("cannot determine the owner of namespace {name}: {failure}");
            ApiFailure::new(Code::Failed, message)
        })?;
        // A namespace may have been deleted since the Jobs were listed, and its groups with it.
        if namespace.is_none_or(|namespace| check_not_owned_by_run(&namespace).is_err()) {
            groups.retain(|group| group.namespace != name);
        }
    }
    Ok(groups)
}

pub(crate) fn age(created: &Value) -> Option<Duration> {
    let created: jiff::Timestamp = created.as_str()?.parse().ok()?;
    // `None` if the local clock is behind the server's.
    SystemTime::now()
        .duration_since(SystemTime::from(created))
        .ok()
}
