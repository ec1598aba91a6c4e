//! kperf's scenarios. Each is a separate benchmark in `scenarios/`; the other modules contain their shared code.
//!
//! A scenario describes itself ([`describe`](run::describe)), prepares the cluster ([`node_pool`], namespaces,
//! objects), starts the load ([`load_profile`]) and runs a background workload (for example [`jobs`]) until the load has
//! ended ([`scenario_result`]). The host deletes all objects afterwards.
//!
//! The load matches kperf's: the same requests in the same mix at the same rate, so that results are comparable. All
//! scenarios fix these defects of kperf: pods are scheduled only on the scenario's own virtual nodes, descriptions
//! match the actual workload, no objects are left in the cluster, and a name conflict is an error rather than a panic.

pub mod config_maps;
pub mod jobs;
pub mod load_profile;
mod names;
pub mod node_pool;
mod scenario_config;
pub mod scenario_result;
mod scenarios;

use std::marker::PhantomData;

use kperf_sdk::benchmark::prelude::*;
use kperf_sdk::serde::de::DeserializeOwned;
use multi_plugin::benchmark::{self, Benchmarks};
use scenario_config::ScenarioConfig;

use crate::names::code;

/// The size and duration of the load.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", rename_all = "camelCase", default)]
pub struct LoadConfig {
    /// Number of requests per runner. If both `total` and `duration` are unset or 0, defaults to 1000; to 36000
    /// for `node100_job1_pod3k` and `node100_pod10k`, 12000 for `cilium_cr_list`, 3600 for `read_update`, and 10000 for
    /// `warmup`.
    pub total: Option<u64>,
    /// Duration of the load in seconds, used if `total` is unset. 0 means unset.
    pub duration: Option<u64>,
    /// Requests per second per runner. 0 means closed loop: each client sends its next request as soon as it receives a
    /// response. Defaults to 10, or to 20 for `cilium_cr_list` and `warmup`.
    #[schemars(range(min = 0))]
    pub rate: Option<f64>,
    /// Content type to request for responses.
    pub content_type: ContentType,
    /// Number of runners. Each runner sends the whole load. Defaults to 10, or to 1 for `node10_job1_pod100`.
    #[schemars(range(min = 1, max = 1000))]
    pub runners: Option<u32>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", rename_all = "lowercase")]
pub enum ContentType {
    /// `application/json`
    #[default]
    Json,
    /// `application/vnd.kubernetes.protobuf`
    Protobuf,
}

impl ContentType {
    fn as_str(self) -> &'static str {
        match self {
            Self::Json => "json",
            Self::Protobuf => "protobuf",
        }
    }
}

impl LoadConfig {
    /// Validates the load, which also compiles its generators. This precedes any change to the cluster.
    pub fn prepare(&self, profile: &Value, default_runners: u32) -> Result<PreparedLoad, Failure> {
        let mut ignored_input = Vec::new();
        if self.total > Some(0) && self.duration > Some(0) {
            let message = "`duration` has no effect, because `total` is set; remove one of them";
            ignored_input.push(message.to_owned());
        }
        let (profile, runners) = (profile.to_string(), self.runners.unwrap_or(default_runners));
        load::validate(LOAD_NAME, &profile, runners)?;
        Ok(PreparedLoad {
            profile,
            runners,
            ignored_input,
        })
    }
}

const LOAD_NAME: &str = "load";

/// A validated load, which starts without a delay for compilation.
#[derive(Debug)]
pub struct PreparedLoad {
    profile: String,
    runners: u32,
    ignored_input: Vec<String>,
}

impl PreparedLoad {
    /// Starts the load. Returns when its connections are open.
    pub fn start(&self) -> Result<load::Phase, Failure> {
        run::progress("sending load", 0, 0);
        load::Phase::start(LOAD_NAME, &self.profile, self.runners)
    }
}

/// One of kperf's scenarios.
pub(crate) trait Scenario: 'static {
    type Config: DeserializeOwned + JsonSchema;

    /// The position in the list of `bench`. `None` if the scenario has a command of its own.
    const ORDER: Option<u32>;
    const GRANTS: &'static [&'static str];

    /// Describes the environment and the workload. A dry run prints this description.
    fn describe(config: &Self::Config) -> Result<String, Failure>;

    fn prepare_load(config: &Self::Config) -> Result<PreparedLoad, Failure>;

    /// Attempts one write of each kind in a dry run. The host denies these calls, but checks the permissions for them.
    fn declare_writes(config: &Self::Config);

    fn run(
        context: &RunContext,
        config: &Self::Config,
        load: &PreparedLoad,
    ) -> Result<Verdict, Failure>;
}

