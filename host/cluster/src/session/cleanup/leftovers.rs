//! What runs have left in a cluster: their namespaces, and runner groups that they started.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, SystemTime},
};

use kperf_load::Stop;
use serde_json::Value;

use crate::{
    access::run::{OUTER_RUN_LABEL, RUN_LABEL, RunId, check_no_run_owns},
    api::{ApiFailure, Cluster, Code, Scope},
    session::Session,
};

/// A run that has namespaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundRun {
    /// From the label; values that are no id are left out.
    pub run: RunId,
    pub namespaces: Vec<String>,
    /// Age of the oldest namespace.
    pub age: Option<Duration>,
}

/// Oldest first.
pub async fn runs(cluster: &Cluster) -> Result<Vec<FoundRun>, ApiFailure> {
    let namespaces = cluster.kind("v1", "Namespace").await?;
    let scope = Scope::default().labels(RUN_LABEL);
    let mut by_run: BTreeMap<RunId, FoundRun> = BTreeMap::new();
    for metadata in cluster.metadata(&namespaces, &scope).await? {
        let label = metadata["labels"][RUN_LABEL].as_str();
        let Some(run) = label.and_then(|text| text.parse::<RunId>().ok()) else {
            continue;
        };
        let found = by_run.entry(run.clone()).or_insert_with(|| FoundRun {
            run,
            namespaces: Vec::new(),
            age: None,
        });
        let name = metadata["name"].as_str().unwrap_or_default();
        found.namespaces.push(name.to_owned());
        found.age = found.age.max(age(&metadata["creationTimestamp"]));
    }
    let mut runs: Vec<FoundRun> = by_run.into_values().collect();
    runs.sort_by_key(|found| std::cmp::Reverse(found.age));
    Ok(runs)
}

/// A runner group that a run has started for its load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartedGroup {
    /// The run that started the group.
    pub outer: RunId,
    /// The group's own id.
    pub run: RunId,
    pub namespace: String,
    /// Name of the group's Job.
    pub name: String,
    pub age: Option<Duration>,
}

/// Runner groups that exist and that a run has started for its load: the run `outer`, or any.
pub async fn started_groups(
    cluster: &Cluster,
    outer: Option<&RunId>,
) -> Result<Vec<StartedGroup>, ApiFailure> {
    let session = Session::upkeep(cluster.clone(), Stop::new());
    let of_outer = outer.map_or_else(String::new, |outer| format!("={}", outer.as_str()));
    let scope = Scope::default().labels(format!("{OUTER_RUN_LABEL}{of_outer},{RUN_LABEL}"));
    let mut found = Vec::new();
    let jobs = session.resource("batch/v1", "Job").await?;
    session
        .for_each_metadata(&jobs, &scope, |metadata| {
            let text = |key: &str| metadata[key].as_str().unwrap_or_default().to_owned();
            let id = |label: &str| metadata["labels"][label].as_str()?.parse().ok();
            if let (Some(outer), Some(run)) = (id(OUTER_RUN_LABEL), id(RUN_LABEL)) {
                found.push(StartedGroup {
                    outer,
                    run,
                    namespace: text("namespace"),
                    name: text("name"),
                    age: age(&metadata["creationTimestamp"]),
                });
            }
        })
        .await?;
    // In its own namespaces a run's plugin may set any labels, so groups there do not count.
    let places: BTreeSet<String> = found
        .iter()
        .map(|group: &StartedGroup| group.namespace.clone())
        .collect();
    for place in places {
        let namespace = session.find("v1", "Namespace", "", &place).await;
        let namespace = namespace.map_err(|failure| {
            let message = format!("cannot see whose namespace {place} is: {failure}");
            ApiFailure::own(Code::Failed, message)
        })?;
        // A namespace may have been deleted since the Jobs were listed, and its groups with it.
        if namespace.is_none_or(|namespace| check_no_run_owns(&namespace).is_err()) {
            found.retain(|group| group.namespace != place);
        }
    }
    Ok(found)
}

pub(crate) fn age(created: &Value) -> Option<Duration> {
    let created: jiff::Timestamp = created.as_str()?.parse().ok()?;
    // `None` if the clock of this machine is behind the server's.
    SystemTime::now()
        .duration_since(SystemTime::from(created))
        .ok()
}
