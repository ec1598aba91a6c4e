//! Merges, prints and exports the runners' reports, for `rg result`, `rg run --wait` and `rg run --local N`.

use std::time::{Duration, Instant, SystemTime};

use anyhow::anyhow;
use kperf_load::Stop;
use kperf_report as report;
use kperf_results::answer::Circumstances;
use tokio::task::JoinSet;

use super::{
    ResultArgs,
    groups::{all, connect, named},
    of_group,
};
use crate::{
    cli::output::{self, OutputArgs},
    output::{export::Exports, live::Live},
    plugins::Plugins,
    process::{
        exit::{Exit, Failed, OrExit as _, bail_usage},
        waiter::Waiter,
    },
    run::{deliver, signals},
    runner_group::{Outcome, Running},
    servers::{self, Observed, Observer, Sent, ServerResults},
    terminal,
};

/// Interval between polls of the observer for new server metrics.
const NEWS: Duration = Duration::from_millis(200);

pub(super) fn run(args: &ResultArgs, live: &Live) -> Result<Exit, Failed> {
    let mut plugins = Plugins::new().or_exit(Exit::Failure)?;
    let connected = connect(&args.place.target)?;
    let namespace = &args.place.namespace;
    let groups = named(&connected, namespace, &args.groups)?;
    if groups.is_empty() {
        bail_usage!("no runner groups found in namespace {namespace}; create one with `rg run`");
    }
    let names: Vec<&str> = groups.iter().map(|group| group.name.as_str()).collect();
    check_outputs(&args.output, &names, &mut plugins)?;
    let stop = signals::stop();
    let within = match (args.wait, args.timeout.is_zero()) {
        (false, _) => Some(Duration::ZERO),
        (true, true) => None,
        (true, false) => Some(args.timeout),
    };
    let running = groups
        .into_iter()
        .map(|group| {
            let cluster = connected.cluster.clone();
            (group.name.clone(), Running::Cluster { cluster, group })
        })
        .collect();
    let waited = Waited {
        running,
        within,
        observer: None,
    };
    let waiter = &connected.waiter;
    wait(waited, &args.output, plugins, waiter, &stop, live)
}

/// Validates the outputs, and rejects destinations that several groups would share.
pub(super) fn check_outputs(
    args: &OutputArgs,
    groups: &[&str],
    plugins: &mut Plugins,
) -> Result<(), Failed> {
    for group in groups {
        let outputs = output::prepare(&of_group(args, group), plugins)?;
        // Open the exporters briefly, so that a failing exporter is detected before the runners start.
        drop(Exports::begin(outputs, group)?);
    }
    let groups = groups.len();
    let shared = args.outputs.iter().find(|text| !text.contains("{group}"));
    match shared {
        Some(text) if groups > 1 => Err(anyhow!(
                "{}: {groups} runner groups would write to the same destination; add {{group}} to it, as in --output json=result-{{group}}.json",
                kperf_text::flag("--output", crate::cli::usage::redact_urls(text))
            )).or_exit(Exit::Usage),
        _ => Ok(()),
    }
}

/// Runner groups to wait for.
pub(super) struct Waited {
    /// The groups, with their names.
    pub(super) running: Vec<(String, Running)>,
    /// Maximum time to wait. `None` means no limit.
    pub(super) within: Option<Duration>,
    /// Scrapes the metrics of the API server under load.
    pub(super) observer: Option<Observer>,
}

/// Waits for all groups concurrently, then prints their results in order.
pub(super) fn wait(
    waited: Waited,
    outputs: &OutputArgs,
    mut plugins: Plugins,
    waiter: &Waiter,
    stop: &Stop,
    live: &Live,
) -> Result<Exit, Failed> {
    let names = waited.running.iter().map(|(name, _)| name.clone());
    let names: Vec<String> = names.collect();
    let (observer, within) = (waited.observer, waited.within);
    let until_over = until_over(waited.running, within, observer.as_ref(), stop, live);
    let ended = waiter.wait(until_over);
    // Fetch the reports after the final scrape, so that these requests are not counted as load.
    let observed = observer.map(|observer| observer.finish(stop));
    let merging = ended.into_iter().map(|(mut group, ended)| {
        let stop = stop.clone();
        async move {
            match ended {
                Ok(is_over) => group.merged(is_over, &stop).await,
                Err(failed) => Err(failed),
            }
        }
    });
    let outcomes: Vec<Result<Outcome, Failed>> = waiter.wait(all(merging));
    let server = observed.map(|observed| of_all(&observed, &outcomes));
    let mut worst = Exit::Success;
    let mut failure = None;
    for (name, outcome) in names.iter().zip(outcomes) {
        let printed = outcome.and_then(|outcome| {
            if names.len() > 1 {
                live.say(&format!("--- runner group {name}"));
            }
            print(name, outcome, server.as_ref(), outputs, &mut plugins, live)
        });
        match printed {
            Ok(exit) => worst = worse(worst, exit),
            Err(failed) => {
                if names.len() > 1 {
                    live.say(&format!("runner group {name}: {failed}"));
                }
                failure.get_or_insert(failed);
            }
        }
    }
    match failure {
        Some(failed) => Err(failed),
        None if stop.is_stopped() => Ok(Exit::Interrupted),
        None => Ok(worst),
    }
}

