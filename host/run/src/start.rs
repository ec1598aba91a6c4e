//! Starts a run: assigns its ID, and sets up its target and outputs. No request of the run is sent yet.

use std::{
    cell::OnceCell,
    num::NonZero,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use kperf_cluster::{
    RunId, Session,
    access::{
        authorization_gate::{Access, Gate},
        grant::Grant,
        shared_ledger::SharedLedger,
    },
    api::{Cluster, RetryPolicy},
    garbage_collector,
};
use kperf_input::common_keys::substitute_run_scope;
use kperf_monitoring::{
    observe::{CostSources, Observer},
    server_metrics::{ServerMetrics, request_labels::SeriesClasses},
};
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _},
};
use kperf_report as report;
use kperf_results::{
    report_builder::RunMetadata,
    terminal_summary::{EXCEPT_ENGINE, UNOPTIMISED_KEY},
};
use kperf_runtime::Plugin;

use super::{
    LiveThresholds, Observation, Period, Timeout,
    cleanup_command::{self, LatestCommand},
    consent::Consent,
    control_plane_facts::collects_garbage,
    exit_hooks::ExitHook,
    interim_summary::InterimSummary,
    job::Job,
    local_components, run_id,
    setup::Programs,
    signals,
    target::RunTarget,
};
use crate::output::{live_progress::LiveView, run_exporters::Exporters};

pub struct Run {
    /// The unique ID of the run.
    pub id: String,
    pub seed: u64,
    pub start: SystemTime,
    /// The origin of the timestamps of the run's objects.
    pub epoch: Instant,
    pub target: RunTarget,
    /// The settings of the run, without the outputs, which have moved to `exporters`.
    pub job: Job,
    pub exporters: Exporters,
    pub programs: Arc<Programs>,
    /// `None` if the run observes no component.
    pub observation: Option<Arc<Observation>>,
    /// The user's grants to plugins, formatted for display.
    pub granted: Option<String>,
    pub classes: Arc<SeriesClasses>,
    pub thresholds: LiveThresholds,
    pub period: Period,
    pub timeout: Timeout,
    pub ledger: Arc<SharedLedger>,
    pub(super) interim_summary: InterimSummary,
    /// Follows the ledger, whose lock the signal thread must not wait for.
    pub(super) latest_cleanup_command: LatestCommand,
    /// Saves and prints the last checkpoint if the third signal ends the process.
    pub(super) forced_conclusion: ExitHook,
    /// Records the objects that the run owns. Most loads need neither a session nor a runtime.
    session: OnceCell<Arc<Session>>,
    runtime: OnceCell<BlockingRuntime>,
}

impl Run {
    /// Opens the outputs.
    pub fn start(mut job: Job, target: RunTarget, live: &LiveView) -> Result<Self, ExitError> {
        signals::install(&job.stop, &job.invocation);
        if let Some(instant) = job.earliest_start {
            run_id::wait_until(instant);
        }
        let epoch = Instant::now();
        let start = SystemTime::now();
        let seed = job.seed.unwrap_or_else(run_id::random_seed);
        let id = job.id.as_deref().or(job.setup.run_id()).map(str::to_owned);
        let id = id.unwrap_or_else(|| run_id::new(start, seed));
        substitute_run_scope(&mut job.observe, job.setup.namespace(), &id)?;
        job.setup.set_pod_security(&job.access.policy)?;
        let programs = Arc::new(Programs::new(&job, &target, &id).or_exit(Exit::Failure)?);
        let granted = format_grants(&job.access.policy.all_grants());
        // Respect `disable-compression` in the kubeconfig.
        job.load.gzip &= !target.config.disable_compression;
        live.warn_all(&target.warnings);
        if let Some(source) = &job.prometheus {
            source.check()?;
        }
        for program in programs.processes() {
            local_components::bind_program(&mut job.observe, program);
        }
        let observation =
            start_observation(&mut job, &target, &programs, &id).or_exit(Exit::Failure)?;
        let outputs = std::mem::take(&mut job.outputs);
        job.summary_on_stderr |= outputs.iter().any(|output| output.destination.is_stdout());
        let exporters = Exporters::start_with_labels(outputs, &id, &job.labels, &job.invocation)?;
        job.input_warnings.extend(&exporters.config_warnings);
        let classes = Arc::clone(&job.classes);
        let thresholds = LiveThresholds::new(
            &job.thresholds,
            job.load.interval,
            Arc::clone(&classes),
            &job.stop,
        );
        let latest_cleanup_command = LatestCommand::default();
        Ok(Self {
            period: Period::new(
                thresholds.clone(),
                observation.clone(),
                programs.period.clone(),
            ),
            timeout: Timeout::new(job.timeout),
            ledger: Arc::new(cleanup_command::new_ledger(
                &id,
                &job,
                Arc::clone(&latest_cleanup_command),
            )),
            interim_summary: InterimSummary::default(),
            latest_cleanup_command,
            forced_conclusion: job.invocation.require_result_on_exit(),
            exporters,
            programs,
            id,
            seed,
            start,
            target,
            job,
            observation,
            granted,
            epoch,
            classes,
            thresholds,
            session: OnceCell::new(),
            runtime: OnceCell::new(),
        })
    }

    /// Whether the target is a simulator that was started for this run, or for its local runners.
    pub fn has_own_simulator(&self) -> bool {
        self.target.in_process_server() || self.job.access.targets_simulator
    }

