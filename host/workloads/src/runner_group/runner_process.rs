//! One runner: the process in each pod of a group, or one process of a local group.
//!
//! A runner unpacks and verifies the bundle, validates the profile and plugins, opens its connections, and signals that
//! it is ready. It then waits for the common start, sends the load and delivers its report. An earlier error is written
//! to the store, for the process that collects the reports.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use anyhow::Context as _;
use http::HeaderValue;
use kperf_engine::{
    StopSignal,
    config::{EngineConfig, PhaseConfig},
};
use kperf_input::{
    overrides::Overrides,
    plugins::{Plugins, file_access::FileAccess, shorthands},
    profile,
};
use kperf_pods::{
    ClusterStore, DeliverError, DirectoryStore, PodState, StatusMessage, Store, StoreError,
    StoreLocation,
    runner_group::{
        BarrierError, PROFILE_FILE, Plan, agree_on_start, unpack, wait_for_other_loads,
    },
};
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    terminal::print_message,
};
use kperf_report::Finding;
use kperf_results::{merge::GROUP_KEY, names::code, threshold::ThresholdSpec};
use kperf_run::{
    Invocation,
    consent::Consent,
    driver,
    job::{Job, Mode},
    output::{live_progress::LiveView, run_exporters::ExportTarget, sink::Destination},
    setup::Setup,
    signals,
    target::{self, TargetChoice},
};
use serde_json::{Value, json};

use super::{
    coordination::LauncherLink,
    load_split::{interleave, reduce_to_share},
    local_processes::TEMP_DIR_PREFIX,
};
use crate::load::{GroupMember, Load, Role, job_from_profile, phases::PreparedPhase};

