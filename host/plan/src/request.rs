//! A run as the user wrote it. No file has been read yet.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    time::Duration,
};

use kperf_cluster::access::grant::Grant;
use kperf_engine::config::EngineConfig;
use kperf_formats::status_pattern::StatusPattern;
use kperf_input::{
    overrides::{Overrides, Parameters},
    plugins::{PluginLoader, Plugins},
    profile::LoadSpec,
};
use kperf_launcher::Component;
use kperf_monitoring::server_metrics::{ServerMetrics, prometheus::ClientConfig};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_results::threshold::{FailureLimit, ThresholdSpec};
use kperf_run::{
    Invocation,
    cleanup::CleanupOptions,
    consent::Consent,
    job::Mode,
    output::{
        run_exporters::ExportTarget,
        selection::{OutputSelection, protect_inputs},
    },
    setup::Setup,
    target::{TargetChoice, kubeconfig_files},
};
use kperf_runtime::Plugin;
use kperf_workloads::{benchmark::PoolPlacement, runner_group::Placement};

use super::{CheckOptions, SearchOptions, Warning};

/// Most fields hold the flag of the same name, and end up in the [`Job`](kperf_run::job::Job).
#[derive(Clone)]
pub struct RunRequest {
    pub invocation: Invocation,
    pub input: Input,
    pub parameters: Parameters,
    pub mode: Mode,
    pub search: Option<SearchOptions>,
    pub is_in_experiment: bool,
    /// The long names of the flags on the command line, without dashes in front.
    pub given_flags: BTreeSet<String>,
    /// The command's own warnings about its flags.
    pub warnings: Vec<Warning>,
    pub target: TargetRequest,
    pub namespace: Option<String>,
    pub load: LoadOptions,
    pub engine: EngineConfig,
    pub explicit_max_outage: Option<Duration>,
    pub seed: Option<u64>,
    pub timeout: Option<Duration>,
    /// `None` means that this process sends the loads.
    pub placement: Option<Placement>,
    /// The number of runners that share each load.
    pub runners: Option<u32>,
    pub pools: PoolPlacement,
    pub thresholds: Vec<ThresholdSpec>,
    /// Off for kperf's commands.
    pub failure_limit: FailureLimit,
    /// Whether the command replaces one of kperf's, and so has kperf's defaults.
    pub is_kperf_command: bool,
    pub server: ServerMetrics,
    pub observe: Vec<String>,
    pub allowed_tokens: Vec<String>,
    pub prometheus: Option<ClientConfig>,
    pub queries_file: Option<PathBuf>,
    pub cleanup: CleanupOptions,
    /// Overrides the key `cleanup`.
    pub deletes_load_objects: bool,
    pub labels: Vec<(String, String)>,
    pub outputs: OutputSelection,
    pub log_directory: Option<PathBuf>,
    /// Whether standard output is reserved for the command's own data.
    pub summary_on_stderr: bool,
    pub grants: Vec<Grant>,
    pub enforces_baseline: bool,
    pub files: Option<PathBuf>,
    pub allowed_programs: Vec<String>,
    /// Those of `allowed_programs` that no plugin may run.
    pub withheld_programs: Vec<String>,
    pub allowed_urls: Vec<String>,
    pub plugin_memory_mib: Option<u64>,
}

#[derive(Clone, Debug)]
pub enum Input {
    /// Files whose format is detected, among the file types of `plugin` if one is named.
    Files {
        paths: Vec<PathBuf>,
        plugin: Option<String>,
    },
    Profile(PathBuf),
    /// The embedded profile.
    Check(CheckOptions),
    Plugin {
        name: String,
        config: Option<PathBuf>,
    },
}

impl Input {
    /// The first file.
    pub fn file(&self) -> Option<&Path> {
        match self {
            Self::Files { paths, .. } => paths.first().map(PathBuf::as_path),
            Self::Profile(path) => Some(path),
            Self::Check(_) => None,
            Self::Plugin { config, .. } => config.as_deref(),
        }
    }
}

#[derive(Clone, Debug)]
pub struct TargetRequest {
    /// A missing target is reported after the errors in files and plugins, and only if the run needs one.
    pub choice: Result<TargetChoice, String>,
    /// Whether a flag selects the target.
    pub is_explicit: bool,
}

/// The flags that describe a load.
#[derive(Clone, Debug, Default)]
pub struct LoadOptions {
    /// Overrides the values of the profile.
    pub spec: LoadSpec,
    /// The same values, for a benchmark that has these keys.
    pub benchmark_keys: Overrides,
    /// The name of a flag that sets `spec` or `has_dashboard`, for error messages.
    pub flag: Option<&'static str>,
    pub has_dashboard: bool,
    pub expect: Vec<StatusPattern>,
    /// Selects and scales the users of an audit log.
    pub users: Overrides,
}

impl RunRequest {
    /// Returns whether input without an effect is only a warning, as it is in kperf.
    pub fn accepts_ignored_input(&self) -> bool {
        self.parameters.is_lenient || self.is_kperf_command
    }

