//! One runner: the process in each pod of a group, and each process of a local group.
//!
//! Unpack (digests) → plugins and profile checked → connections opened → ready → common start → load → report. An
//! error before the report is left in the store, for the process that collects the reports.

use std::{
    path::{Path, PathBuf},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use anyhow::Context as _;
use http::HeaderValue;
use kperf_load::{Stop, plan::EngineConfig};
use kperf_pods::{
    ClusterStore, DeliverError, DirectoryStore, Mail, MailState, Place, Store,
    group::{MeetError, PROFILE_FILE, Plan, meet, unpack},
};
use kperf_report::Finding;
use serde_json::{Value, json};

use super::local::FOLDER_PREFIX;
use crate::{
    load::{
        phases::PhaseSpec,
        target::{self, TargetChoice},
    },
    output::{export::ExportTarget, live::Live, sink::Destination},
    plugins::Plugins,
    process::{
        exit::{Exit, Failed, OrExit as _, bail_usage},
        waiter::Waiter,
    },
    run::{
        self, GroupMember,
        job::{self, Job},
        signals,
    },
    terminal::say,
};

const REPORT_FILE: &str = "report.json";
/// Between two checks if the parent process is there.
const LOOK_FOR_PARENT: Duration = Duration::from_millis(250);

#[derive(Clone, Debug)]
pub struct Runner {
    /// Folder with the plan, the profile and the components of the group.
    pub from: PathBuf,
    /// The runner's own folder.
    pub work: PathBuf,
    /// Where the runner delivers its state and its report.
    pub store: Place,
    /// From 0.
    pub index: u32,
    /// Also the runner's user agent; empty = from group and number.
    pub name: String,
    pub node: String,
    /// The process that started this runner on this machine. The runner does not outlive it.
    pub parent: Option<u32>,
    /// The target of the load. In a cluster the store is there, too.
    pub target: TargetChoice,
    pub load: EngineConfig,
}

/// Runs one member of a runner group: unpacks, connects, agrees on a start, sends, delivers the report. An error is
/// also left in the store.
pub fn run(mut runner: Runner, live: Live) -> Result<Exit, Failed> {
    let stop = signals::stop();
    if let Some(parent) = runner.parent {
        end_with(parent, runner.store.clone());
    }
    // Not in the system's temporary folder: components are large, and the root file system of a pod is read-only.
    std::fs::create_dir_all(&runner.work)
        .with_context(|| format!("cannot make {}", runner.work.display()))
        .or_exit(Exit::Failure)?;
    let waiter = Waiter::new().or_exit(Exit::Failure)?;
    let store = store(&runner, &waiter)?;
    let plan = unpack(&runner.from, &runner.work).or_exit(Exit::Failure);
    if runner.name.is_empty()
        && let Ok(plan) = &plan
    {
        runner.name = format!("{}-{}", plan.name, runner.index);
    }
    let mut mail = Mail::new(MailState::Failed, &runner.name, &runner.node);
    let measured = plan.and_then(|plan| {
        let measured = measure(&runner, &plan, &store, &mut mail, &waiter, &stop, live)?;
        Ok((plan, measured))
    });
    match measured {
        Ok((plan, exit)) => {
            let delivered = waiter.wait(deliver(&runner, &plan, &store, mail.clone(), &stop));
            if let Err(error) = &delivered {
                mail.message = format!("{error:#}");
                waiter.wait(store.post(runner.index, &mail)).ok();
            }
            delivered.or_exit(Exit::Output)?;
            Ok(exit)
        }
        Err(failed) => {
            mail.message = failed.to_string();
            if let Err(error) = waiter.wait(store.post(runner.index, &mail)) {
                say(format_args!("nobody could be told of the failure: {error}"));
            }
            Err(failed)
        }
    }
}

/// Ends this process when its parent is gone: no process is left that collects the report. A parent-death signal
/// would already come at the end of the parent's thread that started this process.
fn end_with(parent: u32, store: Place) {
    let watch = move || {
        while std::os::unix::process::parent_id() == parent {
            std::thread::sleep(LOOK_FOR_PARENT);
        }
        // The parent can no longer delete the group's folder, in which the store is.
        if let Place::Directory(store) = &store
            && let Some(folder) = store.parent()
            && let Some(name) = folder.file_name().and_then(|name| name.to_str())
            && name.starts_with(FOLDER_PREFIX)
        {
            std::fs::remove_dir_all(folder).ok();
        }
        say(format_args!(
            "process {parent} is gone, and with it this runner's group"
        ));
        std::process::exit(i32::from(Exit::Interrupted as u8));
    };
    let watched = std::thread::Builder::new()
        .name("parent".to_owned())
        .spawn(watch);
    if let Err(error) = watched {
        tracing::warn!("cannot look after process {parent}: {error}");
    }
}

fn store(runner: &Runner, waiter: &Waiter) -> Result<Store, Failed> {
    match &runner.store {
        Place::Directory(folder) => Ok(Store::Directory(DirectoryStore::new(folder))),
        Place::Cluster { namespace, group } => {
            let resolved = target::resolve(&runner.target)?;
            let cluster = resolved.cluster(waiter).or_exit(Exit::Target)?;
            // The report must also be delivered after the run was stopped.
            let store = ClusterStore::new(cluster, namespace, group, Stop::new());
            Ok(Store::Cluster(store))
        }
    }
}

fn measure(
    runner: &Runner,
    plan: &Plan,
    store: &Store,
    mail: &mut Mail,
    waiter: &Waiter,
    stop: &Stop,
    live: Live,
) -> Result<Exit, Failed> {
    if runner.index >= plan.count {
        let (index, count) = (runner.index, plan.count);
        bail_usage!("there is no runner {index} in a group of {count}");
    }
    let (job, specs) = own_job(runner, plan, &live)?;
    mail.clock_ahead_ms = waiter.wait(store.clock_ahead_ms());
    let mut ready = || {
        say(format_args!("{} is ready", runner.name));
        let start = waiter
            .wait(meet(store, plan, runner.index, mail, stop))
            .map_err(|error| match error {
                MeetError::Stopped => Exit::Interrupted.because(error),
                _ => Exit::Failure.because(error),
            })?;
        mail.ready_unix_us = unix_us();
        let ahead = start.start_unix_us.saturating_sub(unix_us());
        say(format_args!(
            "{} of {} runners start in {} ms",
            start.ready,
            plan.count,
            ahead / 1000
        ));
        Ok(UNIX_EPOCH + Duration::from_micros(start.start_unix_us))
    };
    let one = GroupMember {
        // Runs of a group begin in the same second, so a number tells them apart.
        run_id: format!("{}-{}", plan.run, runner.index),
        environment: vec![
            ("runner-group".to_owned(), plan.name.clone()),
            ("node".to_owned(), runner.node.clone()),
        ],
        ready: &mut ready,
    };
    run::run_load_with(job, &specs, live, stop, Some(one))
}

/// The runner's part of the group's load, with its report as the only output.
fn own_job(runner: &Runner, plan: &Plan, live: &Live) -> Result<(Job, Vec<PhaseSpec>), Failed> {
    let mut plugins = Plugins::with_memory(256).or_exit(Exit::Failure)?;
    let profile = job::read_profile(&runner.work.join(PROFILE_FILE), false, live)?;
    let mut load = runner.load.clone();
    load.user_agent = HeaderValue::from_str(&runner.name)
        .with_context(|| format!("the runner's name {:?}", runner.name))
        .or_exit(Exit::Usage)?;
    let seed = Some(plan.seed_of(runner.index));
    let target = runner.target.clone();
    let (mut job, specs) = job::of_profile(&profile, load, seed, target, &mut plugins, live)?;
    let exporter = plugins.load("json").or_exit(Exit::Plugin)?;
    job.outputs = vec![ExportTarget {
        name: "json".to_owned(),
        config: exporter
            .resolve_config(Some(smallest(plan.count)))
            .or_exit(Exit::Failure)?,
        plugin: exporter,
        destination: Destination::File(report_file(&runner.work)),
        is_bundled: true,
    }];
    job.access = plan.access.clone();
    if let Place::Cluster { namespace, .. } = &runner.store {
        // The runners' account may write the reports of all runners, and the signal to start. Plugins must not.
        job.access.policy.closed_namespace = Some(namespace.clone());
    }
    job.load.raw = plan.raw_data;
    Ok((job, specs))
}

/// Larger groups report no intervals, which would take too much room in ConfigMaps.
const MOST_WITH_INTERVALS: u32 = 20;

/// Options of the exporter `json`, with no more than merging needs.
fn smallest(runners: u32) -> Value {
    let with_intervals = runners <= MOST_WITH_INTERVALS;
    json!({
        "compact": true, "derivedHistograms": false,
        "intervals": with_intervals, "intervalHistograms": with_intervals,
    })
}

fn report_file(work: &Path) -> PathBuf {
    work.join(REPORT_FILE)
}

/// Delivers the report. Runners spread their deliveries over time.
async fn deliver(
    runner: &Runner,
    plan: &Plan,
    store: &Store,
    mail: Mail,
    stop: &Stop,
) -> anyhow::Result<()> {
    let path = report_file(&runner.work);
    let report = std::fs::read(&path)
        .with_context(|| format!("the report was not written: {}", path.display()))?;
    own_moment(store.turn(runner.index), stop).await;
    let mail = Mail {
        state: MailState::Done,
        ..mail
    };
    let (runner, room) = (runner.index, plan.report_parts);
    match store
        .deliver(runner, room, mail.clone(), Some(&report))
        .await
    {
        Err(error @ DeliverError::TooLarge { .. }) => {
            let Some(smaller) = without_raw_data(&report, &error) else {
                return Err(error).context("give the group more room (reportParts)");
            };
            say(format_args!("the report is left without raw data: {error}"));
            let delivered = store.deliver(runner, room, mail, Some(&smaller)).await;
            delivered.context("give the group more room (reportParts)")
        }
        delivered => Ok(delivered?),
    }
}

/// A stopped runner does not wait, since its grace period is short.
async fn own_moment(pause: Duration, stop: &Stop) {
    tokio::select! {
        biased;
        () = stop.stopped() => {}
        () = tokio::time::sleep(pause) => {}
    }
}

/// The report without single exchanges, and with a finding about that. None if the report has no single exchanges.
fn without_raw_data(report: &[u8], why: &DeliverError) -> Option<Vec<u8>> {
    let mut report: Value = serde_json::from_slice(report).ok()?;
    let mut is_smaller = false;
    for phase in report["phases"].as_array_mut().into_iter().flatten() {
        is_smaller |= phase.as_object_mut()?.remove("raw").is_some();
    }
    if !is_smaller {
        return None;
    }
    let finding = Finding::warning(
        "runner-group/raw-data",
        format!(
            "the single exchanges are left out of the report: {why}; give the group more (reportParts)"
        ),
    );
    report["findings"].as_array_mut()?.push(json!(finding));
    serde_json::to_vec(&report).ok()
}

fn unix_us() -> u64 {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