const REPORT_FILE: &str = "report.json";
const PLUGIN_MEMORY_MIB: u64 = 256;
/// Interval for checking that the parent process still exists.
const PARENT_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long an interrupted runner waits for the loads of the others. Its grace period must also cover the report.
const INTERRUPTED_WAIT: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct RunnerConfig {
    pub invocation: Invocation,
    /// The directory with the plan, the profile and the components of the group.
    pub bundle_dir: PathBuf,
    /// The runner's working directory.
    pub work_dir: PathBuf,
    /// Where the runner delivers its state and its report.
    pub store: StoreLocation,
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
pub fn run(mut runner: RunnerConfig, live: LiveView) -> Result<Exit, ExitError> {
    let stop = signals::new_stop(&runner.invocation);
    if let Some(parent) = runner.parent {
        exit_with_parent(parent, runner.store.clone());
    }
    // Not in the system's temporary directory: components are large, and the root file system of a pod is read-only.
    std::fs::create_dir_all(&runner.work_dir)
        .with_context(|| format!("cannot create {}", runner.work_dir.display()))
        .or_exit(Exit::Failure)?;
    let runtime = BlockingRuntime::new().or_exit(Exit::Failure)?;
    let store = open_store(&runner, &runtime)?;
    let plan = unpack(&runner.bundle_dir, &runner.work_dir).or_exit(Exit::Failure);
    if runner.name.is_empty()
        && let Ok(plan) = &plan
    {
        runner.name = format!("{}-{}", plan.name, runner.index);
    }
    let mut status = StatusMessage::new(PodState::Failed, &runner.name, &runner.node);
    let measured = plan.and_then(|plan| {
        let measured = measure(&runner, &plan, &store, &mut status, &runtime, &stop, live)?;
        Ok((plan, measured))
    });
    match measured {
        Ok((plan, exit)) => {
            // Only a signal shortens the delivery; an abort does not.
            let stop = signals::new_stop(&runner.invocation);
            let delivered =
                runtime.block_on(deliver(&runner, &plan, &store, status.clone(), &stop));
            if let Err(error) = &delivered {
                status.message = format!("{error:#}");
                runtime
                    .block_on(store.post_status(runner.index, &status))
                    .ok();
            }
            delivered.or_exit(Exit::Output)?;
            // A runner that its launcher or a threshold has stopped must not count as a failed pod.
            let is_stopped_by_launcher =
                exit == Exit::Interrupted && !runner.invocation.shutdown.is_requested();
            Ok(if is_stopped_by_launcher {
                Exit::Success
            } else {
                exit
            })
        }
        Err(run_error) => {
            status.message = run_error.to_string();
            if let Err(error) = runtime.block_on(store.post_status(runner.index, &status)) {
                print_message(format_args!(
                    "cannot report the failure to the runner group: {error}"
                ));
            }
            Err(run_error)
        }
    }
}

/// Exits this process when its parent is gone, because no process is left to collect the report. A parent-death signal
/// is not used, because it fires as soon as the parent's spawning thread ends.
fn exit_with_parent(parent: u32, store: StoreLocation) {
    let watch = move || {
        while std::os::unix::process::parent_id() == parent {
            std::thread::sleep(PARENT_POLL_INTERVAL);
        }
        // The parent can no longer delete the group's directory, which contains the store.
        if let StoreLocation::Directory(store) = &store
            && let Some(directory) = store.parent()
            && let Some(name) = directory.file_name().and_then(|name| name.to_str())
            && name.starts_with(TEMP_DIR_PREFIX)
        {
            std::fs::remove_dir_all(directory).ok();
        }
        print_message(format_args!(
            "parent process {parent} has exited; stopping this runner"
        ));
        std::process::exit(i32::from(Exit::Interrupted as u8));
    };
    let spawned = std::thread::Builder::new()
        .name("parent".to_owned())
        .spawn(watch);
    if let Err(error) = spawned {
        tracing::warn!("cannot monitor parent process {parent}: {error}");
    }
}

fn open_store(runner: &RunnerConfig, runtime: &BlockingRuntime) -> Result<Store, ExitError> {
    match &runner.store {
        StoreLocation::Directory(directory) => Ok(Store::Directory(DirectoryStore::new(directory))),
        StoreLocation::Cluster { namespace, group } => {
            let resolved = target::resolve(&runner.target, &runner.invocation)?;
            let cluster = resolved.cluster(runtime).or_exit(Exit::Target)?;
            // The report must be delivered even after the run was stopped.
            let store = ClusterStore::new(cluster, namespace, group, StopSignal::new());
            Ok(Store::Cluster(store))
        }
    }
}

fn measure(
    runner: &RunnerConfig,
    plan: &Plan,
    store: &Store,
    status: &mut StatusMessage,
    runtime: &BlockingRuntime,
    stop: &StopSignal,
    live: LiveView,
) -> Result<Exit, ExitError> {
    if runner.index >= plan.count {
        let (index, count) = (runner.index, plan.count);
        bail_usage!("runner index {index} is out of range for a group of size {count}");
    }
    let (mut job, phases) = build_job(runner, plan, &live)?;
    status.clock_ahead_ms = runtime.block_on(store.clock_ahead_ms());
    let durations = phases
        .iter()
        .filter_map(|phase| planned_duration(&phase.config));
    let shortest_phase = durations.min();
    let link = LauncherLink::new(store, plan, runner.index, stop);
    let ended_status = status.clone();
    let wait_for_others = |limit| {
        let ended = wait_for_other_loads(store, plan, runner.index, &ended_status);
        if let Err(error) = runtime.block_on(with_time_limit(ended, limit, stop)) {
            tracing::warn!("cannot wait for the loads of the other runners: {error}");
        }
    };
    let mut ready = || {
        print_message(format_args!("{} is ready", runner.name));
        let start = runtime
            .block_on(agree_on_start(
                store,
                plan,
                runner.index,
                status,
                shortest_phase,
                stop,
            ))
            .map_err(|error| match error {
                BarrierError::Stopped => Exit::Interrupted.with_error(error),
                _ => Exit::Failure.with_error(error),
            })?;
        status.ready_unix_us = unix_us();
        // Runners on standby ignore the agreed time, and wait for the launcher's command.
        if plan.is_on_standby {
            return runtime.block_on(async {
                tokio::select! {
                    is_started = link.wait_for_start() => is_started
                        .then(SystemTime::now)
                        .context("the launcher has stopped sending heartbeats, so this runner leaves its standby")
                        .or_exit(Exit::Failure),
                    () = stop.stopped() => Err(Exit::Interrupted.with_error(BarrierError::Stopped)),
                }
            });
        }
        let delay_us = start.start_unix_us.saturating_sub(unix_us());
        print_message(format_args!(
            "{} of {} runners start in {} ms",
            start.ready,
            plan.count,
            delay_us / 1000
        ));
        Ok(UNIX_EPOCH + Duration::from_micros(start.start_unix_us))
    };
    // The runs of a group start in the same second, so the index distinguishes them.
    job.id = Some(format!("{}-{}", plan.run, runner.index));
    job.stop = stop.clone();
    // The launcher has previewed the load of all runners.
    job.target.set_consent(Consent::Given);
    job.classes = Arc::clone(&link.classes);
    let exit = link.serve(runtime, job.load.interval, |listener| {
        let member = GroupMember {
            environment: vec![
                (GROUP_KEY.to_owned(), plan.name.clone()),
                ("node".to_owned(), runner.node.clone()),
            ],
            ready: &mut ready,
            wait_for_others: &wait_for_others,
            listener: listener.map(|listener| listener as _),
        };
        let load = Load {
            phases,
            role: Role::Runner(member),
        };
        Ok(driver::run(vec![(job, load)], Mode::Execute, live)?.exit)
    });
    let mut classes = link.classes.export();
    classes.retain(|series| !series.follows_from_name());
    classes.truncate(MAX_REPORTED_CLASSES);
    status.series_classes = json!(classes);
    exit
}

/// An interruption shortens the limit.
async fn with_time_limit(
    wait: impl Future<Output = Result<(), StoreError>>,
    limit: Duration,
    stop: &StopSignal,
) -> anyhow::Result<()> {
    let grace_period = async {
        stop.interrupted().await;
        tokio::time::sleep(INTERRUPTED_WAIT).await;
    };
    tokio::select! {
        result = tokio::time::timeout(limit, wait) => Ok(result??),
        () = grace_period => anyhow::bail!("this runner was interrupted"),
    }
}

/// Returns `None` for a closed loop that only ends after a number of requests.
fn planned_duration(phase: &PhaseConfig) -> Option<Duration> {
    let until_total = phase
        .total
        .and_then(|total| phase.pacing.time_of_ns(total as f64))
        .map(Duration::from_nanos);
    until_total.into_iter().chain(phase.duration).min()
}

/// Builds the job for this runner's part of the load. The report is its only output.
fn build_job(
    runner: &RunnerConfig,
    plan: &Plan,
    live: &LiveView,
) -> Result<(Job, Vec<PreparedPhase>), ExitError> {
    let mut plugins = Plugins::with_memory(&runner.invocation.plugins, PLUGIN_MEMORY_MIB)
        .or_exit(Exit::Failure)?;
    let path = runner.work_dir.join(PROFILE_FILE);
    let lenient = false;
    let parsed = profile::read(&path, lenient, &Overrides::default()).or_exit(Exit::Usage)?;
    live.warn_all(&parsed.warnings);
    let mut profile = parsed.profile;
    let copies = plan
        .data_files
        .iter()
        .map(|(path, file)| (path.clone(), runner.work_dir.join(file)));
    profile.files = Some(FileAccess::for_runner(copies.collect()));
    profile.scope.run.clone_from(&plan.owner_run);
    profile.scope.namespace.clone_from(&plan.namespace);
    let mut load = runner.load.clone();
    load.user_agent = HeaderValue::from_str(&runner.name)
        .with_context(|| format!("invalid runner name {:?}", runner.name))
        .or_exit(Exit::Usage)?;
    if let Some(settings) = &plan.engine {
        settings.configure(&mut load);
    }
    reduce_to_share(&mut profile, plan, runner.index);
    let seed = Some(plan.runner_seed(runner.index));
    let target = runner.target.clone();
    let (mut job, mut phases) = job_from_profile(
        &runner.invocation,
        &profile,
        load,
        seed,
        target,
        &mut plugins,
        live,
    )?;
    interleave(&mut phases, plan, runner.index);
    for entry in phases.iter_mut().flat_map(|phase| &mut phase.generators) {
        entry.runner = Some((runner.index, plan.count));
        entry.is_split = plan.total_load.is_some();
    }
    let exporter = plugins.load(shorthands::REPORT).or_exit(Exit::Plugin)?;
    job.outputs = vec![ExportTarget {
        name: shorthands::REPORT.to_owned(),
        config: exporter
            .resolve_config(Some(minimal_json_config(plan.count)))
            .or_exit(Exit::Failure)?,
        plugin: exporter,
        destination: Destination::File(report_file(&runner.work_dir)),
        facts: Vec::new(),
    }];
    // The launcher evaluates the thresholds. The runner only reports the distributions that they need.
    job.measured = std::mem::take(&mut job.thresholds);
    job.measured.extend(
        plan.thresholds
            .iter()
            .chain(&plan.measured)
            .filter_map(|text| ThresholdSpec::parse(text).ok()),
    );
    job.access = plan.access.clone();
    // The launcher applies the set-up and cleans up.
    job.setup = Setup::default();
    job.containers = plan.containers.clone();
    if let StoreLocation::Cluster { namespace, .. } = &runner.store {
        // The runners' service account can write every runner's report and the start signal. Plugins must not be able
        // to.
        job.access.policy.reserved_namespace = Some(namespace.clone());
    }
    job.load.raw = plan.raw_data;
    Ok((job, phases))
}

/// The status shares its ConfigMap with the first part of the report.
const MAX_REPORTED_CLASSES: usize = 200;

/// Larger groups omit intervals, which would take too much space in ConfigMaps.
const MAX_RUNNERS_WITH_INTERVALS: u32 = 20;

/// Options for the `json` exporter that include only the data needed for merging.
fn minimal_json_config(runners: u32) -> Value {
    let with_intervals = runners <= MAX_RUNNERS_WITH_INTERVALS;
    json!({
        "compact": true, "derivedHistograms": false,
        "intervals": with_intervals, "intervalHistograms": with_intervals,
    })
}

fn report_file(work_dir: &Path) -> PathBuf {
    work_dir.join(REPORT_FILE)
}

/// Delivers the report. Runners stagger their deliveries.
async fn deliver(
    runner: &RunnerConfig,
    plan: &Plan,
    store: &Store,
    status: StatusMessage,
    stop: &StopSignal,
) -> anyhow::Result<()> {
    let path = report_file(&runner.work_dir);
    let report = std::fs::read(&path)
        .with_context(|| format!("cannot read the report {}", path.display()))?;
    wait_for_turn(store.delivery_delay(runner.index), stop).await;
    let status = StatusMessage {
        state: PodState::Done,
        ..status
    };
    let (runner, max_parts) = (runner.index, plan.report_parts);
    match store
        .deliver(runner, max_parts, status.clone(), Some(&report))
        .await
    {
        Err(error @ DeliverError::TooLarge { .. }) => {
            let Some(smaller) = without_raw_data(&report, &error) else {
                return Err(error).context("increase `reportParts` in the runner group file");
            };
            print_message(format_args!("omitting raw data from the report: {error}"));
            let delivered = store
                .deliver(runner, max_parts, status, Some(&smaller))
                .await;
            delivered.context("increase `reportParts` in the runner group file")
        }
        delivered => Ok(delivered?),
    }
}

/// Waits for `delay`. A stopped runner does not wait, because its grace period is short.
async fn wait_for_turn(delay: Duration, stop: &StopSignal) {
    tokio::select! {
        biased;
        () = stop.stopped() => {}
        () = tokio::time::sleep(delay) => {}
    }
}

/// Removes the raw per-request data from a report, and adds a finding about that. Returns `None` if the report has no
/// raw data.
fn without_raw_data(report: &[u8], reason: &DeliverError) -> Option<Vec<u8>> {
    let mut report: Value = serde_json::from_slice(report).ok()?;
    let mut is_smaller = false;
    for phase in report["phases"].as_array_mut().into_iter().flatten() {
        is_smaller |= phase.as_object_mut()?.remove("raw").is_some();
    }
    if !is_smaller {
        return None;
    }
    let finding = Finding::warning(
        code::RUNNER_GROUP_RAW_DATA,
        format!(
            "raw per-request data was omitted from the report: {reason}; increase `reportParts` in the runner group file"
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
