//! The plan of a load, which this process or a runner group sends.

use std::{path::Path, time::Duration};

use anyhow::{anyhow, ensure};
use kperf_cluster::run_preview::Intents;
use kperf_input::{
    overrides::Override,
    plugins::{Plugins, shorthands},
    profile::{self, CountOrAuto, Profile},
    request_config,
    settings::{Origin, Settings},
};
use kperf_monitoring::server_metrics::ServerMetrics;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_results::threshold::ThresholdSpec;
use kperf_run::{
    FinishedRun, driver,
    job::Job,
    output::live_progress::LiveView,
    run_id,
    setup::{Setup, program_checks},
    target::RunTarget,
};
use kperf_runtime::Plugin;
use kperf_workloads::{
    load::{
        self, Preparation, Role,
        kind_discovery::{self, UnknownKind},
        object_hints,
        phases::{PreparedPhase, measured_seconds, planned_seconds, shards_warning},
        prepare_phases::prepare_phases,
        required_grants,
    },
    runner_group::{Placement, check_split, run_distributed, split_warnings},
    threshold_validation::PlannedLoad,
};
use serde_json::Value;

use super::{
    Input, Mode, Resolver, RunPlan, Warning, Workload, generator_config, input_file::PluginInput,
};

/// The default number of clients with [`Schedule::Generator`]. It is high, because a watch occupies its client for minutes.
const REPLAY_CLIENTS: i64 = 1000;
/// Limits the default number of connections for those clients. Servers allow about 100 concurrent streams per connection.
const MAX_REPLAY_CONNS: i64 = 10;

pub struct Load {
    pub(super) phases: Vec<PreparedPhase>,
    mode: Mode,
    senders: Senders,
    preparation: Preparation,
}

enum Senders {
    ThisProcess {
        has_dashboard: bool,
    },
    Runners {
        profile: Box<Profile>,
        placement: Placement,
        count: u32,
    },
}

/// The source of a load's send times.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Schedule {
    Profile,
    /// As in a replay, the generator schedules its requests, and runs until it has none left.
    Generator,
}

impl Load {
    /// Rejects the `columns` of an experiment that the load cannot measure. Returns the planned duration in seconds.
    pub(super) fn check(&self, mut job: Job, columns: &[ThresholdSpec]) -> Result<f64, ExitError> {
        job.thresholds = columns.to_vec();
        let has_runners = matches!(self.senders, Senders::Runners { .. });
        check_thresholds(&job, &self.phases, has_runners).or_exit(Exit::Usage)?;
        check_programs(&job, &job.setup, &self.phases).or_exit(Exit::Usage)?;
        Ok(planned_seconds(&self.phases))
    }

    /// Returns the requests that may change existing objects.
    pub fn writes(&self, job: &Job, target: &RunTarget) -> Result<Intents, ExitError> {
        let defined = job.setup.defined_kinds();
        kind_discovery::connect(&self.phases, &target.server, defined, UnknownKind::Guess)?;
        let runners = 1;
        Ok(load::preview::writes(
            &self.phases,
            runners,
            &job.access.policy.grants,
        ))
    }

    pub(super) fn run(
        self,
        job: Job,
        plugins: Plugins,
        mut live: LiveView,
    ) -> Result<FinishedRun, ExitError> {
        let (mode, messages) = (self.mode, live.detached());
        let finished = match self.senders {
            _ if mode == Mode::Validate => FinishedRun::default(),
            Senders::Runners {
                profile,
                placement,
                count,
            } => run_distributed(job, *profile, placement, count, mode, plugins, live)?,
            Senders::ThisProcess { has_dashboard } => {
                if has_dashboard {
                    live.enable_dashboard();
                }
                // In the other modes, `check_load` has checked the grants.
                if mode == Mode::Execute && !job.access.targets_simulator {
                    required_grants::check_grants(&self.phases, &job.access)?;
                }
                let load = load::Load {
                    phases: self.phases,
                    role: Role::Standalone(self.preparation),
                };
                driver::run(vec![(job, load)], mode, live)?
            }
        };
        if mode != Mode::Execute {
            messages.print_message("dry run: the load is valid and was not started");
        }
        Ok(finished)
    }
}

