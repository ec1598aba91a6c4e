//! kperf's `list_configmaps`: ten runners list all ConfigMaps in the cluster, from the watch cache and from etcd.
//!
//! Difference from kperf: `runningTime` in the result is the actual duration of the load, whereas kperf reports 0.

use kperf_sdk::benchmark::prelude::*;

use crate::{
    LoadConfig, PreparedLoad, Scenario,
    config_maps::ConfigMapSet,
    declare_namespace,
    load_profile::{CONFIG_MAPS, ListOptions, RunnerSize, profile, quorum_list, spec, stale_list},
    scenario_result::{self, WorkloadOutcome},
};

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", rename_all = "camelCase", default)]
#[schemars(deny_unknown_fields)]
pub(crate) struct Config {
    #[serde(flatten)]
    load: LoadConfig,
    /// Bytes of data in each ConfigMap.
    #[schemars(range(min = 1, max = 1_000_000))]
    size: u32,
    /// Number of ConfigMaps to create concurrently.
    #[schemars(range(min = 1))]
    group_size: u32,
    /// Number of ConfigMaps.
    #[schemars(range(min = 1, max = 1_000_000))]
    configmap_amount: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            load: LoadConfig::default(),
            size: 1000,
            group_size: 100,
            configmap_amount: 1024,
        }
    }
}

const NAMESPACE: &str = "kperf-configmaps-bench";
const SET_NAME: &str = "runkperf-bench";
const RUNNERS: u32 = 10;
const TOTAL: u64 = 1000;
const SIZE: RunnerSize = RunnerSize {
    rate: 10,
    conns: 10,
    clients: 10,
};

pub(crate) struct ListConfigmaps;

impl Scenario for ListConfigmaps {
    type Config = Config;

    const ORDER: Option<u32> = Some(6);
    const GRANTS: &'static [&'static str] = &["list:configmaps"];

    fn describe(config: &Config) -> Result<String, Failure> {
        Ok(format!(
            "Environment: the existing cluster. Workload: {} ConfigMaps of {} bytes in one namespace; the load lists all \
             ConfigMaps in the cluster",
            config.configmap_amount, config.size,
        ))
    }

    fn prepare_load(config: &Config) -> Result<PreparedLoad, Failure> {
        let requests = vec![
            stale_list(100, CONFIG_MAPS, ListOptions::default()),
            quorum_list(100, CONFIG_MAPS, ListOptions::default()),
        ];
        let profile = profile(
            "list-configmaps",
            vec![spec(&config.load, SIZE, TOTAL, requests)],
        );
        config.load.prepare(&profile, RUNNERS)
    }

    fn declare_writes(_: &Config) {
        declare_namespace(NAMESPACE, &Kind::new("v1", "ConfigMap"));
    }

    fn run(context: &RunContext, config: &Config, load: &PreparedLoad) -> Result<Verdict, Failure> {
        cluster::create_namespace(NAMESPACE, &[])?;
        ConfigMapSet {
            namespace: NAMESPACE,
            name: SET_NAME,
            total: config.configmap_amount,
            size: config.size,
            group_size: config.group_size,
        }
        .create(context.seed)?;
        run::report_fact("configmapSizeInBytes", &config.size.to_string());

        let start_ns = run::now_ns();
        let phase = load.start()?;
        let verdict = scenario_result::conclude(&phase, WorkloadOutcome::Done(String::new()))?;
        let seconds = run::now_ns().saturating_sub(start_ns) as f64 / 1e9;
        run::report_fact("runningTime", &json!(format!("{seconds:.3}s")).to_string());
        Ok(verdict)
    }
}