/// Declares the creation of objects in a dry run. `namespace` is empty for a cluster-scoped kind.
fn declare_objects(kind: &Kind, namespace: &str) {
    let manifest = json!({
        "apiVersion": kind.api_version,
        "kind": kind.kind,
        "metadata": {"generateName": "object-", "namespace": namespace},
    });
    cluster::create(&manifest.to_string()).ok();
}

/// Declares a new namespace with objects of this kind in a dry run.
fn declare_namespace(namespace: &str, kind: &Kind) {
    cluster::create_namespace(namespace, &[]).ok();
    declare_objects(kind, namespace);
}

/// Adapts a [`Scenario`] to the [`Benchmark`] trait.
struct ScenarioBenchmark<S>(PhantomData<S>);

impl<S: Scenario> Benchmark for ScenarioBenchmark<S> {
    type Config = ScenarioConfig<S>;

    fn wanted_grants() -> Vec<String> {
        S::GRANTS.iter().map(|&grant| grant.to_owned()).collect()
    }

    fn run(context: RunContext, ScenarioConfig(config): Self::Config) -> Result<Verdict, Failure> {
        let description = S::describe(&config)?;
        run::describe(&description);
        let load = S::prepare_load(&config)?;
        workload::reject_ignored_input(&context, &load.ignored_input)?;
        if context.dry_run {
            S::declare_writes(&config);
            findings::info(code::DRY_RUN, &description);
            return Ok(Verdict::passed("nothing was created, and no load was sent"));
        }
        run::start_setup();
        S::run(&context, &config, &load)
    }
}

struct Scenarios;

const fn scenario_benchmark<S: Scenario>(
    name: &'static str,
    summary: &'static str,
) -> benchmark::Benchmark {
    benchmark::Benchmark::new::<ScenarioBenchmark<S>>(name, summary)
}

impl Benchmarks for Scenarios {
    const ALL: &'static [benchmark::Benchmark] = &[
        scenario_benchmark::<scenarios::cilium_cr_list::CiliumCrList>(
            "cilium_cr_list",
            "kperf's scenario: lists pre-created Cilium identities and endpoints.",
        ),
        scenario_benchmark::<scenarios::list_configmaps::ListConfigmaps>(
            "list_configmaps",
            "kperf's scenario: lists all ConfigMaps, after creating a set of them.",
        ),
        scenario_benchmark::<scenarios::single_job_churn::Node10Job1Pod100>(
            "node10_job1_pod100",
            "kperf's scenario: lists all pods and events during a repeating Job of 100 pods on 10 virtual nodes.",
        ),
        scenario_benchmark::<scenarios::single_job_churn::Node10Job1Pod1k>(
            "node10_job1_pod1k",
            "kperf's scenario: gets single objects during a repeating Job of 1000 pods on 10 virtual nodes.",
        ),
        scenario_benchmark::<scenarios::single_job_churn::Node100Job1Pod3k>(
            "node100_job1_pod3k",
            "kperf's scenario: lists all pods and events during a repeating Job of 3000 pods on 100 virtual nodes.",
        ),
        scenario_benchmark::<scenarios::node100_job10_pod10k::Node100Job10Pod10k>(
            "node100_job10_pod10k",
            "kperf's scenario: gets single objects during 10 Jobs of 1000 pods on 100 virtual nodes.",
        ),
        scenario_benchmark::<scenarios::node100_pod10k::Node100Pod10k>(
            "node100_pod10k",
            "kperf's scenario: lists pods during rolling restarts of Deployments with 10000 pods on 100 virtual nodes.",
        ),
        scenario_benchmark::<scenarios::read_update::ReadUpdate>(
            "read_update",
            "kperf's scenario: lists and patches ConfigMaps, with a watch on each.",
        ),
        scenario_benchmark::<scenarios::timeseries_replay::TimeseriesReplay>(
            "timeseries_replay",
            "kperf's scenario: baseline, spike and recovery phases.",
        ),
        scenario_benchmark::<scenarios::single_job_churn::Warmup>(
            "warmup",
            "kperf's warm-up: lists all pods and events during a repeating Job of 3000 pods on 100 virtual nodes.",
        ),
    ];
}

multi_plugin::export_benchmarks!(Scenarios);