impl Resolver<'_> {
    pub(super) fn read_profile(&mut self, path: &Path) -> Result<Profile, ExitError> {
        let request = self.request;
        if !request.load.expect.is_empty() {
            bail_usage!(
                "{} is a load profile, which does not support --expect; set `expect` in its entries",
                path.display()
            );
        }
        request.check_user_flags(&Value::Null)?;
        let overrides = request.parameters.to_overrides().or_exit(Exit::Usage)?;
        let parsed =
            profile::read(path, request.parameters.is_lenient, &overrides).or_exit(Exit::Usage)?;
        self.warn_all(&parsed.warnings);
        let mut profile = parsed.profile;
        profile.set_files_directory(request.loader(), request.files.as_deref());
        profile.has_kperf_defaults = request.is_kperf_command;
        if request.is_kperf_command {
            self.warn_all(&profile.apply_kperf_shares().or_exit(Exit::Usage)?);
        }
        Ok(profile)
    }

    /// Builds a profile that runs a single generator.
    pub(super) fn generator_profile(
        &mut self,
        plugin: &Plugin,
        input: &PluginInput,
    ) -> Result<Profile, ExitError> {
        let (request, schema) = (self.request, &plugin.manifest().config_schema);
        request.check_user_flags(schema)?;
        let mut overrides = input.overrides.clone();
        if request.namespace.is_some() && schema["properties"]["namespace"].is_object() {
            overrides.0.insert(
                0,
                Override::new("namespace", "$namespace", Origin::Default).at("--namespace"),
            );
        }
        overrides.0.extend(request.load.users.0.iter().cloned());
        let mut settings = Settings::default();
        let config = generator_config::read(
            plugin,
            input.config_file.as_deref(),
            &overrides,
            &mut settings,
        )?;
        let name = &plugin.manifest().name;
        let is_request = shorthands::is_plugin(plugin, shorthands::REQUEST);
        if let Some(config) = config.as_ref().filter(|_| is_request) {
            if !request.load.expect.is_empty() && !config["expect"].is_null() {
                let message = "--expect has no effect, because the request has its own `expect`; remove one of them";
                (self.warn)(Warning::Ignored(message.to_owned()));
            }
            for warning in request_config::unused_key_warnings(config, &input.files, |_| false) {
                (self.warn)(warning.with_message(format!("plugin {name}: {warning}")));
            }
        }
        let mut profile = Profile::for_plugin(&input.name, config);
        for entry in profile.specs.iter_mut().flat_map(|spec| &mut spec.entries) {
            entry.expect.clone_from(&request.load.expect);
        }
        profile.common.settings = settings;
        profile.files = Some(input.files.clone());
        profile.config_file.clone_from(&input.config_file);
        Ok(profile)
    }

    pub(super) fn generator(
        mut self,
        plugin: &Plugin,
        input: &PluginInput,
    ) -> Result<RunPlan, ExitError> {
        let profile = self.generator_profile(plugin, input)?;
        if matches!(self.request.input, Input::Files { .. }) {
            self.request.register_credentials();
        }
        if !plugin.inspection().arrivals {
            return self.load(profile, Schedule::Profile);
        }
        if self.request.load.spec.rate.is_some() {
            return Err(rate_not_supported_error(&input.name, plugin)).or_exit(Exit::Usage);
        }
        self.load(profile, Schedule::Generator)
    }

    /// Gives a profile the ID and the namespace of the run. Call this before its generators are opened.
    pub(super) fn assign_scope(&self, profile: &mut Profile) {
        let request = self.request;
        if request.files.is_some() {
            request.register_credentials();
        }
        profile.scope.run = (request.mode != Mode::Validate).then(run_id::generate);
        profile.scope.namespace.clone_from(&request.namespace);
    }

    pub(super) fn load(self, profile: Profile, schedule: Schedule) -> Result<RunPlan, ExitError> {
        self.load_with_preparation(profile, schedule, Preparation::Preflight)
    }

    pub(super) fn load_with_preparation(
        mut self,
        mut profile: Profile,
        schedule: Schedule,
        preparation: Preparation,
    ) -> Result<RunPlan, ExitError> {
        let request = self.request;
        self.assign_scope(&mut profile);
        profile.set_flags(request.load.spec.clone());
        if request.is_in_experiment && profile.specs.len() > 1 {
            profile.move_connection_flags_to_specs();
        }
        if schedule == Schedule::Generator
            && let CountOrAuto::Fixed(clients) = *profile
                .flags
                .client
                .get_or_insert(CountOrAuto::Fixed(REPLAY_CLIENTS))
        {
            let conns = CountOrAuto::Fixed(clients.clamp(1, MAX_REPLAY_CONNS));
            profile.flags.conns.get_or_insert(conns);
        }
        let resolved = profile.resolve().or_exit(Exit::Usage)?;
        self.report_all(resolved.warnings.iter().cloned());
        let loader = self.request.loader();
        let (files, setup) = (
            profile.files(loader),
            Setup::from_profile(&profile, loader)?,
        );
        let mut job = self.job(&profile.common, &files, setup)?;
        let mut phases = prepare_phases(&profile, &resolved, &mut self.plugins)?;
        if schedule == Schedule::Generator
            && profile.flags.total.is_none()
            && profile.flags.duration.is_none()
        {
            // The generator decides when the load ends, so the default total does not apply.
            for phase in &mut phases {
                phase.config.total = None;
            }
        }
        resolved.configure(&mut job.load);
        job.description.clone_from(&profile.description);
        job.deletes_load_objects = request.cleans_up_loads(profile.cleanup);
        job.access = job.access.with_run_namespace(profile.created_namespace());
        job.access.targets_simulator = request.selects_simulator();
        if required_grants::has_third_party_generator(&phases) {
            job.access.confine_pods();
        }
        if request.load.has_dashboard
            && matches!(
                job.server,
                ServerMetrics::BeforeAndAfter { explicit: false }
            )
        {
            job.server = ServerMetrics::Periodic(Duration::from_secs(1));
        }
        self.check_load(&job, &profile, &phases)?;
        let has_dashboard = request.load.has_dashboard;
        let senders = match request.placement.clone().zip(request.runners) {
            None => Senders::ThisProcess { has_dashboard },
            Some(_) if has_dashboard => bail_usage!(
                "--live cannot be used with runners; remove it, or run `kperf-host top` meanwhile"
            ),
            Some((placement, count)) => {
                check_split(&phases, count)?;
                let copies = 1;
                for warning in split_warnings(&profile, &phases, copies, count) {
                    (self.warn)(Warning::General(warning));
                }
                Senders::Runners {
                    profile: Box::new(profile),
                    placement,
                    count,
                }
            }
        };
        let load = Load {
            phases,
            mode: request.mode,
            senders,
            preparation,
        };
        Ok(RunPlan {
            job,
            workload: Workload::Load(Box::new(load)),
            plugins: self.plugins,
        })
    }

    /// Runs the checks that need no cluster.
    fn check_load(
        &mut self,
        job: &Job,
        profile: &Profile,
        phases: &[PreparedPhase],
    ) -> Result<(), ExitError> {
        let mode = self.request.mode;
        let has_runners = self.request.placement.is_some() || self.request.runners.is_some();
        check_thresholds(job, phases, has_runners).or_exit(Exit::Usage)?;
        check_programs(job, &job.setup, phases).or_exit(Exit::Usage)?;
        let is_repeated = false;
        self.report_all(object_hints::warnings(phases, is_repeated));
        let is_predictable = phases.iter().all(PreparedPhase::is_predictable);
        if profile.scope.namespace.is_some() && !profile.uses_namespace() && is_predictable {
            let message = "--namespace does not affect the requests of this load; write `$namespace` where they name a namespace";
            (self.warn)(Warning::Ignored(message.to_owned()));
        }
        let mut warn = |message: String| (self.warn)(Warning::General(message));
        for warning in PlannedLoad::new(phases).warnings(job) {
            warn(warning);
        }
        if let Some(warning) = shards_warning(job.load.shards, job.load.conns, phases) {
            warn(warning);
        }
        // A real run makes the remaining checks when it starts.
        if mode == Mode::Execute {
            return Ok(());
        }
        load::preview::validate(job, phases)?;
        if !job.access.targets_simulator {
            match required_grants::check_grants(phases, &job.access) {
                // `validate` has no `--grant`; the command line of `run` may add the grants.
                Err(missing) if mode == Mode::Validate => warn(missing.to_string()),
                checked => checked?,
            }
        }
        Ok(())
    }
}

