//! Starts a run: assigns its ID, and sets up its target and outputs. No request of the run is sent yet.

use std::{num::NonZero, sync::Arc, time::SystemTime};

use kperf_report as report;
use kperf_results::{
    report_builder::RunMetadata,
    terminal_summary::{EXCEPT_ENGINE, UNOPTIMISED_KEY},
};
use kperf_runtime::Plugin;

use crate::{
    input::common_keys::substitute_run_scope,
    monitoring::{observe::Observer, server_metrics::ServerMetrics},
    output::{live_progress::LiveView, run_exporters::Exporters},
    process::exit_code::{Exit, ExitError, OrExit as _},
    run::{Observation, job::Job, run_id, target::RunTarget},
    workload::load::{phases::LoadSettings, required_grants},
};

pub struct Run {
    /// The unique ID of the run.
    pub id: String,
    pub seed: u64,
    pub start: SystemTime,
    pub target: RunTarget,
    /// The settings of the run, without the outputs, which have moved to `exporters`.
    pub job: Job,
    pub exporters: Exporters,
    /// `None` if the run observes no component.
    pub observation: Option<Arc<Observation>>,
    /// The user's grants to plugins, formatted for display.
    pub granted: Option<String>,
}

impl Run {
    /// Opens the outputs. Generates a run ID if `id` is `None`.
    pub fn start(
        mut job: Job,
        target: RunTarget,
        id: Option<String>,
        live: &LiveView,
    ) -> Result<Self, ExitError> {
        let start = SystemTime::now();
        let seed = job.seed.unwrap_or_else(run_id::random_seed);
        let id = id.or_else(|| job.setup.run_id().map(str::to_owned));
        let id = id.unwrap_or_else(|| run_id::new(start, seed));
        substitute_run_scope(&mut job.observe, job.setup.namespace(), &id)?;
        job.setup.set_pod_security(&job.access.policy)?;
        let granted = required_grants::format_grants(&job.access.policy.grants);
        // Respect `disable-compression` in the kubeconfig.
        job.load.gzip &= !target.config.disable_compression;
        live.warn_all(&target.warnings);
        if let Some(source) = &job.prometheus {
            source.check()?;
        }
        let mut observation = None;
        if !job.observe.is_empty() {
            let observer = Observer::start(&target.server, &job.observe).or_exit(Exit::Failure)?;
            observation = Some(Arc::new(Observation::new(observer, &job.outputs, &id)));
            if job.server == (ServerMetrics::BeforeAndAfter { explicit: false }) {
                job.server = ServerMetrics::WithComponents;
            }
        }
        let outputs = std::mem::take(&mut job.outputs);
        job.summary_on_stderr |= outputs.iter().any(|output| output.destination.is_stdout());
        Ok(Self {
            exporters: Exporters::start_with_labels(outputs, &id, &job.labels)?,
            id,
            seed,
            start,
            target,
            job,
            observation,
            granted,
        })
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

    pub fn load_settings(&self) -> LoadSettings {
        LoadSettings {
            target: self.target.server.clone(),
            description: self.target.description.clone(),
            in_process_server: self.target.in_process_server(),
            config: self.job.load.clone(),
            run_id: self.id.clone(),
            seed: self.seed,
        }
    }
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
