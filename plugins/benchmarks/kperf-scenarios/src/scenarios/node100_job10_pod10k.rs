//! kperf's `node100_job10_pod10k`: ten runners send GETs and small LISTs, while 10 Jobs of 1000 pods each run to
//! completion on 100 virtual nodes.
//!
//! Differences from kperf: finished Jobs are retained unless `ttlSecondsAfterFinished` is set, so that GETs of a Job
//! succeed until the end. kperf has a flag of that name but ignores it, and deletes finished Jobs immediately. The GETs
//! in `virtualnodes-kperf-io` read the first pod in that namespace.

use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::Need;

use crate::{
    LoadConfig, PreparedLoad, Scenario, declare_namespace,
    jobs::{self, JobParams},
    load_profile::{READ_MIX_GRANTS, RunnerSize, profile, read_mix, spec},
    names::metric,
    node_pool::NodePoolConfig,
    scenario_result::{self, WorkloadOutcome},
};

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", rename_all = "camelCase", default)]
#[schemars(deny_unknown_fields)]
pub(crate) struct Config {
    #[serde(flatten)]
    load: LoadConfig,
    #[serde(flatten)]
    nodes: NodePoolConfig,
    /// Number of Jobs.
    #[schemars(range(min = 6, max = 10_000))]
    jobs: u32,
    /// Number of pods per Job.
    #[schemars(range(min = 1, max = 100_000))]
    pods_per_job: u32,
    /// Number of pods of each Job that run concurrently.
    #[schemars(range(min = 1))]
    parallelism: u32,
    /// Seconds until a finished Job and its pods are deleted. If unset, the Job is retained until the end of the run.
    ttl_seconds_after_finished: Option<u32>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            load: LoadConfig::default(),
            nodes: NodePoolConfig::default(),
            jobs: 10,
            pods_per_job: 1000,
            parallelism: 100,
            ttl_seconds_after_finished: None,
        }
    }
}

const POOL: &str = "node100job10pod10k";
const NODES: u32 = 100;
const NAMESPACE: &str = "job10pod10k";
/// The Job that the load reads. It always exists, as there are at least 6 Jobs.
const READ_JOB_NAME: &str = "benchmark-jobs-5";
const RUNNERS: u32 = 10;
const SIZE: RunnerSize = RunnerSize {
    rate: 10,
    conns: 10,
    clients: 10,
};

pub(crate) struct Node100Job10Pod10k;

impl Scenario for Node100Job10Pod10k {
    type Config = Config;

    const ORDER: Option<u32> = Some(4);
    const GRANTS: &'static [&'static str] = READ_MIX_GRANTS;

    fn describe(config: &Config) -> Result<String, Failure> {
        let nodes = config.nodes.nodes.unwrap_or(NODES);
        Ok(format!(
            "Environment: {nodes} virtual nodes managed by kwok. Workload: {} Jobs of {} pods, each with a parallelism of {}",
            config.jobs, config.pods_per_job, config.parallelism,
        ))
    }

    fn prepare_load(config: &Config) -> Result<PreparedLoad, Failure> {
        let nodes = config.nodes.nodes.unwrap_or(NODES);
        let spec = spec(
            &config.load,
            SIZE,
            1000,
            read_mix(NAMESPACE, POOL, nodes, READ_JOB_NAME),
        );
        config
            .load
            .prepare(&profile("node100-job10-pod10k", vec![spec]), RUNNERS)
    }

    fn declare_writes(config: &Config) {
        config.nodes.create_pool(POOL, NODES).ok();
        declare_namespace(NAMESPACE, &jobs::kind());
        Need::Required.declare_watch(&jobs::kind(), NAMESPACE);
    }

    fn run(_: &RunContext, config: &Config, load: &PreparedLoad) -> Result<Verdict, Failure> {
        config.nodes.create_pool(POOL, NODES)?;
        cluster::create_namespace(NAMESPACE, &[])?;
        let tracker = jobs::track(NAMESPACE)?;
        create_jobs(config)?;
        let phase = load.start()?;
        let workload = WorkloadOutcome::from_result(wait_for_jobs(&phase, &tracker, config))?;
        let verdict = scenario_result::conclude(&phase, workload)?;
        jobs::report_completion(&tracker);
        Ok(verdict)
    }
}

fn create_jobs(config: &Config) -> Result<(), Failure> {
    let options = BulkOptions::unpaced("create Jobs", 10).stop_on_failure();
    let bulk = Bulk::unmeasured(&options);
    for index in 0..config.jobs {
        let name = format!("benchmark-jobs-{index}");
        let job = JobParams {
            namespace: NAMESPACE,
            name: &name,
            pods: config.pods_per_job,
            parallelism: config.parallelism,
            pool: POOL,
            ttl_seconds: config.ttl_seconds_after_finished,
        };
        bulk.push(&[Action::of(Operation::create(&job.manifest()))])?;
    }
    bulk.finish().map(drop)
}

/// Waits until the Jobs are complete or the load has ended, whichever comes first. Returns a summary.
fn wait_for_jobs(
    phase: &load::Phase,
    tracker: &Tracker,
    config: &Config,
) -> Result<String, Failure> {
    jobs::wait_for_milestone(phase, tracker, "complete", config.jobs.into())?;
    let completed = jobs::reached(tracker, "complete");
    run::report_metric(metric::JOBS_BEGUN, f64::from(config.jobs), "objects", &[]);
    run::report_metric(metric::JOBS_COMPLETED, completed as f64, "objects", &[]);
    Ok(format!(
        "{completed} of {} background Jobs completed",
        config.jobs
    ))
}
