//! kperf's scenarios that repeatedly create and delete one Job on virtual nodes. They differ in size and request mix.
//!
//! * `node10_job1_pod100`, `node100_job1_pod3k`: cluster-wide LISTs of pods and events.
//! * `node10_job1_pod1k`: GETs and small LISTs. Unlike in kperf, the GETs in `virtualnodes-kperf-io` read the first pod
//!   in that namespace, because one kwok pod simulates many nodes here. As in kperf, the Job does not exist between
//!   rounds, so GETs of it then return 404.
//! * `warmup`: makes a managed control plane scale up before a measurement. The command `kperf-host warmup` runs it if
//!   an API server has too few CPU cores, and reports the number of cores afterwards.

use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::Need;

use crate::{
    LoadConfig, PreparedLoad, Scenario, declare_namespace,
    jobs::{self, JobParams},
    load_profile::{READ_MIX_GRANTS, RunnerSize, cluster_wide_list_mix, profile, read_mix, spec},
    node_pool::NodePoolConfig,
    scenario_result,
};

#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", rename_all = "camelCase", default)]
#[schemars(deny_unknown_fields)]
pub(crate) struct Config {
    #[serde(flatten)]
    load: LoadConfig,
    #[serde(flatten)]
    nodes: NodePoolConfig,
    /// Number of pods of the Job. Defaults to the number in the scenario's name.
    #[schemars(range(min = 1, max = 1_000_000))]
    pods: Option<u32>,
    /// Number of pods of the Job that run concurrently. Defaults to 100, or to 10 for `node10_job1_pod100`.
    #[schemars(range(min = 1))]
    parallelism: Option<u32>,
}

/// The Job and runner parameters in which these scenarios differ.
pub(crate) struct Defaults {
    /// The name of the node pool. Its nodes are named `<pool>-<i>`.
    pool: &'static str,
    nodes: u32,
    namespace: &'static str,
    pods: u32,
    parallelism: u32,
    profile: &'static str,
    runners: u32,
    size: RunnerSize,
    total: u64,
    requests: fn(nodes: u32) -> Vec<Value>,
}

pub(crate) trait OneJob: 'static {
    const ORDER: Option<u32>;
    const GRANTS: &'static [&'static str] = &["create:nodes", "list:pods", "list:events"];
    const DEFAULTS: Defaults;
}

const fn size(rate: u32, clients: u32) -> RunnerSize {
    RunnerSize {
        rate,
        conns: 10,
        clients,
    }
}

pub(crate) struct Node10Job1Pod100;

impl OneJob for Node10Job1Pod100 {
    const ORDER: Option<u32> = Some(1);
    const DEFAULTS: Defaults = Defaults {
        pool: "node10job1pod100",
        nodes: 10,
        namespace: "job1pod100",
        pods: 100,
        parallelism: 10,
        profile: "node10-job1-pod100",
        runners: 1,
        size: size(10, 10),
        total: 1000,
        requests: |_| cluster_wide_list_mix(),
    };
}

pub(crate) struct Node10Job1Pod1k;

impl OneJob for Node10Job1Pod1k {
    const ORDER: Option<u32> = Some(2);
    const GRANTS: &'static [&'static str] = READ_MIX_GRANTS;
    const DEFAULTS: Defaults = Defaults {
        pool: "node10job1pod1k",
        nodes: 10,
        namespace: "job1pod1k",
        pods: 1000,
        parallelism: 100,
        profile: "node10-job1-pod1k",
        runners: 10,
        size: size(10, 10),
        total: 1000,
        requests: |nodes| read_mix("job1pod1k", "node10job1pod1k", nodes, JOB_NAME),
    };
}

pub(crate) struct Node100Job1Pod3k;

impl OneJob for Node100Job1Pod3k {
    const ORDER: Option<u32> = Some(3);
    const DEFAULTS: Defaults = Defaults {
        pool: "node100job1pod3k",
        nodes: 100,
        namespace: "job1pod3k",
        pods: 3000,
        parallelism: 100,
        profile: "node100-job1-pod3k",
        runners: 10,
        size: size(10, 100),
        total: 36_000,
        requests: |_| cluster_wide_list_mix(),
    };
}

pub(crate) struct Warmup;

impl OneJob for Warmup {
    const ORDER: Option<u32> = None;
    const DEFAULTS: Defaults = Defaults {
        pool: "warmup",
        nodes: 100,
        namespace: "warmupjob",
        pods: 3000,
        parallelism: 100,
        profile: "warm-up",
        runners: 10,
        size: size(20, 100),
        total: 10_000,
        requests: |_| cluster_wide_list_mix(),
    };
}

/// The Job's name, as in kperf.
const JOB_NAME: &str = "batchjobs";

impl<S: OneJob> Scenario for S {
    type Config = Config;

    const ORDER: Option<u32> = <S as OneJob>::ORDER;
    const GRANTS: &'static [&'static str] = <S as OneJob>::GRANTS;

    fn describe(config: &Config) -> Result<String, Failure> {
        let defaults = S::DEFAULTS;
        Ok(format!(
            "Environment: {} virtual nodes managed by kwok. Workload: 1 Job of {} pods with a parallelism of {}, recreated \
             repeatedly with a pause of 5 s",
            config.nodes.nodes.unwrap_or(defaults.nodes),
            config.pods.unwrap_or(defaults.pods),
            config.parallelism.unwrap_or(defaults.parallelism),
        ))
    }

    fn prepare_load(config: &Config) -> Result<PreparedLoad, Failure> {
        let defaults = S::DEFAULTS;
        let requests = (defaults.requests)(config.nodes.nodes.unwrap_or(defaults.nodes));
        let spec = spec(&config.load, defaults.size, defaults.total, requests);
        let profile = profile(defaults.profile, vec![spec]);
        config.load.prepare(&profile, defaults.runners)
    }

    fn declare_writes(config: &Config) {
        let defaults = S::DEFAULTS;
        config.nodes.create_pool(defaults.pool, defaults.nodes).ok();
        declare_namespace(defaults.namespace, &jobs::kind());
        Need::Required.declare_watch(&jobs::kind(), defaults.namespace);
        cluster::delete(&jobs::kind(), defaults.namespace, JOB_NAME).ok();
    }

    fn run(_: &RunContext, config: &Config, load: &PreparedLoad) -> Result<Verdict, Failure> {
        let defaults = S::DEFAULTS;
        config.nodes.create_pool(defaults.pool, defaults.nodes)?;
        cluster::create_namespace(defaults.namespace, &[])?;
        let phase = load.start()?;
        let job = JobParams {
            namespace: defaults.namespace,
            name: JOB_NAME,
            pods: config.pods.unwrap_or(defaults.pods),
            parallelism: config.parallelism.unwrap_or(defaults.parallelism),
            pool: defaults.pool,
            ttl_seconds: None,
        };
        let workload = jobs::repeat(&phase, &job)?;
        scenario_result::conclude(&phase, workload)
    }
}
