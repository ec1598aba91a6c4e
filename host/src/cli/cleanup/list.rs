//! `cleanup --list`: lists the runs that have leftover objects.
//!
//! The exit code is 4 if nothing can be listed in the selected namespace, or if the list of namespaces fails. A user
//! without the permission to list namespaces gets the runs of one namespace instead. Other failed lists cause only a
//! warning.

use std::collections::BTreeMap;

use anyhow::anyhow;
use kperf_cluster::{
    RunId,
    api::{ApiFailure, Cluster, Code},
    provisioning::nodepool::{self, ClaimedPool},
    session::cleanup::{self, FoundRun, FoundRuns},
};
use kperf_engine::StopSignal;
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal,
};
use kperf_run::output::live_progress::LiveView;
use kperf_text as text;
use serde_json::{Value, json};

use super::CleanupArgs;
use crate::cli::plugin::{Format, print_json};

/// The leftovers of one run.
#[derive(Default)]
struct RunLeftovers {
    found: FoundRun,
    runner_groups: Vec<String>,
    node_pools: Vec<String>,
}

impl From<FoundRun> for RunLeftovers {
    fn from(found: FoundRun) -> Self {
        Self {
            found,
            ..Self::default()
        }
    }
}

impl RunLeftovers {
    /// Scripts recognise namespaces by the absence of a slash, so every other entry has one.
    fn entries(&self) -> Vec<String> {
        let objects = self.found.objects.iter();
        let (groups, pools) = (self.runner_groups.iter(), self.node_pools.iter());
        let namespaces = self.found.namespaces.iter().cloned();
        namespaces
            .chain(objects.map(|(resource, count)| format!("objects/{resource}={count}")))
            .chain(groups.map(|group| format!("runnergroup/{group}")))
            .chain(pools.map(|pool| format!("nodepool/{pool}")))
            .collect()
    }

    fn to_json(&self, run: &RunId) -> Value {
        json!({
            "run": run.as_str(),
            "ageSeconds": self.found.age.map(|age| age.as_secs()),
            "namespaces": self.found.namespaces,
            "objects": self.found.objects,
            "runnerGroups": self.runner_groups,
            "nodePools": self.node_pools,
        })
    }
}

pub(super) async fn run(
    cluster: &Cluster,
    args: &CleanupArgs,
    context_namespace: &str,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let find = async |namespace: &str| {
        cleanup::find_runs_in(cluster, namespace, args.timeout)
            .await
            .map_err(|error| anyhow!("cannot discover the server's API resources: {error}"))
            .or_exit(Exit::Target)
    };
    // An empty name stands for the whole cluster.
    let mut namespace = args.namespace.first().map_or("", String::as_str);
    let mut found = find(namespace).await?;
    let namespaces_failure = found.failures.get("namespaces");
    if found.runs.is_empty()
        && namespaces_failure.is_some_and(|failure| failure.code == Code::Forbidden)
    {
        namespace = context_namespace;
        live.print_message(&format!(
            "not permitted to list namespaces, so only namespace {namespace} is searched; delete a run's objects there \
             with `cleanup --run ID --namespace {namespace}`"
        ));
        found = find(namespace).await?;
    }
    let FoundRuns {
        runs,
        mut failures,
        listed,
    } = found;
    if let Some(failure) = failures
        .values()
        .next()
        .filter(|_| listed == 0 && !namespace.is_empty())
    {
        return Err(Exit::Target.with_error(anyhow!(
            "cannot list any objects in namespace {namespace}: {failure}; name your namespace with --namespace"
        )));
    }
    let mut leftovers: BTreeMap<RunId, RunLeftovers> =
        runs.into_iter().map(|(id, run)| (id, run.into())).collect();
    if namespace.is_empty() {
        add_groups_and_pools(cluster, &mut leftovers, &mut failures).await;
    }
    let mut leftovers: Vec<(RunId, RunLeftovers)> = leftovers.into_iter().collect();
    leftovers.sort_by_key(|(_, run_leftovers)| std::cmp::Reverse(run_leftovers.found.age));
    match args.output {
        Format::Text => terminal::print(&render(&leftovers), false)?,
        Format::Json => {
            let runs = leftovers.iter();
            print_json(
                &runs
                    .map(|(run, leftovers)| leftovers.to_json(run))
                    .collect(),
            )?;
        }
    }
    warn_about_failures(&failures, namespace, live);
    match failures.get("namespaces") {
        Some(error) => Err(Exit::Target.with_error(anyhow!("cannot list namespaces: {error}"))),
        None => Ok(Exit::Success),
    }
}

/// Adds the runner groups and the node pools of the runs.
async fn add_groups_and_pools(
    cluster: &Cluster,
    leftovers: &mut BTreeMap<RunId, RunLeftovers>,
    failures: &mut BTreeMap<String, ApiFailure>,
) {
    match cleanup::started_groups(cluster, None).await {
        Ok(groups) => {
            for group in groups {
                // The group's objects have its own ID, and are deleted with the run that started it.
                leftovers.remove(&group.run);
                let run_leftovers = leftovers.entry(group.outer).or_default();
                run_leftovers.found.age = run_leftovers.found.age.max(group.age);
                run_leftovers.runner_groups.push(group.name);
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
                run_leftovers.found.age = run_leftovers.found.age.max(age);
                run_leftovers.node_pools.push(pool.to_string());
            }
        }
        Err(failure) => {
            failures.insert("node pools".to_owned(), failure);
        }
    }
}

/// One line per run.
fn render(leftovers: &[(RunId, RunLeftovers)]) -> String {
    let mut out = String::new();
    for (run, run_leftovers) in leftovers {
        let age = run_leftovers.found.age.map_or_else(
            || "?".to_owned(),
            |age| format!("{} min", age.as_secs() / 60),
        );
        // Sanitise the names, so that the server cannot inject columns or lines.
        let entries = text::line(&run_leftovers.entries().join(","));
        out.push_str(&format!("{run}\t{age}\t{entries}\n"));
    }
    out
}

fn warn_about_failures(failures: &BTreeMap<String, ApiFailure>, namespace: &str, live: &LiveView) {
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
        let scope = if namespace.is_empty() {
            "all namespaces"
        } else {
            namespace
        };
        live.warn(format_args!(
            "the list of runs may be incomplete: not permitted (403 Forbidden) to list {}; use credentials with the `list` \
             permission in {scope}",
            forbidden.join(", ")
        ));
    }
}