    /// Returns the files that the command line names as inputs of the test.
    pub fn input_files(&self) -> Vec<PathBuf> {
        let mut files = self.parameters.variable_files.clone();
        files.extend(self.input.file().map(PathBuf::from));
        files.extend(self.queries_file.clone());
        files.extend(self.observe.iter().map(PathBuf::from));
        files.extend(self.search.iter().filter_map(|search| search.grow.clone()));
        files
    }

    /// Returns the files that no output may replace: the inputs and the kubeconfigs.
    pub fn protected_files(&self) -> Vec<PathBuf> {
        let mut files = self.input_files();
        files.extend(kubeconfig_files(self.target.choice.as_ref().ok()));
        files
    }

    pub fn protect_inputs(&self, outputs: &[ExportTarget]) -> Result<(), ExitError> {
        protect_inputs(outputs, &self.protected_files())
    }

    /// Returns whether the run deletes the objects of its loads. `key` is the profile's `cleanup`.
    pub(super) fn cleans_up_loads(&self, key: Option<bool>) -> bool {
        self.deletes_load_objects || key.unwrap_or(!self.is_kperf_command)
    }

    pub fn loader(&self) -> &PluginLoader {
        &self.invocation.plugins
    }

    pub fn new_plugins(&self) -> Result<Plugins, ExitError> {
        let plugins = match self.plugin_memory_mib {
            Some(mib) => Plugins::with_memory(self.loader(), mib),
            None => Plugins::new(self.loader()),
        };
        Ok(plugins
            .or_exit(Exit::Failure)?
            .sending_load(self.mode == Mode::Execute))
    }

    pub(super) fn target(&self) -> Result<TargetChoice, ExitError> {
        let mut target = self.selected_target()?;
        target.set_consent(self.consent());
        Ok(target)
    }

    /// kperf's commands never ask.
    pub fn consent(&self) -> Consent {
        match &self.target.choice {
            _ if self.is_kperf_command => Consent::Given,
            Ok(choice) => choice.consent(),
            Err(_) => Consent::Pending,
        }
    }

    pub(super) fn selected_target(&self) -> Result<TargetChoice, ExitError> {
        // Local runners share a running simulator, whereas the flags alone would start a new one.
        if let Some(Placement::Local(local)) = &self.placement {
            return Ok(local.choice().clone());
        }
        match (&self.target.choice, self.mode) {
            (_, Mode::Validate) => Ok(TargetChoice::Sim(Box::default())),
            (Ok(choice), _) => Ok(choice.clone()),
            (Err(_), Mode::Preview) if !self.target.is_explicit => {
                Ok(TargetChoice::Sim(Box::default()))
            }
            (Err(reason), _) => bail_usage!("{reason}"),
        }
    }

    /// Returns whether `--sim` is set. A dry run that only falls back to the simulator is intended for a real cluster.
    pub fn selects_simulator(&self) -> bool {
        matches!(self.target.choice, Ok(TargetChoice::Sim(_)))
    }

    /// Returns whether `--allow` with this name permits only the flags of a component of the local control plane.
    pub fn names_component(&self, program: &str) -> bool {
        matches!(self.target.choice, Ok(TargetChoice::ControlPlane(_)))
            && Component::ALL
                .iter()
                .any(|component| component.program() == program)
    }

    /// Returns the programs that a benchmark may run: not those that the user has allowed for another purpose.
    pub(super) fn programs_for_plugin(&self, plugin: &Plugin, setup: &Setup) -> Vec<String> {
        // A third-party plugin must not get the programs of the set-up, in any variant.
        if setup.starts_programs() && !plugin.is_trusted() {
            return Vec::new();
        }
        let mut allowed = self.allowed_programs.clone();
        allowed
            .retain(|name| !self.withheld_programs.contains(name) && !self.names_component(name));
        allowed
    }

    /// Returns whether each run starts its own target.
    pub fn has_disposable_target(&self) -> bool {
        (self.target.choice.as_ref()).is_ok_and(TargetChoice::is_disposable)
    }

    /// Registers the run's credentials before the first plugin is opened. Plugins may read files immediately, and files
    /// that contain credentials must be withheld from them. Errors are reported later, when the credentials are used.
    pub(super) fn register_credentials(&self) {
        if let Ok(target) = &self.target.choice {
            target.read_credentials().ok();
        }
        if let Some(prometheus) = &self.prometheus {
            prometheus.authorization().ok();
        }
    }

    /// Fails if users are selected or scaled, and the configuration with this schema has no keys for that.
    pub(super) fn check_user_flags(&self, schema: &serde_json::Value) -> Result<(), ExitError> {
        let mut users = self.load.users.0.iter();
        match users.find(|item| schema["properties"].get(item.key()).is_none()) {
            Some(item) => bail_usage!(
                "{} applies only to the replay of an audit log",
                item.location
            ),
            None => Ok(()),
        }
    }
}
