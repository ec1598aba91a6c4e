//! Reports the flags that a run does not use. Some flags configure a feature that not every run has; the resolved plan
//! determines the features of a run.

use std::collections::BTreeSet;

use kperf_cluster::access::grant::Grant;
use kperf_input::common_keys::experiment;
use kperf_process::exit_code::{ExitError, bail_usage};
use kperf_run::job::Job;
use kperf_workloads::{benchmark::Benchmark, runner_group::Placement};

use super::{Input, RunPlan, RunRequest, Workload, search};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Feature {
    /// A set-up, a benchmark or an experiment may run programs.
    Programs,
    /// A benchmark may get URLs.
    ExternalAccess,
    /// The command line names the plugin, instead of a file.
    NamedPlugin,
    Load,
    OpenLoop,
    /// A benchmark follows single objects.
    TrackedObjects,
    /// A threshold is evaluated in every interval, with or without a load.
    LiveThresholds,
    /// Some requests have no user agent of their own.
    DefaultUserAgent,
    /// The plugins run in this process.
    LocalPlugins,
    RunnerPods,
    Namespace,
    VirtualNodes,
    Queries,
    /// The command waits for the end of the run.
    Result,
}

/// The flags of each feature, and the reason why they have no effect without it. All other flags apply to every run.
const FLAGS: &[(Feature, &str, &str)] = &[
    (
        Feature::Programs,
        "allow",
        "this load test starts no program",
    ),
    (
        Feature::ExternalAccess,
        "allow-url",
        "it applies only to benchmarks, not to load tests",
    ),
    (
        Feature::NamedPlugin,
        "config",
        "it configures --plugin, and FILE has its own settings",
    ),
    (
        Feature::Load,
        "user-agent shards deadline drain tick pile-up no-kernel-timestamps disable-compression max-backlog raw-data \
         interval local runners runner-image runner-flowcontrol runner-requests runner-limits rg-affinity",
        "it applies only to loads, and this benchmark sends no load",
    ),
    (
        Feature::OpenLoop,
        "tick max-backlog",
        "it applies only to an open loop; set a rate",
    ),
    (
        Feature::DefaultUserAgent,
        "user-agent",
        "every request has its own header `User-Agent`",
    ),
    (
        Feature::LocalPlugins,
        "plugin-memory",
        "runners use the default limit",
    ),
    (
        Feature::RunnerPods,
        "rg-affinity affinity runner-image runner-flowcontrol runner-requests runner-limits",
        "it applies only to runners in a cluster",
    ),
    (
        Feature::Namespace,
        "namespace",
        "it is the namespace of the runners' pods, and local runners have no pods",
    ),
    (
        Feature::VirtualNodes,
        "vc-affinity kwok-image nodes-timeout eks",
        "this benchmark creates no virtual nodes",
    ),
    (
        Feature::Queries,
        "prometheus",
        "this benchmark has no queries of its own; add --queries FILE",
    ),
    (
        Feature::Result,
        "output output-set timeout keep cleanup-timeout",
        "the command ends when the runners are created; add --wait, or get the result with `kperf-host rg result`",
    ),
];

/// The features that a run uses.
#[derive(Clone, Debug, Default)]
pub(super) struct UsedFeatures(BTreeSet<Feature>);

impl UsedFeatures {
    pub(super) fn from_plan(plan: &RunPlan, request: &RunRequest) -> Self {
        let mut used = Self(BTreeSet::from([Feature::Namespace, Feature::Result]));
        used.record(Feature::Queries, request.queries_file.is_some());
        for threshold in &plan.job.thresholds {
            let is_live = threshold.can_abort() || threshold.options().window.is_some();
            used.record(Feature::LiveThresholds, is_live);
        }
        let names_plugin = matches!(request.input, Input::Plugin { .. });
        used.record(Feature::NamedPlugin, names_plugin);
        let has_pods = matches!(request.placement, Some(Placement::Cluster { .. }));
        used.record(Feature::RunnerPods, has_pods);
        // An experiment runs commands. Its flags remain valid with `--set experiment=null`.
        let mut sets = request.parameters.sets.0.iter();
        let is_experiment =
            request.is_in_experiment || sets.any(|item| item.path == [experiment::KEY]);
        used.record(Feature::ExternalAccess, is_experiment);
        used.record(
            Feature::Programs,
            is_experiment || plan.job.setup.starts_programs(),
        );
        // The flags of its components need `--allow`.
        used.record(Feature::Programs, plan.job.target.control_plane().is_some());
        match &plan.workload {
            Workload::Load(load) => {
                used.record(Feature::Load, true);
                used.record(Feature::LocalPlugins, request.placement.is_none());
                for phase in &load.phases {
                    used.record(Feature::OpenLoop, phase.config.pacing.is_open_loop());
                    for entry in &phase.generators {
                        used.record(Feature::OpenLoop, entry.plugin.inspection().arrivals);
                        used.record(
                            Feature::DefaultUserAgent,
                            !entry.object_hints.sets_user_agent,
                        );
                    }
                }
            }
            Workload::Benchmark(benchmark) => used.record_benchmark(benchmark, &plan.job),
        }
        used
    }

    pub(super) fn record(&mut self, feature: Feature, is_used: bool) {
        if is_used {
            self.0.insert(feature);
        }
    }

    /// A plugin can use only the interfaces that it imports.
    fn record_benchmark(&mut self, benchmark: &Benchmark, job: &Job) {
        let interfaces = &benchmark.plugin.inspection().interfaces;
        let imports = |name: &str| interfaces.iter().any(|interface| interface.name == name);
        let sends_load =
            search::sends_load(benchmark).unwrap_or_else(|| imports("kperf:benchmark/load"));
        // Built-in plugins declare their grants, but share the code that imports the interface.
        let node_grant = Vec::from_iter("create:nodes".parse::<Grant>());
        let may_create_nodes = !benchmark.plugin.is_trusted()
            || job.access.policy.missing_grants(&node_grant).is_empty();
        self.record(Feature::Programs, true);
        self.record(Feature::ExternalAccess, true);
        self.record(Feature::LocalPlugins, true);
        self.record(Feature::Load, sends_load);
        self.record(Feature::OpenLoop, sends_load);
        self.record(Feature::TrackedObjects, imports("kperf:benchmark/tracking"));
        self.record(Feature::DefaultUserAgent, true);
        self.record(
            Feature::VirtualNodes,
            imports("kperf:benchmark/nodes") && may_create_nodes,
        );
        self.record(Feature::Queries, imports("kperf:benchmark/prometheus"));
    }

    /// Returns a message for each of the `given` flags whose feature is not used.
    pub(super) fn check_flags(&self, given: &BTreeSet<String>) -> Result<Vec<String>, ExitError> {
        let mut warnings = Vec::new();
        for flag in given {
            if flag == "interval" && self.0.contains(&Feature::LiveThresholds)
                || flag == "raw-data" && self.0.contains(&Feature::TrackedObjects)
            {
                continue;
            }
            let missing = FLAGS.iter().find(|(feature, flags, _)| {
                !self.0.contains(feature) && flags.split(' ').any(|name| name == flag)
            });
            match missing {
                Some((Feature::Programs | Feature::ExternalAccess, _, reason)) => {
                    bail_usage!("--{flag}: {reason}")
                }
                Some((_, _, reason)) => warnings.push(format!("--{flag} has no effect: {reason}")),
                None => {}
            }
        }
        Ok(warnings)
    }

    #[must_use]
    pub(super) fn without(mut self, feature: Feature) -> Self {
        self.0.remove(&feature);
        self
    }
}
