//! Turns a spec file into a group that can be started: validates the profile and plugins, bundles the components, and
//! derives the permissions. Contacts the cluster only if a generator uses discovery.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context as _, anyhow};
use kperf_cluster::{
    RunId,
    access::{authorization_gate::Access, grant::Grant},
};
use kperf_engine::config::{EngineConfig, Target};
use kperf_input::{
    plugins::{self, Plugins, file_access::FileAccess},
    profile::{GroupFile, Profile},
    request_config,
};
use kperf_pods::runner_group::{Bundle, Component, EngineSettings, FlowControl, GroupSpec, Plan};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::warnings::WarningPrinter,
};
use kperf_results::threshold::{API_SLOS_PRESET, ThresholdSpec};
use kperf_run::{Invocation, run_id, setup::Setup, target::TargetChoice};

use super::{
    load_split::check_split,
    resources::ResourceOverrides,
    service_account::{expand_run_scope, service_account_grants},
};
use crate::load::{
    kind_discovery::{self, UnknownKind},
    phases::{PreparedPhase, check_instances},
    prepare_phases::prepare_phases,
    required_grants,
};

/// Default number of 700 KiB parts for a runner's report.
const DEFAULT_REPORT_PARTS: u32 = 1;
const DEFAULT_REPORT_PARTS_WITH_RAW_DATA: u32 = 16;
const DEFAULT_READY_TIMEOUT: Duration = Duration::from_secs(60);

/// Settings that override or extend the group's file.
#[derive(Clone, Debug, Default)]
pub struct GroupOptions {
    /// Overrides the file's node affinity, unless empty.
    pub affinity: Vec<(String, Vec<String>)>,
    /// Added to the file's grants.
    pub grants: Vec<Grant>,
    /// Whether the namespaces of the set-up get the Pod Security level `baseline`.
    pub enforces_baseline: bool,
    /// The APF settings for the runners' requests.
    pub flow: FlowControl,
    /// Overrides the file's image. A group in a cluster needs an image.
    pub image: Option<String>,
    /// Overrides the file's `resources`.
    pub resources: ResourceOverrides,
    /// The runners' log level, as kperf's `-v`.
    pub verbosity: u32,
    /// Whether to record every request.
    pub raw_data: bool,
    /// Overrides the file's `readyTimeout`.
    pub ready_timeout: Option<Duration>,
    /// Below 2^53. `None` selects a random seed.
    pub seed: Option<u64>,
    /// Overrides the file's `count`.
    pub count: Option<u32>,
    /// See [`Plan::total_load`].
    pub total_load: Option<u32>,
    pub engine: Option<EngineConfig>,
    /// The access of the benchmark that starts the group; the benchmark's host checks [`Group::grants`]. `None` if the
    /// user starts the group, in which case the user's grants restrict third-party plugins.
    pub access: Option<Access>,
    /// Whether the runners target a simulator that is started for them, where every request is allowed.
    pub is_simulator: bool,
    pub kinds: KindSource,
    /// The ID from which the group's ID takes its time, unless a benchmark starts the group.
    pub launch_id: Option<String>,
}

/// The server that resolves the kinds of a group's load, before the runners' permissions are derived from them.
#[derive(Clone, Debug, Default)]
pub enum KindSource {
    /// The resources are guessed, which is enough for validation.
    #[default]
    None,
    /// The target that the user's flags select.
    Flags(TargetChoice, Invocation),
    /// The server of a benchmark, which may just have created a CustomResourceDefinition.
    Benchmark(Target),
}

impl KindSource {
    fn connect(&self, phases: &[PreparedPhase], setup: &Setup) -> Result<(), ExitError> {
        match self {
            Self::None => Ok(()),
            Self::Flags(choice, invocation) => {
                kind_discovery::check(phases, choice, setup.defined_kinds(), invocation)
            }
            Self::Benchmark(server) => {
                kind_discovery::connect(phases, server, &[], UnknownKind::Wait)
            }
        }
    }
}

