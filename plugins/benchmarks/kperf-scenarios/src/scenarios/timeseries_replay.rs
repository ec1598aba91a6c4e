//! kperf's `timeseries_replay`: ten runners send three consecutive phases: baseline, spike and recovery.
//!
//! Differences from kperf: the spike reaches its full rate, which a hidden per-connection rate limit halves in kperf;
//! and `duration` covers all phases, whereas in kperf it covers only the first. As in kperf, all phases reuse the
//! connections of the first.

use kperf_sdk::benchmark::prelude::*;

use crate::{
    LoadConfig, PreparedLoad, Scenario,
    load_profile::{
        ListOptions, PODS, RunnerSize, profile, quorum_list, spec_with_length, stale_list,
    },
    scenario_result::{self, WorkloadOutcome},
};

#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", rename_all = "camelCase", default)]
#[schemars(deny_unknown_fields)]
pub(crate) struct Config {
    /// Total duration of all phases in seconds. The phases keep their proportions. If unset or 0, defaults to 80, which
    /// gives phases of 30, 20 and 30 seconds.
    #[schemars(range(max = MAX_SECONDS))]
    duration: Option<u64>,
    /// Content type to request for responses.
    content_type: crate::ContentType,
    /// Number of runners. Each runner sends the whole load. Defaults to 10.
    #[schemars(range(min = 1, max = 1000))]
    runners: Option<u32>,
}

const RUNNERS: u32 = 10;
/// Duration of all phases in kperf, in seconds.
const DEFAULT_SECONDS: u64 = 80;
/// One year. A longer duration is assumed to be a typo.
const MAX_SECONDS: u64 = 365 * 24 * 60 * 60;

struct Phase {
    size: RunnerSize,
    /// The duration out of [`DEFAULT_SECONDS`].
    seconds: u64,
    /// The shares of LISTs from the watch cache.
    stale_shares: u32,
    /// The shares of LISTs from etcd.
    quorum_shares: u32,
}

/// Baseline, spike and recovery.
const PHASES: [Phase; 3] = [
    Phase {
        size: RunnerSize {
            rate: 10,
            conns: 5,
            clients: 10,
        },
        seconds: 30,
        stale_shares: 70,
        quorum_shares: 30,
    },
    Phase {
        size: RunnerSize {
            rate: 100,
            conns: 20,
            clients: 50,
        },
        seconds: 20,
        stale_shares: 60,
        quorum_shares: 40,
    },
    Phase {
        size: RunnerSize {
            rate: 25,
            conns: 10,
            clients: 20,
        },
        seconds: 30,
        stale_shares: 80,
        quorum_shares: 20,
    },
];

fn specs(load: &LoadConfig) -> Vec<Value> {
    let total_seconds = load.duration.unwrap_or(DEFAULT_SECONDS);
    let paginated = ListOptions {
        limit: 100,
        ..ListOptions::default()
    };
    PHASES
        .iter()
        .map(|phase| {
            let requests = vec![
                stale_list(phase.stale_shares, PODS, ListOptions::default()),
                quorum_list(phase.quorum_shares, PODS, paginated),
            ];
            // The schema limits the duration, so this never overflows.
            let phase_seconds = total_seconds.saturating_mul(phase.seconds) / DEFAULT_SECONDS;
            let unset_total = 0;
            spec_with_length(
                load,
                phase.size,
                unset_total,
                phase_seconds.max(1),
                requests,
            )
        })
        .collect()
}

pub(crate) struct TimeseriesReplay;

impl Scenario for TimeseriesReplay {
    type Config = Config;

    const ORDER: Option<u32> = Some(9);
    const GRANTS: &'static [&'static str] = &["list:pods"];

    fn describe(config: &Config) -> Result<String, Failure> {
        if matches!(config.duration, Some(1 | 2)) {
            return Err(Failure::invalid_config(
                "duration",
                "must be at least 3 seconds: 1 second for each of the 3 phases".to_owned(),
            ));
        }
        let text = "Environment: the existing cluster. Workload: none; each runner lists pods at 10, then 100, then 25 req/s";
        Ok(text.to_owned())
    }

    fn prepare_load(config: &Config) -> Result<PreparedLoad, Failure> {
        let load = LoadConfig {
            duration: config.duration.filter(|seconds| *seconds > 0),
            content_type: config.content_type,
            runners: config.runners,
            ..LoadConfig::default()
        };
        let profile = profile("timeseries-replay", specs(&load));
        load.prepare(&profile, RUNNERS)
    }

    fn declare_writes(_: &Config) {}

    fn run(_: &RunContext, _: &Config, load: &PreparedLoad) -> Result<Verdict, Failure> {
        let phase = load.start()?;
        scenario_result::conclude(&phase, WorkloadOutcome::Done(String::new()))
    }
}

#[cfg(test)]
mod tests;