    /// Returns the runtime for the requests outside the measurement. Its tasks make progress in the background.
    pub fn runtime(&self) -> Result<&BlockingRuntime, ExitError> {
        if let Some(runtime) = self.runtime.get() {
            return Ok(runtime);
        }
        let runtime = BlockingRuntime::with_threads(2).or_exit(Exit::Failure)?;
        Ok(self.runtime.get_or_init(|| runtime))
    }

    /// Returns the session whose objects the cleanup deletes.
    pub fn session(&self) -> Result<&Arc<Session>, ExitError> {
        match self.session.get() {
            Some(session) => Ok(session),
            None => self.open_session(None),
        }
    }

    /// Opens the run's session. A benchmark plugin shares it, and passes its `access`.
    pub fn open_session(&self, access: Option<Access>) -> Result<&Arc<Session>, ExitError> {
        let id: RunId = self.id.parse().or_exit(Exit::Failure)?;
        let cluster = self.target.cluster(self.runtime()?).or_exit(Exit::Target)?;
        let policy = RetryPolicy {
            max_outage: self.job.load.max_outage.unwrap_or(Duration::MAX),
            ..RetryPolicy::for_benchmarks()
        };
        let access = access.unwrap_or_else(|| Access::for_benchmark(Vec::new(), None));
        let mut session = Session::new(cluster, id, Vec::new(), self.epoch, self.job.stop.clone())
            .with_retry_policy(policy)
            .with_gate(Gate::new(access).with_ledger(&self.ledger));
        if self.job.target.consent() != Consent::Given {
            session = session.protecting_foreign_objects();
        }
        Ok(self.session.get_or_init(|| Arc::new(session)))
    }

    /// Collects the run's metadata for the report. `environment` is added to the facts about the machine and the
    /// target.
    pub fn facts<'a>(
        &self,
        plugins: impl Iterator<Item = &'a Plugin>,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> RunMetadata {
        let granted = self.granted.clone();
        let granted = granted.map(|granted| ("grants".to_owned(), granted));
        let simulator = self
            .target
            .is_simulator
            .then(|| (report::SIMULATOR_KEY.to_owned(), true.to_string()));
        // Profiles that inherit from `release` optimise the engine, whatever the level of this crate.
        let unoptimised = match (env!("OPT_LEVEL"), env!("PROFILE")) {
            ("0", "release") => Some(EXCEPT_ENGINE),
            ("0", _) => Some("true"),
            _ => None,
        }
        .map(|extent| (UNOPTIMISED_KEY.to_owned(), extent.to_owned()));
        RunMetadata {
            run_id: self.id.clone(),
            description: self.job.description.clone(),
            labels: self.job.labels.clone(),
            server: self.target.server.url(),
            environment: self::environment(&self.target.description)
                .into_iter()
                .chain(simulator)
                .chain(unoptimised)
                .chain(granted)
                .chain(self.job.variable_facts.iter().cloned())
                .chain(environment)
                .collect(),
            plugins: describe_plugins(plugins),
            start: self.start,
        }
    }
}

/// Returns `None` if the run observes no component.
fn start_observation(
    job: &mut Job,
    target: &RunTarget,
    programs: &Programs,
    id: &str,
) -> anyhow::Result<Option<Arc<Observation>>> {
    if job.observe.is_empty() {
        return Ok(None);
    }
    let costs = CostSources {
        scrapes: programs.scrapes.clone(),
        ..CostSources::default()
    };
    let shutdown = &job.invocation.shutdown;
    let observer = Observer::start_with_costs(&target.server, &job.observe, shutdown, &costs)?;
    let plane = target.control_plane();
    // The API server of a local control plane is a component itself, so its charts need no scrapes.
    if plane.is_none() && job.server == (ServerMetrics::BeforeAndAfter { explicit: false }) {
        job.server = ServerMetrics::WithComponents;
    }
    if plane.is_some_and(|plane| collects_garbage(&job.setup, plane)) {
        let _guard = observer.runtime().enter();
        tokio::spawn(garbage_collector::run(Cluster::new(&target.server)?));
    }
    Ok(Some(Arc::new(Observation::new(observer, job, id))))
}

/// Formats grants for display. Returns `None` if there are none.
#[must_use]
pub fn format_grants(grants: &[Grant]) -> Option<String> {
    let texts: Vec<String> = grants.iter().map(ToString::to_string).collect();
    (!texts.is_empty()).then(|| texts.join(", "))
}

pub fn environment(target: &str) -> Vec<(String, String)> {
    let mut facts = vec![
        ("target".to_owned(), target.to_owned()),
        ("os".to_owned(), std::env::consts::OS.to_owned()),
        ("arch".to_owned(), std::env::consts::ARCH.to_owned()),
        (
            "cores".to_owned(),
            std::thread::available_parallelism()
                .map_or(0, NonZero::get)
                .to_string(),
        ),
    ];
    if let Ok(system) = nix::sys::utsname::uname() {
        let release = system.release().to_string_lossy();
        facts.push(("kernel".to_owned(), release.into_owned()));
    }
    facts
}

/// Describes the plugins for the report, without duplicates.
pub fn describe_plugins<'a>(plugins: impl Iterator<Item = &'a Plugin>) -> Vec<report::Plugin> {
    let mut described: Vec<report::Plugin> = Vec::new();
    for plugin in plugins {
        let sha256 = plugin.sha256();
        if described.iter().all(|earlier| earlier.sha256 != sha256) {
            described.push(report::Plugin {
                name: plugin.manifest().name.clone(),
                version: plugin.manifest().version.clone(),
                sha256: sha256.to_owned(),
                world: plugin.world().to_string(),
            });
        }
    }
    described
}
