//! kperf's `timeseries_replay`: ten runners send three consecutive phases: baseline, spike and recovery.
//!
//! Differences from kperf: the spike reaches its full rate, which a hidden per-connection rate limit halves in kperf;
//! and `duration` covers all phases, whereas in kperf it covers only the first. As in kperf, all phases reuse the
//! connections of the first.

use kperf_sdk::benchmark::prelude::*;

use crate::{
    Load, Scenario,
    end::{self, Work},
    profile::{Of, PODS, Size, profile, quorum_list, spec_of, stale_list},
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
const SECONDS: u64 = 80;
/// One year. A longer duration is assumed to be a typo.
const MAX_SECONDS: u64 = 365 * 24 * 60 * 60;

/// For each phase: its size, its duration out of [`DEFAULT_SECONDS`], and the shares of LISTs from the watch cache and
/// from etcd.
const PHASES: [(Size, u64, [u32; 2]); 3] = [
    (size(10, 5, 10), 30, [70, 30]),
    (size(100, 20, 50), 20, [60, 40]),
    (size(25, 10, 20), 30, [80, 20]),
];

const fn size(rate: u32, conns: u32, clients: u32) -> Size {
    Size {
        rate,
        conns,
        clients,
    }
}

fn specs(load: &Load) -> Vec<Value> {
    let whole = load.duration.unwrap_or(SECONDS);
    let page = Of {
        limit: 100,
        ..Of::default()
    };
    PHASES
        .iter()
        .map(|(size, seconds, [stale, quorum])| {
            let requests = vec![
                stale_list(*stale, PODS, Of::default()),
                quorum_list(*quorum, PODS, page),
            ];
            // The schema limits the duration, so this never overflows.
            let part = whole.saturating_mul(*seconds) / SECONDS;
            spec_of(load, *size, 0, part.max(1), requests)
        })
        .collect()
}

pub(crate) struct TimeseriesReplay;

impl Scenario for TimeseriesReplay {
    type Config = Config;

    const GRANTS: &'static [&'static str] = &["list:pods"];

    fn describe(config: &Config) -> Result<String, Failure> {
        if matches!(config.duration, Some(1 | 2)) {
            return Err(Failure::invalid_config(
                "duration",
                "duration must be at least 3 seconds, one for each phase".to_owned(),
            ));
        }
        let text = "Environment: the existing cluster. Workload: none; each runner lists pods at 10, then 100, then 25 req/s";
        Ok(text.to_owned())
    }

    fn run(_: &RunContext, config: &Config) -> Result<Verdict, Failure> {
        let load = Load {
            duration: config.duration.filter(|seconds| *seconds > 0),
            content_type: config.content_type,
            runners: config.runners,
            ..Load::default()
        };
        let profile = profile("timeseries-replay", specs(&load));
        let phase = load.start(&profile, RUNNERS)?;
        end::wait(&phase, Work::Done(String::new()))
    }
}

#[cfg(test)]
mod tests;