#[derive(Clone, Debug)]
pub struct Group {
    /// Prints the warnings that arise while the group runs.
    pub printer: WarningPrinter,
    pub name: String,
    /// The files that each runner receives.
    pub bundle: Bundle,
    /// The permissions that the runners' requests need.
    pub grants: Vec<Grant>,
    /// Warnings for the user. They do not prevent the group from starting.
    pub warnings: Vec<String>,
    /// The launcher must apply the set-up before it starts the runners.
    pub setup: Setup,
    /// Whether the launcher must delete the objects of the load after the runners have finished.
    pub cleanup: bool,
    phases: Vec<PreparedPhase>,
    run: RunId,
    file: GroupFile,
    options: GroupOptions,
}

/// Validates a spec file, and bundles the files that its runners need. Errors name the line; an error about a missing
/// grant names the flag to add.
pub fn prepare(
    mut file: GroupFile,
    default_name: &str,
    options: GroupOptions,
    plugins: &mut Plugins,
) -> Result<Group, ExitError> {
    let name = file.name.clone().unwrap_or_else(|| default_name.to_owned());
    let resolved = file.profile.resolve().or_exit(Exit::Usage)?;
    let mut warnings: Vec<String> = resolved.warnings.iter().map(ToString::to_string).collect();
    let seed = options.seed.unwrap_or_else(run_id::random_seed);
    let outer = file
        .profile
        .scope
        .run
        .as_deref()
        .or(options.launch_id.as_deref());
    let run: RunId = outer
        .map_or_else(run_id::generate, run_id::within)
        .parse()
        .or_exit(Exit::Failure)?;
    // The objects of the load have the ID of the report: that of the benchmark, if any, or else that of the group.
    file.profile
        .scope
        .run
        .get_or_insert_with(|| run.to_string());
    let mut setup = Setup::from_profile(&file.profile, plugins.loader())?;
    setup.set_seed(options.seed)?;
    // Check the cheap settings first: opening thousands of generators takes long.
    let mut profile = file.profile.clone();
    let mut components = collect_components(&mut profile, plugins)?;
    remove_launcher_settings(&mut profile, &file.profile, plugins);
    let profile = profile
        .to_yaml(&resolved)
        .context("cannot write the load profile for the runners")
        .or_exit(Exit::Failure)?;
    Bundle::check_profile(&profile)
        .with_context(|| file.location("loadProfile"))
        .or_exit(Exit::Usage)?;
    let files = file.profile.files(plugins.loader()).for_launcher();
    file.profile.files = Some(files.clone());
    let phases = prepare_phases(&file.profile, &resolved, plugins)?;
    // A runner may have only one thread.
    check_instances(&phases, 1)?;
    options.kinds.connect(&phases, &setup)?;
    let mut access = options.access.clone().unwrap_or_else(|| Access {
        targets_simulator: options.is_simulator,
        ..Access::for_user_profile(user_grants(&file, &options))
            .with_run_namespace(file.profile.created_namespace())
    });
    let in_benchmark = options.access.is_some();
    if !in_benchmark {
        access.policy.enforces_baseline = options.enforces_baseline;
        if required_grants::has_third_party_generator(&phases) {
            access.confine_pods();
        }
        setup.set_pod_security(&access.policy)?;
    }
    if !in_benchmark && !access.targets_simulator {
        required_grants::check_grants(&phases, &access)?;
    }
    let given = user_grants(&file, &options);
    let (grants, gaps) = service_account_grants(given, &access.policy, &phases, in_benchmark)?;
    warnings.extend(gaps.into_iter().filter(|_| file.service_account.is_none()));

    let count = options.count.unwrap_or(file.count);
    let mut plan = Plan::new(&name, run.as_str(), count, seed);
    plan.description.clone_from(&file.profile.description);
    plan.thresholds = file.profile.common.threshold_expressions();
    if let Some(multiple) = options.total_load {
        let runners = count.div_ceil(multiple);
        check_split(&phases, runners)?;
    }
    plan.environment = file.profile.common.variable_facts(&files);
    plan.total_load = options.total_load;
    plan.engine = options.engine.as_ref().map(EngineSettings::from_config);
    plan.access = access;
    components.extend(collect_data_files(&files, &mut plan)?);
    plan.owner_run = setup.run_id().map(str::to_owned);
    plan.namespace = setup.namespace().map(str::to_owned);
    plan.raw_data = options.raw_data;
    plan.report_parts = file.report_parts.unwrap_or(if options.raw_data {
        DEFAULT_REPORT_PARTS_WITH_RAW_DATA
    } else {
        DEFAULT_REPORT_PARTS
    });
    let ready_timeout = options
        .ready_timeout
        .or(file.ready_timeout)
        .unwrap_or(DEFAULT_READY_TIMEOUT);
    plan.ready_timeout_ms = u64::try_from(ready_timeout.as_millis()).unwrap_or(u64::MAX);
    Ok(Group {
        printer: plugins.loader().warnings().clone(),
        name,
        bundle: Bundle::pack(plan, profile, &components).or_exit(Exit::Usage)?,
        grants,
        warnings,
        phases,
        setup,
        cleanup: file.profile.cleanup == Some(true),
        run,
        file,
        options,
    })
}

