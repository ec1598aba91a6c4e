//! Checks that all reports come from the same profile: the same variant of an experiment, the same plugins, the same
//! phases in the same order, and the same per-runner settings.
//!
//! Settings such as the rate are summed over concurrent runners.

use std::collections::BTreeSet;

use anyhow::{bail, ensure};
use kperf_report::{Labels, Phase, Report};

use super::metadata::MergedLabels;

const REPETITION_LABEL: &str = "repetition";
/// Settings that are summed over runners: ten runners at 100 req/s give 1 000 req/s.
const SUMMED_SETTINGS: [&str; 8] = [
    "rate",
    "total",
    "conns",
    "clients",
    "peak_conns",
    "peak_clients",
    "shards",
    "max_backlog",
];
/// The summed settings whose merged value is their highest sum at any time, instead of the mean of consecutive runs.
pub(super) const PEAK_SETTINGS: [&str; 4] = ["conns", "clients", "peak_conns", "peak_clients"];
/// Settings that must be equal for all runners. For summed settings, the per-runner value is compared.
const MATCHED_SETTINGS: [&str; 11] = [
    "rate",
    "stages",
    "arrivals",
    "total",
    "duration_ns",
    "conns",
    "clients",
    "http",
    "content_type",
    "max_retries",
    "deadline",
];
/// Settings that are at least 1 in each runner, so that their sum depends on the number of runners.
const ROUNDED_UP_SETTINGS: [&str; 2] = ["conns", "clients"];
/// Setting of a merged phase: the number of its runners.
const RUNNERS: &str = "runners";
/// Setting of a merged phase: the most runners that were active at the same time. Absent if all of them were.
const CONCURRENT_RUNNERS: &str = "concurrent_runners";

/// The profile of the first report, to which the others are compared.
#[derive(Debug)]
pub(super) struct Profile {
    runner: String,
    plugins: BTreeSet<String>,
    /// Names of the phases, each with its settings.
    phases: Vec<(String, Labels)>,
    /// True if the run completed, so that no phase is missing.
    is_complete: bool,
    /// The first run of an experiment, and its variant.
    variant: Option<(String, Labels)>,
}

impl Profile {
    pub(super) fn from_report(runner: &str, report: &Report) -> Self {
        let phases = phases(report).map(|phase| (phase.name.clone(), phase.settings.clone()));
        Self {
            runner: runner.to_owned(),
            plugins: plugins(report),
            phases: phases.collect(),
            is_complete: report.is_completed(),
            variant: None,
        }
    }

    /// Fails if a report is of another variant than an earlier report. An experiment labels each run with its levels and its repetition.
    pub(super) fn check_variant(&mut self, runner: &str, report: &Report) -> anyhow::Result<()> {
        let mut labels = report.labels.clone();
        if labels.remove(REPETITION_LABEL).is_none() {
            return Ok(());
        }
        let (first, expected) = self
            .variant
            .get_or_insert_with(|| (runner.to_owned(), labels.clone()));
        let describe = |own: &Labels, other: &Labels| {
            let differing = own
                .iter()
                .filter(|(name, value)| other.get(*name) != Some(value));
            let texts = Vec::from_iter(differing.map(|(name, value)| format!("{name}={value}")));
            list(&texts, "fewer labels")
        };
        ensure!(
            labels == *expected,
            "ran with {}, but {first} ran with {}; `kperf-host report DIRECTORY` compares the variants of an experiment, \
             and `kperf-host merge --mixed` pools them",
            describe(&labels, expected),
            describe(expected, &labels),
        );
        Ok(())
    }

    /// Fails if a report has a different profile. A run that ended early may have fewer phases, but no different
    /// phases.
    pub(super) fn check(&self, report: &Report) -> anyhow::Result<()> {
        const HINT: &str = "only reports from the same profile can be merged (`kperf-host merge --mixed` overrides this)";
        let first = &self.runner;
        let plugins = plugins(report);
        if plugins != self.plugins {
            let (actual, expected) = (&plugins - &self.plugins, &self.plugins - &plugins);
            let [actual, expected] = [actual, expected].map(|names| list(&names, "fewer plugins"));
            bail!("ran with {actual}, but {first} ran with {expected}; {HINT}");
        }
        let actual: Vec<&str> = phases(report).map(|phase| phase.name.as_str()).collect();
        let expected: Vec<&str> = self.phases.iter().map(|(name, _)| name.as_str()).collect();
        let is_complete = report.is_completed();
        let is_compatible = actual == expected
            || (!is_complete && expected.starts_with(&actual))
            || (!self.is_complete && actual.starts_with(&expected));
        ensure!(
            is_compatible,
            "phases differ from {first}: found {}, expected {}; {HINT}",
            list(&actual, "none"),
            list(&expected, "none"),
        );
        for (phase, (name, expected)) in phases(report).zip(&self.phases) {
            // `--runners` splits the rate and the total of a profile, whereas each runner of `rg run` sends all of it.
            // Reports with different numbers of runners therefore match if either their sums or their per-runner values do.
            let is_same_sum = |key: &&str| phase.settings.get(*key) == expected.get(*key);
            let is_same_load = (MATCHED_SETTINGS.iter())
                .filter(|key| !ROUNDED_UP_SETTINGS.contains(key))
                .all(is_same_sum);
            if is_same_load && runners(&phase.settings) != runners(expected) {
                continue;
            }
            let [actual, expected] = [&phase.settings, expected].map(per_runner_settings);
            for ((key, actual), expected) in MATCHED_SETTINGS.iter().zip(&actual).zip(&expected) {
                ensure!(
                    actual == expected,
                    "phase `{name}` ran with {key} = {actual}, but with {expected} in {first}; {HINT}"
                );
            }
        }
        Ok(())
    }
}

