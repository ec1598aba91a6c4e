//! `cleanup --list`: lists the runs that have leftover objects.

use std::{collections::BTreeMap, time::Duration};

use anyhow::anyhow;
use kperf_cluster::{
    RunId,
    api::{ApiFailure, Cluster, Code},
    provisioning::nodepool::{self, ClaimedPool},
    session::cleanup::{self, FoundRun, FoundRuns},
};
use kperf_engine::StopSignal;
use kperf_text as text;

use crate::{
    output::live_progress::LiveView,
    process::exit_code::{Exit, ExitError, OrExit as _},
    terminal,
};

/// The leftovers of one run.
#[derive(Default)]
struct RunLeftovers {
    age: Option<Duration>,
    /// Scripts recognise namespaces by the absence of a slash, so every other entry has one.
    entries: Vec<String>,
}

impl From<FoundRun> for RunLeftovers {
    fn from(run: FoundRun) -> Self {
        let objects = run
            .objects
            .iter()
            .map(|(resource, count)| format!("objects/{resource}={count}"));
        Self {
            age: run.age,
            entries: run.namespaces.into_iter().chain(objects).collect(),
        }
    }
}

impl RunLeftovers {
    fn add(&mut self, entry: String, age: Option<Duration>) {
        self.age = self.age.max(age);
        self.entries.push(entry);
    }
}

pub(super) async fn run(
    cluster: &Cluster,
    timeout: Duration,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let FoundRuns { runs, mut failures } = cleanup::find_runs(cluster, timeout)
        .await
        .map_err(|error| anyhow!("cannot discover the server's API resources: {error}"))
        .or_exit(Exit::Target)?;
    let mut leftovers: BTreeMap<RunId, RunLeftovers> =
        runs.into_iter().map(|(id, run)| (id, run.into())).collect();
    match cleanup::started_groups(cluster, None).await {
        Ok(groups) => {
            for group in groups {
                // The group's objects have its own ID, and are deleted with the run that started it.
                leftovers.remove(&group.run);
                let run_leftovers = leftovers.entry(group.outer).or_default();
                run_leftovers.add(format!("runnergroup/{}", group.name), group.age);
            }
        }
        Err(failure) => {
            failures.insert("runner groups".to_owned(), failure);
        }
    }
    match nodepool::list_claimed(cluster, None, &StopSignal::new()).await {
        Ok(claimed) => {
            for ClaimedPool { run, pool, age } in claimed {
                let run_leftovers = leftovers.entry(run).or_default();
                run_leftovers.add(format!("nodepool/{pool}"), age);
            }
        }
        Err(failure) => {
            failures.insert("node pools".to_owned(), failure);
        }
    }
    terminal::print(&render(leftovers), false)?;
    warn_about_failures(&failures, live);
    match failures.get("namespaces") {
        Some(error) => Err(Exit::Target.with_error(anyhow!("cannot list namespaces: {error}"))),
        None => Ok(Exit::Success),
    }
}

/// One line per run, oldest first.
fn render(leftovers: BTreeMap<RunId, RunLeftovers>) -> String {
    let mut leftovers: Vec<(RunId, RunLeftovers)> = leftovers.into_iter().collect();
    leftovers.sort_by_key(|(_, run_leftovers)| std::cmp::Reverse(run_leftovers.age));
    let mut out = String::new();
    for (run, run_leftovers) in leftovers {
        let age = run_leftovers.age.map_or_else(
            || "?".to_owned(),
            |age| format!("{} min", age.as_secs() / 60),
        );
        // Sanitise the names, so that the server cannot inject columns or lines.
        let entries = text::line(&run_leftovers.entries.join(","));
        out.push_str(&format!("{run}\t{age}\t{entries}\n"));
    }
    out
}

fn warn_about_failures(failures: &BTreeMap<String, ApiFailure>, live: &LiveView) {
    let mut forbidden = Vec::new();
    for (resource, failure) in failures {
        if failure.code == Code::Forbidden {
            forbidden.push(resource.as_str());
        } else {
            live.warn(format_args!(
                "the list of runs may be incomplete: cannot list {resource}: {failure}"
            ));
        }
    }
    if !forbidden.is_empty() {
        live.warn(format_args!(
            "the list of runs may be incomplete: not permitted (403 Forbidden) to list {}; use credentials with the `list` \
             permission in all namespaces",
            forbidden.join(", ")
        ));
    }
}