/// Removes the settings that the runners do not need from `profile`, which is their copy of `original`.
fn remove_launcher_settings(profile: &mut Profile, original: &Profile, plugins: &Plugins) {
    // The set-up, observation, thresholds and grants are for the whole group, not for each runner.
    profile.common.setup.clear();
    profile.common.observe = None;
    profile.common.thresholds.clear();
    if original
        .common
        .thresholds
        .iter()
        .any(ThresholdSpec::needs_api_calls)
    {
        // The preset makes the runners report their latencies by API call. They do not evaluate it.
        profile
            .common
            .thresholds
            .extend(ThresholdSpec::parse(API_SLOS_PRESET));
    }
    profile.common.grants.clear();
    // An unused variable may be a secret of the set-up, which the runners do not need.
    for entry in profile.specs.iter_mut().flat_map(|spec| &mut spec.entries) {
        if request_config::is_generator(&entry.plugin.name())
            && let Some(config) = &mut entry.config
        {
            let files = original.files(plugins.loader());
            request_config::remove_unused_variables(config, &|path| files.read(path).ok());
        }
    }
}

/// Collects the files that the generators have read, and records their paths in the plan.
fn collect_data_files(files: &FileAccess, plan: &mut Plan) -> Result<Vec<Component>, ExitError> {
    let opened = files.read_opened().or_exit(Exit::Usage)?;
    let mut components = Vec::with_capacity(opened.len());
    for (index, (path, bytes)) in opened.into_iter().enumerate() {
        let file = format!("data-{index}");
        plan.data_files.insert(path, file.clone());
        components.push(Component { file, bytes });
    }
    Ok(components)
}

/// Collects each third-party component once, and rewrites the profile to refer to the bundled file.
fn collect_components(
    profile: &mut Profile,
    plugins: &mut Plugins,
) -> Result<Vec<Component>, ExitError> {
    // File names by plugin name; `None` for built-in plugins.
    let mut files: BTreeMap<String, Option<String>> = BTreeMap::new();
    let mut components: Vec<Component> = Vec::new();
    for entry in profile.specs.iter().flat_map(|spec| &spec.entries) {
        let name = entry.plugin.name();
        // Resolving a plugin may unpack or fetch it, and a profile may name the same plugin in thousands of entries.
        if files.contains_key(&name) {
            continue;
        }
        let location = || profile.location(&entry.path);
        let resolved = plugins
            .loader()
            .resolve(&name)
            .map_err(|error| plugins::suggest_only(error, kperf_runtime::World::is_generator))
            .with_context(location)
            .or_exit(Exit::Plugin)?;
        if resolved.is_builtin {
            files.insert(name, None);
            continue;
        }
        let plugin = plugins
            .load(&name)
            .with_context(location)
            .or_exit(Exit::Plugin)?;
        let digest = plugin.sha256();
        let file = format!(
            "{}-{}.wasm",
            sanitise_key(&plugin.manifest().name),
            digest.get(..12).unwrap_or(digest)
        );
        if components.iter().all(|component| component.file != file) {
            components.push(Component {
                file: file.clone(),
                bytes: resolved.bytes,
            });
        }
        files.insert(name, Some(file));
    }
    profile.rename_plugins(|entry| {
        let file = files.get(&entry.plugin.name())?.as_ref()?;
        Some(format!("./{file}"))
    });
    Ok(components)
}