/// All phases except bulk operations, whose number may differ between runs of a benchmark.
fn phases(report: &Report) -> impl Iterator<Item = &Phase> {
    report.phases.iter().filter(|phase| !phase.is_bulk())
}

/// Names of the plugins, each with the first digits of its digest.
fn plugins(report: &Report) -> BTreeSet<String> {
    let plugins = report.plugins.iter().map(|plugin| {
        let digest = plugin.sha256.get(..12).unwrap_or(&plugin.sha256);
        format!("plugin {} {} ({digest}…)", plugin.name, plugin.version)
    });
    plugins.collect()
}

fn list<'a>(names: impl IntoIterator<Item = &'a (impl AsRef<str> + 'a)>, if_empty: &str) -> String {
    let names: Vec<&str> = names.into_iter().map(AsRef::as_ref).collect();
    if names.is_empty() {
        if_empty.to_owned()
    } else {
        names.join(", ")
    }
}

/// The per-runner settings, in the order of [`MATCHED_SETTINGS`].
fn per_runner_settings(settings: &Labels) -> Vec<String> {
    let per_runner = |key: &&str| {
        let runners = summed_runners(settings, key);
        let text = settings.get(*key).map_or("not set", String::as_str);
        match text.parse::<f64>() {
            Ok(sum) if runners > 1 && SUMMED_SETTINGS.contains(key) => {
                (sum / runners as f64).to_string()
            }
            _ => text.to_owned(),
        }
    };
    MATCHED_SETTINGS.iter().map(per_runner).collect()
}

pub(super) fn count(settings: &Labels, key: &str) -> Option<u64> {
    settings.get(key)?.parse().ok().filter(|count| *count > 0)
}

fn runners(settings: &Labels) -> u64 {
    count(settings, RUNNERS).unwrap_or(1)
}

pub(super) fn concurrent_runners(settings: &Labels) -> u64 {
    count(settings, CONCURRENT_RUNNERS).unwrap_or_else(|| runners(settings))
}

/// The number of runners in the sum of a setting. Only the totals of consecutive runs add up.
fn summed_runners(settings: &Labels, key: &str) -> u64 {
    match key {
        "total" => runners(settings),
        _ => concurrent_runners(settings),
    }
}

/// Converts the sum of a setting to another number of runners.
fn rescale(value: &str, from: u64, to: u64) -> String {
    match value.parse::<f64>() {
        // Rounding removes the error of the division.
        Ok(sum) if from != to => ((sum / from as f64 * to as f64 * 1e9).round() / 1e9).to_string(),
        _ => value.to_owned(),
    }
}

/// Adds the settings of one report's phase to those of the merged phase, as if all runners were concurrent.
pub(super) fn add_settings(sum: &mut MergedLabels, runner: &str, settings: &Labels) {
    sum.add_number(runner, RUNNERS, &runners(settings).to_string());
    for (name, value) in settings {
        match name.as_str() {
            RUNNERS | CONCURRENT_RUNNERS => {}
            name if SUMMED_SETTINGS.contains(&name) => {
                let value = rescale(value, summed_runners(settings, name), runners(settings));
                sum.add_number(runner, name, &value);
            }
            name => sum.add(runner, name, value),
        }
    }
}

/// Reduces the sums of [`add_settings`] to the runners that were active at the same time.
pub(super) fn limit_to_concurrent(settings: &mut Labels, concurrent: u64) {
    let all = runners(settings);
    if concurrent >= all {
        return;
    }
    settings.insert(CONCURRENT_RUNNERS.to_owned(), concurrent.to_string());
    for key in SUMMED_SETTINGS {
        let summed = summed_runners(settings, key);
        if let Some(value) = settings.get_mut(key) {
            *value = rescale(value, all, summed);
        }
    }
}
