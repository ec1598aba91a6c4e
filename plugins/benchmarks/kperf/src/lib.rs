//! kperf's scenarios. Each is a benchmark of its own in `scenarios/`; the other files are what they have in common.
//!
//! A scenario describes itself ([`describe`](run::describe)), prepares the cluster ([`pool`], namespaces, objects),
//! starts the load ([`profile`]) and does its own work meanwhile (for example [`jobs`]) until the load has ended
//! ([`end`]). The host deletes everything afterwards.
//!
//! The load is kperf's: the same requests in the same mix at the same rate, so that keys and numbers can be compared.
//! kperf's errors are corrected in all scenarios: pods go to the scenario's own virtual nodes and nowhere else,
//! descriptions match what is done, nothing is left in the cluster, and a name that is already taken is an error rather
//! than a panic.

pub mod config_maps;
pub mod end;
pub mod jobs;
pub mod pool;
pub mod profile;
mod scenarios;

use std::marker::PhantomData;

use kperf_sdk::benchmark::prelude::*;
use kperf_sdk::serde::de::DeserializeOwned;
use plugin_family::benchmark::{self, Benchmarks};

/// Size and duration of the load.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", rename_all = "camelCase", default)]
pub struct Load {
    /// Number of requests of each runner. If this and `duration` are absent or 0, as many as kperf sends.
    pub total: Option<u64>,
    /// How long to send, in seconds, if there is no total. 0 means absent.
    pub duration: Option<u64>,
    /// Requests a second of each runner; 0 = each client sends its next request as soon as it has an answer. If absent,
    /// kperf's rate.
    #[schemars(range(min = 0))]
    pub rate: Option<f64>,
    /// Format of the answers to ask for.
    pub content_type: ContentType,
    /// How many runners send. Each of them sends the whole load. If absent, kperf's number.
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

impl Load {
    /// Starts the load. Returns when its connections are open.
    pub fn start(&self, profile: &Value, runners: u32) -> Result<load::Phase, Failure> {
        run::progress("the load runs", 0, 0);
        load::Phase::start(
            "load",
            &profile.to_string(),
            self.runners.unwrap_or(runners),
        )
    }
}

/// One of kperf's scenarios.
pub(crate) trait Scenario: 'static {
    type Config: DeserializeOwned + JsonSchema;

    const GRANTS: &'static [&'static str];

    /// Describes environment and workload; also the output of a dry run.
    fn describe(config: &Self::Config) -> Result<String, Failure>;

    fn run(context: &RunContext, config: &Self::Config) -> Result<Verdict, Failure>;
}

/// Makes a benchmark of a scenario.
struct Of<S>(PhantomData<S>);

impl<S: Scenario> Benchmark for Of<S> {
    type Config = S::Config;

    fn wanted_grants() -> Vec<String> {
        S::GRANTS.iter().map(|&grant| grant.to_owned()).collect()
    }

    fn run(context: RunContext, config: S::Config) -> Result<Verdict, Failure> {
        let text = S::describe(&config)?;
        run::describe(&text);
        if context.dry_run {
            findings::info("dry-run", &text);
            return Ok(Verdict::passed("nothing was created, and nothing was sent"));
        }
        S::run(&context, &config)
    }
}

struct Scenarios;

const fn named<S: Scenario>(name: &'static str) -> benchmark::Benchmark {
    benchmark::Benchmark::new::<Of<S>>(name)
}

impl Benchmarks for Scenarios {
    const ALL: &'static [benchmark::Benchmark] = &[
        named::<scenarios::cilium_cr_list::CiliumCrList>("cilium_cr_list"),
        named::<scenarios::list_configmaps::ListConfigmaps>("list_configmaps"),
        named::<scenarios::one_job::Node10Job1Pod100>("node10_job1_pod100"),
        named::<scenarios::one_job::Node10Job1Pod1k>("node10_job1_pod1k"),
        named::<scenarios::one_job::Node100Job1Pod3k>("node100_job1_pod3k"),
        named::<scenarios::node100_job10_pod10k::Node100Job10Pod10k>("node100_job10_pod10k"),
        named::<scenarios::node100_pod10k::Node100Pod10k>("node100_pod10k"),
        named::<scenarios::read_update::ReadUpdate>("read_update"),
        named::<scenarios::timeseries_replay::TimeseriesReplay>("timeseries_replay"),
        named::<scenarios::one_job::Warmup>("warmup"),
    ];
}

plugin_family::export_benchmarks!(Scenarios);
