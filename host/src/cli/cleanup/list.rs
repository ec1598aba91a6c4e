//! `cleanup --list`: lists the runs that have leftover objects.

use std::{collections::BTreeMap, time::Duration};

use anyhow::anyhow;
use kperf_cluster::{
    RunId,
    api::{ApiFailure, Cluster, Code},
    session::cleanup::{self, FoundRun, FoundRuns},
    virtual_nodes::nodepool::{self, Claimed},
};
use kperf_load::Stop;
use kperf_text as text;

use crate::{
    output::live::Live,
    process::exit::{Exit, Failed, OrExit as _},
    terminal,
};

/// The leftovers of one run.
#[derive(Default)]
struct Line {
    age: Option<Duration>,
    /// Scripts recognise namespaces by the absence of a slash, so every other entry has one.
    left: Vec<String>,
}

impl From<FoundRun> for Line {
    fn from(run: FoundRun) -> Self {
        let objects = run
            .objects
            .iter()
            .map(|(resource, count)| format!("objects/{resource}={count}"));
        Self {
            age: run.age,
            left: run.namespaces.into_iter().chain(objects).collect(),
        }
    }
}

impl Line {
    fn add(&mut self, entry: String, age: Option<Duration>) {
        self.age = self.age.max(age);
        self.left.push(entry);
    }
}

pub(super) async fn run(cluster: &Cluster, timeout: Duration, live: &Live) -> Result<Exit, Failed> {
    let FoundRuns { runs, mut failures } = cleanup::runs(cluster, timeout)
        .await
        .map_err(|error| anyhow!("cannot discover the server's resources: {error}"))
        .or_exit(Exit::Target)?;
    let mut lines: BTreeMap<RunId, Line> =
        runs.into_iter().map(|(id, run)| (id, run.into())).collect();
    match cleanup::started_groups(cluster, None).await {
        Ok(groups) => {
            for group in groups {
                // The group's objects have its own ID, and are deleted with the run that started it.
                lines.remove(&group.run);
                let line = lines.entry(group.outer).or_default();
                line.add(format!("runnergroup/{}", group.name), group.age);
            }
        }
        Err(failure) => {
            failures.insert("runner groups".to_owned(), failure);
        }
    }
    match nodepool::claimed(cluster, None, &Stop::new()).await {
        Ok(claimed) => {
            for Claimed { run, pool, age } in claimed {
                let line = lines.entry(run).or_default();
                line.add(format!("nodepool/{pool}"), age);
            }
        }
        Err(failure) => {
            failures.insert("node pools".to_owned(), failure);
        }
    }
    terminal::print(&render(lines), false)?;
    warn_about_failures(&failures, live);
    match failures.get("namespaces") {
        Some(error) => Err(Exit::Target.because(anyhow!("cannot list namespaces: {error}"))),
        None => Ok(Exit::Success),
    }
}

/// One line per run, oldest first.
fn render(lines: BTreeMap<RunId, Line>) -> String {
    let mut lines: Vec<(RunId, Line)> = lines.into_iter().collect();
    lines.sort_by_key(|(_, line)| std::cmp::Reverse(line.age));
    let mut out = String::new();
    for (run, line) in lines {
        let age = line.age.map_or_else(
            || "?".to_owned(),
            |age| format!("{} min", age.as_secs() / 60),
        );
        // Sanitise the names, so that the server cannot inject columns or lines.
        let left = text::line(&line.left.join(","));
        out.push_str(&format!("{run}\t{age}\t{left}\n"));
    }
    out
}

fn warn_about_failures(failures: &BTreeMap<String, ApiFailure>, live: &Live) {
    let mut forbidden = Vec::new();
    for (resource, failure) in failures {
        if failure.code == Code::Forbidden {
            forbidden.push(resource.as_str());
        } else {
            live.warn(format_args!(
                "the list may be incomplete: cannot list {resource}: {failure}"
            ));
        }
    }
    if !forbidden.is_empty() {
        live.warn(format_args!(
            "the list may be incomplete: not permitted (403 Forbidden) to list {}; use credentials with the `list` \
             permission in all namespaces",
            forbidden.join(", ")
        ));
    }
}
