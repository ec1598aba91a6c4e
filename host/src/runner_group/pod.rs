//! One runner: the process in each pod of a group, or one process of a local group.
//!
//! A runner unpacks and verifies the bundle, validates the profile and plugins, opens its connections, and signals that
//! it is ready. It then waits for the common start, sends the load and delivers its report. An earlier error is written
//! to the store, for the process that collects the reports.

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
/// Interval for checking that the parent process still exists.
const LOOK_FOR_PARENT: Duration = Duration::from_millis(250);

#[derive(Clone, Debug)]
pub struct Runner {
    /// The directory with the plan, the profile and the components of the group.
    pub from: PathBuf,
    /// The runner's working directory.
    pub work: PathBuf,
    /// Where the runner delivers its state and its report.
    pub store: Place,
    /// 0-based index within the group.
    pub index: u32,
    /// Also used as the user agent. If empty, it is derived from the group name and the index.
    pub name: String,
    pub node: String,
    /// The PID of the local process that started this runner. The runner exits when that process does.
    pub parent: Option<u32>,
    /// The target of the load. For a group in a cluster, it also hosts the store.
    pub target: TargetChoice,
    pub load: EngineConfig,
}

/// Runs one member of a runner group: unpacks the bundle, connects, agrees on a start time, sends the load and delivers
/// the report. Errors are also written to the store.
pub fn run(mut runner: Runner, live: Live) -> Result<Exit, Failed> {
    let stop = signals::stop();
    if let Some(parent) = runner.parent {
        end_with(parent, runner.store.clone());
    }
    // Not in the system's temporary directory: components are large, and the root file system of a pod is read-only.
    std::fs::create_dir_all(&runner.work)
        .with_context(|| format!("cannot create {}", runner.work.display()))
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
                say(format_args!(
                    "cannot report the failure to the runner group: {error}"
                ));
            }
            Err(failed)
        }
    }
}

/// Exits this process when its parent is gone, because no process is left to collect the report. A parent-death signal
/// is not used, because it fires as soon as the parent's spawning thread ends.
fn end_with(parent: u32, store: Place) {
    let watch = move || {
        while std::os::unix::process::parent_id() == parent {
            std::thread::sleep(LOOK_FOR_PARENT);
        }
        // The parent can no longer delete the group's directory, which contains the store.
        if let Place::Directory(store) = &store
            && let Some(folder) = store.parent()
            && let Some(name) = folder.file_name().and_then(|name| name.to_str())
            && name.starts_with(FOLDER_PREFIX)
        {
            std::fs::remove_dir_all(folder).ok();
        }
        say(format_args!(
            "parent process {parent} has exited; stopping this runner"
        ));
        std::process::exit(i32::from(Exit::Interrupted as u8));
    };
    let watched = std::thread::Builder::new()
        .name("parent".to_owned())
        .spawn(watch);
    if let Err(error) = watched {
        tracing::warn!("cannot monitor parent process {parent}: {error}");
    }
}

fn store(runner: &Runner, waiter: &Waiter) -> Result<Store, Failed> {
    match &runner.store {
        Place::Directory(folder) => Ok(Store::Directory(DirectoryStore::new(folder))),
        Place::Cluster { namespace, group } => {
            let resolved = target::resolve(&runner.target)?;
            let cluster = resolved.cluster(waiter).or_exit(Exit::Target)?;
            // The report must be delivered even after the run was stopped.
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
        bail_usage!("runner index {index} is out of range for a group of size {count}");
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
        // The runs of a group start in the same second, so the index distinguishes them.
        run_id: format!("{}-{}", plan.run, runner.index),
        environment: vec![
            ("runner-group".to_owned(), plan.name.clone()),
            ("node".to_owned(), runner.node.clone()),
        ],
        ready: &mut ready,
    };
    run::run_load_with(job, &specs, live, stop, Some(one))
}

/// Builds the job for this runner's part of the load. The report is its only output.
fn own_job(runner: &Runner, plan: &Plan, live: &Live) -> Result<(Job, Vec<PhaseSpec>), Failed> {
    let mut plugins = Plugins::with_memory(256).or_exit(Exit::Failure)?;
    let profile = job::read_profile(&runner.work.join(PROFILE_FILE), false, live)?;
    let mut load = runner.load.clone();
    load.user_agent = HeaderValue::from_str(&runner.name)
        .with_context(|| format!("invalid runner name {:?}", runner.name))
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
        // The runners' service account can write every runner's report and the start signal. Plugins must not be able
        // to.
        job.access.policy.closed_namespace = Some(namespace.clone());
    }
    job.load.raw = plan.raw_data;
    Ok((job, specs))
}

/// Larger groups omit intervals, which would take too much space in ConfigMaps.
const MOST_WITH_INTERVALS: u32 = 20;

/// Options for the `json` exporter that include only the data needed for merging.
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

/// Delivers the report. Runners stagger their deliveries.
async fn deliver(
    runner: &Runner,
    plan: &Plan,
    store: &Store,
    mail: Mail,
    stop: &Stop,
) -> anyhow::Result<()> {
    let path = report_file(&runner.work);
    let report = std::fs::read(&path)
        .with_context(|| format!("cannot read the report {}", path.display()))?;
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
                return Err(error).context("increase `reportParts` in the runner group file");
            };
            say(format_args!("omitting raw data from the report: {error}"));
            let delivered = store.deliver(runner, room, mail, Some(&smaller)).await;
            delivered.context("increase `reportParts` in the runner group file")
        }
        delivered => Ok(delivered?),
    }
}

/// Waits for `delay`. A stopped runner does not wait, because its grace period is short.
async fn own_moment(pause: Duration, stop: &Stop) {
    tokio::select! {
        biased;
        () = stop.stopped() => {}
        () = tokio::time::sleep(pause) => {}
    }
}

/// Removes the raw per-request data from a report, and adds a finding about that. Returns `None` if the report has no
/// raw data.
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
        format!("raw per-request data was omitted from the report: {why}; increase `reportParts`"),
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