/// Replaces characters that are not valid in the key of a Secret.
fn sanitise_key(name: &str) -> String {
    name.chars()
        .map(|c| {
            if c.is_ascii_alphanumeric() || c == '-' {
                c
            } else {
                '_'
            }
        })
        .take(60)
        .collect()
}

/// The user's grants from the group's file, its profile and the flags.
fn user_grants(file: &GroupFile, options: &GroupOptions) -> Vec<Grant> {
    let from_file = file.grants.iter().chain(&file.profile.common.grants);
    let mut grants: Vec<Grant> = from_file.chain(&options.grants).cloned().collect();
    grants.sort();
    grants.dedup();
    grants
}

impl Group {
    /// The run ID, which is also the label of all objects of the group.
    pub fn run(&self) -> &RunId {
        &self.run
    }

    /// The permissions to give the runners. A service account that the user names already has those of the generators.
    pub fn account_grants(&self) -> Vec<Grant> {
        match self.file.service_account {
            Some(_) => expand_run_scope(
                user_grants(&self.file, &self.options),
                &self.bundle.plan.access.policy,
            ),
            None => self.grants.clone(),
        }
    }

    /// Derives the grants again, after a preview has resolved the kinds. Keeps the guessed grants if that fails.
    pub(super) fn update_grants(&mut self) {
        let (given, access) = (
            user_grants(&self.file, &self.options),
            &self.bundle.plan.access,
        );
        let in_benchmark = false;
        if let Ok((grants, _)) =
            service_account_grants(given, &access.policy, &self.phases, in_benchmark)
        {
            self.grants = grants;
        }
    }

    /// The load as the profile describes it.
    pub fn phases(&self) -> &[PreparedPhase] {
        &self.phases
    }

    /// Returns whether any request is sent as another user.
    pub fn impersonates(&self) -> bool {
        let mut entries = self.phases.iter().flat_map(|phase| &phase.generators);
        entries.any(|entry| entry.impersonates || entry.user.is_some())
    }

    /// Makes the runners send their intervals to a [`Supervisor`](super::Supervisor), for these thresholds.
    pub fn stream_intervals(&mut self, thresholds: &[ThresholdSpec]) {
        // An error threshold decides whether failures abort a latency threshold, so the runners need the others too.
        if thresholds.iter().any(ThresholdSpec::can_abort) {
            let expressions = thresholds.iter().map(|spec| spec.expression().to_owned());
            self.bundle.plan.abort_thresholds = expressions.collect();
        }
        self.bundle.plan.streams_intervals = true;
    }

    pub(super) fn verbosity(&self) -> u32 {
        self.options.verbosity
    }

    /// Builds the spec for creating the group in a cluster.
    pub fn in_namespace(&self, namespace: &str) -> Result<GroupSpec, ExitError> {
        let (file, options) = (&self.file, &self.options);
        let image = options.image.clone().or_else(|| file.image.clone());
        let resources = options
            .resources
            .resolve(&file.resources)
            .with_context(|| format!("runner group {}", self.name))
            .or_exit(Exit::Usage)?;
        let spec = GroupSpec {
            name: self.name.clone(),
            namespace: namespace.to_owned(),
            run: self.run.clone(),
            image: image
                .with_context(|| {
                    format!(
                        "runner group {}: no image is set for its pods; use --runner-image, or set `image` in the runner group file",
                        self.name
                    )
                })
                .or_exit(Exit::Usage)?,
            image_pull_policy: file.image_pull_policy.clone(),
            bundle: self.bundle.clone(),
            grants: self.account_grants(),
            service_account: file.service_account.clone(),
            owner: file
                .owner
                .as_deref()
                .map(|text| {
                    text.parse()
                        .map_err(|error| anyhow!("{}: {error}", file.location("ownerReference")))
                })
                .transpose()
                .or_exit(Exit::Usage)?,
            affinity: if options.affinity.is_empty() {
                file.affinity.clone()
            } else {
                options.affinity.clone()
            },
            tolerations: file.tolerations.clone(),
            resources,
            explicit_resources: options
                .resources
                .resolve_explicit(&file.resources)
                .or_exit(Exit::Usage)?,
            labels: file.labels.clone(),
            flow: options.flow.clone(),
            verbosity: options.verbosity,
        };
        spec.validate().or_exit(Exit::Usage)?;
        Ok(spec)
    }
}