/// Waits for all groups. A group's result is `Ok(true)` if all its runners have finished.
async fn until_over(
    running: Vec<(String, Running)>,
    within: Option<Duration>,
    observer: Option<&Observer>,
    stop: &Stop,
    live: &Live,
) -> Vec<(Running, Result<bool, Failed>)> {
    let mut starts = JoinSet::new();
    let mut waiting = Vec::new();
    for (_, mut group) in running {
        if observer.is_some() {
            starts.spawn(group.agreed());
        }
        let stop = stop.clone();
        waiting.push(async move {
            let say = |text: &str| terminal::say(text);
            let ended = group.until_over(within, &stop, &say).await;
            (group, ended)
        });
    }
    tokio::select! {
        ended = all(waiting) => ended,
        () = look(observer, starts, live) => Vec::new(),
    }
}

/// Restarts the observer when the first group starts, and then displays server metrics. Never returns.
async fn look(observer: Option<&Observer>, mut starts: JoinSet<SystemTime>, live: &Live) {
    let Some(observer) = observer else {
        return std::future::pending().await;
    };
    if let Some(Ok(start)) = starts.join_next().await {
        let ahead = start.duration_since(SystemTime::now()).unwrap_or_default();
        observer.anew(Instant::now() + ahead);
    }
    // Only the first start counts.
    drop(starts);
    loop {
        for points in observer.news() {
            live.server(&points);
        }
        tokio::time::sleep(NEWS).await;
    }
}

/// Returns the server metrics for all groups combined, cross-checked against the requests that the groups sent.
fn of_all(observed: &Observed, outcomes: &[Result<Outcome, Failed>]) -> ServerResults {
    let reports = outcomes
        .iter()
        .filter_map(|outcome| outcome.as_ref().ok()?.report.as_ref());
    let mut sent = Sent::default();
    reports.for_each(|report| sent.add_report(&report.report));
    let mut server = servers::results(observed, &sent);
    if outcomes.len() > 1 && !server.metrics.is_empty() {
        server.findings.push(report::Finding::info(
            "server/of-all-groups",
            "server metrics cover all runner groups combined".to_owned(),
        ));
    }
    server
}

/// Returns the first exit code that is not a success.
fn worse(one: Exit, other: Exit) -> Exit {
    if one == Exit::Success { other } else { one }
}

fn print(
    name: &str,
    outcome: Outcome,
    server: Option<&ServerResults>,
    outputs: &OutputArgs,
    plugins: &mut Plugins,
    live: &Live,
) -> Result<Exit, Failed> {
    let mut missing = 0;
    for line in outcome.missing() {
        missing += 1;
        let why = line.missing.as_deref().unwrap_or_default();
        let node = if line.node.is_empty() {
            String::new()
        } else {
            format!(" on {}", line.node)
        };
        live.say(&format!("runner {}{node} is missing: {why}", line.name));
    }
    let count = outcome.plan.count;
    if outputs.raw_data && !outcome.plan.raw_data {
        live.say(&format!(
            "runner group {name} ran without --raw-data, so its reports contain no per-request data"
        ));
    }
    let mut report = outcome.into_report()?;
    match server {
        Some(server) => report.add_server(&server.metrics, &server.findings),
        None => report.without_server(),
    }
    let outputs = output::prepare(&of_group(outputs, name), plugins)?;
    let report = report.report;
    let missing = (missing > 0).then(|| {
        format!("the result of runner group {name} is missing {missing} of {count} runners")
    });
    if let Some(missing) = &missing {
        live.say(missing);
    }
    let circumstances = Circumstances {
        missing,
        ..Circumstances::default()
    };
    let exports = Exports::begin(outputs, &report.run_id)?;
    let on_stderr = exports.are_on_stdout();
    Ok(deliver(report, &circumstances, exports, on_stderr))
}
