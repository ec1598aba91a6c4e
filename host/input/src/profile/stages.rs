//! The keys `stages` and `arrivals` of a spec, which shape an open loop over time.

use std::time::Duration;

use kperf_engine::config::{ArrivalProcess, Stage, Stages};

use super::{
    LoadSpec, Profile,
    flags_and_defaults::{MAX_DURATION, RATE_RANGE},
};
use crate::{
    document::{
        FieldReader, Problem, get_non_null,
        source_map::{item_path, key_path},
    },
    keys::{Key, keys},
    yaml_value::{Mapping, Yaml},
};

pub const STAGE_KEYS: &[Key] = keys! {
    /// Length of the stage, in seconds or with a unit (`30s`). 0 jumps to the rate.
    "duration": Duration, required();
    /// The rate at the end of the stage. Nothing is sent while the rate is 0.
    "rate": Rate, required();
};
/// Limited because the report lists all stages.
pub const MAX_STAGES: usize = 1000;

/// The value of `arrivals` in a profile.
pub fn arrivals_name(arrivals: ArrivalProcess) -> &'static str {
    match arrivals {
        ArrivalProcess::Uniform | ArrivalProcess::Interleaved { .. } => "uniform",
        ArrivalProcess::Poisson { .. } => "poisson",
    }
}

impl FieldReader<'_> {
    /// The seed of Poisson arrivals is set when the phase starts.
    pub(super) fn arrivals(&mut self, path: &str, map: &Mapping) -> Option<ArrivalProcess> {
        let text = self.string(path, map, "arrivals")?;
        let known = [ArrivalProcess::Uniform, ArrivalProcess::Poisson { seed: 0 }];
        let found = known
            .into_iter()
            .find(|known| arrivals_name(*known) == text);
        if found.is_none() {
            self.add_problem(
                &key_path(path, "arrivals"),
                "must be `uniform` or `poisson`",
            );
        }
        found
    }

    /// Reads `stages`, and cuts them off at `maxDuration`.
    pub(super) fn stages(
        &mut self,
        path: &str,
        map: &Mapping,
        start_rate: Option<f64>,
    ) -> Vec<Stage> {
        let mut stages = self.stage_list(path, map);
        if let Some(max_duration) = self.duration(path, map, "maxDuration") {
            if get_non_null(map, "stages").is_none() {
                self.add_problem(
                    &key_path(path, "maxDuration"),
                    "requires `stages`; use `duration` for a constant rate",
                );
            }
            truncate(&mut stages, start_rate.unwrap_or(0.0), max_duration);
        }
        stages
    }

    fn stage_list(&mut self, path: &str, map: &Mapping) -> Vec<Stage> {
        let path = key_path(path, "stages");
        match get_non_null(map, "stages") {
            None => Vec::new(),
            Some(Yaml::Sequence(items)) if (1..=MAX_STAGES).contains(&items.len()) => items
                .iter()
                .enumerate()
                .filter_map(|(index, item)| self.stage(&item_path(&path, index), item))
                .collect(),
            Some(_) => {
                let message = format!(
                    "must be a list of 1 to {MAX_STAGES} stages, such as [{{duration: 30s, rate: 100}}]"
                );
                self.add_problem(&path, message);
                Vec::new()
            }
        }
    }

    fn stage(&mut self, path: &str, value: &Yaml) -> Option<Stage> {
        let Yaml::Mapping(map) = value else {
            self.add_problem(path, "must be a mapping with `duration` and `rate`");
            return None;
        };
        // A misspelt key is reported only once, as unknown.
        if self.check_keys(path, map, STAGE_KEYS) || self.lenient {
            for key in STAGE_KEYS
                .iter()
                .map(|key| key.name)
                .filter(|key| get_non_null(map, key).is_none())
            {
                let message = format!(
                    "missing `{key}`; a stage needs its `duration`, and the `rate` at its end"
                );
                self.add_problem(path, message);
            }
        }
        let duration = self.duration(path, map, "duration");
        let rate_per_sec = self.rate(path, map, "rate")?;
        if rate_per_sec != 0.0 && !RATE_RANGE.contains(&rate_per_sec) {
            let (min, max) = (RATE_RANGE.start(), RATE_RANGE.end());
            let message = format!("must be 0, or between {min:e} and {max:e} per second");
            self.add_problem(&key_path(path, "rate"), message);
        }
        Some(Stage {
            duration: duration?,
            rate_per_sec,
        })
    }
}

/// Shortens the stages to `remaining`, without changing the slope of the last ramp.
fn truncate(stages: &mut Vec<Stage>, mut rate: f64, mut remaining: Duration) {
    for (index, stage) in stages.iter_mut().enumerate() {
        if stage.duration > remaining {
            stage.rate_per_sec =
                rate + (stage.rate_per_sec - rate) * remaining.div_duration_f64(stage.duration);
            stage.duration = remaining;
        }
        rate = stage.rate_per_sec;
        remaining -= stage.duration;
        if remaining.is_zero() {
            return stages.truncate(index + 1);
        }
    }
}

impl Profile {
    /// Builds the stages of a spec, beginning with a jump to the spec's `rate`. Adds conflicts with other keys and with flags
    /// to `problems`. Returns `None` if the spec has no stages.
    pub(super) fn resolve_stages(
        &self,
        spec: &LoadSpec,
        problems: &mut Vec<Problem>,
    ) -> Option<Stages> {
        if spec.stages.is_empty() {
            return None;
        }
        let mut reject = |key: &str, message: &str| {
            problems.push(self.problem(&key_path(&spec.path, key), message));
        };
        for (key, is_set) in [
            ("total", spec.total.is_some()),
            ("duration", spec.duration.is_some()),
        ] {
            if is_set {
                reject(
                    key,
                    &format!(
                        "cannot be combined with `stages`, which determine the duration and the number of requests; remove `{key}`"
                    ),
                );
            }
        }
        for (flag, is_set) in [
            ("--rate", self.flags.rate.is_some()),
            ("--total", self.flags.total.is_some()),
            ("--duration", self.flags.duration.is_some()),
        ] {
            if is_set {
                reject(
                    "stages",
                    &format!(
                        "cannot be combined with {flag}; remove the flag, and edit the stages instead"
                    ),
                );
            }
        }
        let start = spec
            .rate
            .filter(|rate| *rate > 0.0)
            .map(|rate_per_sec| Stage {
                duration: Duration::ZERO,
                rate_per_sec,
            });
        let stages = Stages::new(start.into_iter().chain(spec.stages.iter().copied()));
        if stages.duration() > MAX_DURATION {
            reject("stages", "must last at most 100 years in total");
        } else if stages.count_by(stages.duration()) <= 0.5 {
            // The first uniform arrival is due when the expected number of arrivals reaches one half.
            reject(
                "stages",
                "no request would be sent; raise the `rate` or the `duration` of a stage",
            );
        }
        Some(stages)
    }
}