/// Builds the error for `--rate` on a generator that schedules its own requests, with a hint on how to change its pace.
fn rate_not_supported_error(name: &str, plugin: &Plugin) -> anyhow::Error {
    let hint = if plugin.manifest().config_schema["properties"]["speed"].is_object() {
        "use --speed instead, for example --speed 0.1 for a tenth of the speed".to_owned()
    } else {
        format!("see `kperf-host plugin inspect {name}` for its settings")
    };
    anyhow!("--rate is not supported: plugin {name} schedules its own requests; {hint}")
}

/// Rejects a restart that the load does not reach, and thresholds on a start that the run does not time.
pub(super) fn check_programs(
    job: &Job,
    setup: &Setup,
    phases: &[PreparedPhase],
) -> anyhow::Result<()> {
    program_checks::check_restart(setup, measured_seconds(phases))?;
    program_checks::check_restart_timeout(setup, job.timeout)?;
    program_checks::check_thresholds(setup, &job.thresholds)
}

/// Rejects thresholds on metrics that the run will not measure, before any load is sent.
pub(super) fn check_thresholds(
    job: &Job,
    phases: &[PreparedPhase],
    has_runners: bool,
) -> anyhow::Result<()> {
    ensure!(
        job.prometheus
            .as_ref()
            .is_none_or(|source| !source.queries.queries.is_empty()),
        "--prometheus requires --queries FILE for a load test; only benchmarks have their own queries"
    );
    let load = PlannedLoad {
        deadline: job.load.deadline,
        interval: job.load.interval,
        has_queries: job.prometheus.is_some(),
        components: &job.observe,
        has_runners,
        ..PlannedLoad::new(phases)
    };
    load.check_thresholds(&job.thresholds)
}
