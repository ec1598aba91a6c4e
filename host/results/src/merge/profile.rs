//! Checks that all reports come from the same profile: the same plugins, the same phases in the same order, and the
//! same per-runner settings. Settings such as the rate are summed.

use std::collections::BTreeSet;

use anyhow::{bail, ensure};
use kperf_report::{Labels, Phase, Report};

use super::texts::Facts;

/// Settings that are summed over runners: ten runners at 100 req/s give 1 000 req/s.
const SUMMED: [&str; 6] = ["rate", "total", "conns", "clients", "shards", "max_backlog"];
/// Settings that must be equal for all runners. For summed settings, the per-runner value is compared.
const AGREEING: [&str; 9] = [
    "rate",
    "total",
    "duration_ns",
    "conns",
    "clients",
    "http",
    "content_type",
    "max_retries",
    "deadline",
];
/// Setting of a merged phase: the number of its runners.
const RUNNERS: &str = "runners";

/// The profile of the first report, to which the others are compared.
#[derive(Debug)]
pub(super) struct Profile {
    runner: String,
    plugins: BTreeSet<String>,
    /// Names of the phases, each with the settings for one runner.
    phases: Vec<(String, Vec<String>)>,
    /// True if the run completed, so that no phase is missing.
    is_whole: bool,
}

impl Profile {
    pub(super) fn of(runner: &str, report: &Report) -> Self {
        let phases = phases(report).map(|phase| (phase.name.clone(), asked(&phase.settings)));
        Self {
            runner: runner.to_owned(),
            plugins: plugins(report),
            phases: phases.collect(),
            is_whole: report.is_completed(),
        }
    }

    /// Fails if a report has a different profile. A run that ended early may have fewer phases, but no different
    /// phases.
    pub(super) fn check(&self, report: &Report) -> anyhow::Result<()> {
        const ONE: &str =
            "only reports from the same profile can be merged (`merge --mixed` overrides this)";
        let first = &self.runner;
        let plugins = plugins(report);
        if plugins != self.plugins {
            let (found, expected) = (&plugins - &self.plugins, &self.plugins - &plugins);
            let [found, expected] = [found, expected].map(|one| list(&one, "fewer plugins"));
            bail!("ran with {found}, but {first} ran with {expected}; {ONE}");
        }
        let found: Vec<&str> = phases(report).map(|phase| phase.name.as_str()).collect();
        let expected: Vec<&str> = self.phases.iter().map(|(name, _)| name.as_str()).collect();
        let is_whole = report.is_completed();
        let fits = found == expected
            || (!is_whole && expected.starts_with(&found))
            || (!self.is_whole && found.starts_with(&expected));
        ensure!(
            fits,
            "phases differ from {first}: found {}, expected {}; {ONE}",
            list(&found, "none"),
            list(&expected, "none"),
        );
        for (phase, (name, expected)) in phases(report).zip(&self.phases) {
            let found = asked(&phase.settings);
            for ((key, found), expected) in AGREEING.iter().zip(&found).zip(expected) {
                ensure!(
                    found == expected,
                    "phase `{name}` ran with {key} = {found}, but with {expected} in {first}; {ONE}"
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

fn list<'a>(names: impl IntoIterator<Item = &'a (impl AsRef<str> + 'a)>, none: &str) -> String {
    let names: Vec<&str> = names.into_iter().map(AsRef::as_ref).collect();
    if names.is_empty() {
        none.to_owned()
    } else {
        names.join(", ")
    }
}

/// The per-runner settings, in the order of [`MATCHED_SETTINGS`].
fn asked(settings: &Labels) -> Vec<String> {
    let runners = runners(settings);
    let each = |key: &&str| {
        let text = settings.get(*key).map_or("not set", String::as_str);
        match text.parse::<f64>() {
            Ok(sum) if runners > 1 && SUMMED.contains(key) => (sum / runners as f64).to_string(),
            _ => text.to_owned(),
        }
    };
    AGREEING.iter().map(each).collect()
}

fn runners(settings: &Labels) -> u64 {
    let given = settings.get(RUNNERS).and_then(|text| text.parse().ok());
    given.filter(|runners| *runners > 0).unwrap_or(1)
}

/// Adds the settings of one report's phase to those of the merged phase.
pub(super) fn add_settings(sum: &mut Facts, runner: &str, settings: &Labels) {
    sum.add_number(runner, RUNNERS, &runners(settings).to_string());
    for (name, value) in settings {
        match name.as_str() {
            RUNNERS => {}
            name if SUMMED.contains(&name) => sum.add_number(runner, name, value),
            name => sum.add(runner, name, value),
        }
    }
}
