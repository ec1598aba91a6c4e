//! kperf's `read_update`: ten runners list and merge-patch ConfigMaps, while each ConfigMap is watched.
//!
//! Differences from kperf:
//! * The ConfigMaps are in a new namespace that the run creates. kperf uses `default`, including any ConfigMaps that
//!   already exist there.
//! * Patches modify the objects. kperf's patches are identical, so all but the first patch of an object are no-ops.
//!   This scenario has [`PATCH_VARIANTS`] different patches, so only about one patch in that many is a no-op.
//! * `readRatio` may be 1, and the error message states the range that is actually checked.

use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::Need;

use crate::{
    LoadConfig, PreparedLoad, Scenario,
    config_maps::ConfigMapSet,
    declare_namespace,
    load_profile::{CONFIG_MAPS, ListOptions, RunnerSize, profile, spec, stale_list},
    names::metric,
    scenario_result::{self, WorkloadOutcome},
};

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", rename_all = "camelCase", default)]
#[schemars(deny_unknown_fields)]
pub(crate) struct Config {
    #[serde(flatten)]
    load: LoadConfig,
    /// Namespace of the ConfigMaps. It must not exist yet: the run creates and deletes it.
    #[schemars(length(min = 1))]
    read_update_namespace: String,
    /// Number of ConfigMaps. Each has its own watch.
    #[schemars(range(min = 1, max = 10_000))]
    read_update_configmap_total: u32,
    /// Bytes of data in each ConfigMap.
    #[schemars(range(min = 1, max = 1_000_000))]
    read_update_configmap_size: u32,
    /// Prefix of the ConfigMap names, which follows `runkperf-cm-`.
    #[schemars(length(min = 1))]
    read_update_name_pattern: String,
    /// Fraction of the requests that are LISTs. The rest are PATCHes.
    #[schemars(range(min = 0.01, max = 1.0))]
    read_ratio: f64,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            load: LoadConfig::default(),
            read_update_namespace: "kperf-read-update".to_owned(),
            read_update_configmap_total: 100,
            read_update_configmap_size: 1024,
            read_update_name_pattern: "kperf-read-update".to_owned(),
            read_ratio: 0.5,
        }
    }
}

const RUNNERS: u32 = 10;
const TOTAL: u64 = 3600;
const SIZE: RunnerSize = RunnerSize {
    rate: 10,
    conns: 10,
    clients: 10,
};
/// As in kperf, two ConfigMaps are created concurrently.
const CREATE_CONCURRENCY: u32 = 2;
/// Number of different patches.
const PATCH_VARIANTS: u32 = 16;

impl Config {
    fn config_maps(&self) -> ConfigMapSet<'_> {
        ConfigMapSet {
            namespace: &self.read_update_namespace,
            name: &self.read_update_name_pattern,
            total: self.read_update_configmap_total,
            size: self.read_update_configmap_size,
            group_size: CREATE_CONCURRENCY,
        }
    }

    /// Builds the mix of LISTs and PATCHes. The shares are scaled by [`PATCH_VARIANTS`], so that the write share
    /// divides evenly among the patches.
    fn requests(&self, prefix: &str) -> Vec<Value> {
        let reads = (self.read_ratio * 100.0).round() as u32;
        let list = ListOptions {
            namespace: &self.read_update_namespace,
            ..ListOptions::default()
        };
        let mut requests = vec![stale_list(reads * PATCH_VARIANTS, CONFIG_MAPS, list)];
        let writes = 100_u32.saturating_sub(reads);
        if writes > 0 {
            requests.extend((0..PATCH_VARIANTS).map(|variant| self.patch(writes, prefix, variant)));
        }
        requests
    }

    fn patch(&self, shares: u32, prefix: &str, variant: u32) -> Value {
        let body =
            json!({"metadata": {"labels": {"test-label": format!("mutation-test-{variant}")}}});
        json!({"shares": shares, "patch": {
            "group": "", "version": "v1", "resource": "configmaps",
            "namespace": self.read_update_namespace, "name": prefix,
            "keySpaceSize": self.read_update_configmap_total,
            "patchType": "merge", "body": body.to_string(),
        }})
    }
}

pub(crate) struct ReadUpdate;

impl Scenario for ReadUpdate {
    type Config = Config;

    const ORDER: Option<u32> = Some(8);
    const GRANTS: &'static [&'static str] = &[];

    fn describe(config: &Config) -> Result<String, Failure> {
        Ok(format!(
            "Environment: the existing cluster. Workload: {} ConfigMaps of {} bytes, each with its own watch; a fraction ({}) \
             of the requests list the ConfigMaps, and the rest each patch one ConfigMap",
            config.read_update_configmap_total,
            config.read_update_configmap_size,
            config.read_ratio,
        ))
    }

    fn prepare_load(config: &Config) -> Result<PreparedLoad, Failure> {
        let set = config.config_maps();
        let requests = config.requests(&set.prefix());
        let profile = profile(
            "read-update",
            vec![spec(&config.load, SIZE, TOTAL, requests)],
        );
        config.load.prepare(&profile, RUNNERS)
    }

    fn declare_writes(config: &Config) {
        declare_namespace(&config.read_update_namespace, &Kind::new("v1", "ConfigMap"));
        Need::Required.declare_watch(&Kind::new("v1", "ConfigMap"), &config.read_update_namespace);
    }

    fn run(context: &RunContext, config: &Config, load: &PreparedLoad) -> Result<Verdict, Failure> {
        let set = config.config_maps();
        cluster::create_namespace(set.namespace, &[]).map_err(|failure| {
            if failure.code != "already-exists" {
                return failure;
            }
            Failure::new(
                failure.code,
                format!(
                    "{}; readUpdateNamespace must be a new namespace, which the run creates and deletes",
                    failure.message
                ),
            )
        })?;
        set.create(context.seed)?;
        let watches = start_watches(&set)?;

        let phase = load.start()?;
        // The load and the watches run in the host, so just wait.
        while !phase.ended_within(60_000)? {}
        let events: u64 = watches.iter().map(|watch| watch.counts().events).sum();
        run::report_metric(metric::WATCHES, watches.len() as f64, "objects", &[]);
        run::report_metric(metric::WATCH_EVENTS, events as f64, "objects", &[]);
        let summary = format!(
            "{} background watches received {events} events",
            watches.len()
        );
        scenario_result::conclude(&phase, WorkloadOutcome::Done(summary))
    }
}

/// Starts one watch per ConfigMap, selected by name.
fn start_watches(set: &ConfigMapSet<'_>) -> Result<Vec<Tracker>, Failure> {
    (0..set.total)
        .map(|index| {
            run::progress("start watches", index.into(), set.total.into());
            let name = format!("{}-{index}", set.prefix());
            let scope = Scope::namespace(set.namespace).fields(format!("metadata.name={name}"));
            let options = TrackerOptions::new(name, Kind::new("v1", "ConfigMap"), scope)
                .milestone(Milestone::new("seen"));
            Tracker::start(&options)
        })
        .collect()
}

#[cfg(test)]
mod tests;
