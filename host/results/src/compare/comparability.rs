//! Compares the conditions of runs. A comparison is unreliable if anything other than the change under test differs.
//!
//! A condition that only one side records, such as a new feature gate, is no difference. A load test records the server's
//! version and feature gates only if it scrapes `/metrics`.

use std::collections::{BTreeMap, BTreeSet};

use kperf_report::{Finding, Phase, Report, Severity};
use run_result::experiment::Bound;

use super::{
    Measure, Obstacle,
    capacity::Capacity,
    component_rows,
    metric_extraction::{loads, observations},
};
use crate::{descriptor::is_search, names::code};

/// The prefix of the entries in a report's `environment` that describe the configuration of a benchmark.
pub const SETTING_PREFIX: &str = "setting/";
/// The prefix of the entries that hold the values of a file's variables.
pub const VARIABLE_PREFIX: &str = "variable/";
/// The entry with the API server's version.
pub const VERSION_KEY: &str = "k8sVersion";
/// The entry with the API server's feature gates, in the syntax of `--feature-gates`.
pub const FEATURE_GATES_KEY: &str = "k8sFeatureGates";

/// Settings of a phase that the user chooses. All other settings are derived from these.
const SETTINGS: [&str; 14] = [
    run_result::rates::CONCURRENT,
    "rate",
    "stages",
    "arrivals",
    "total",
    "duration_ns",
    "conns",
    "clients",
    "content_type",
    "compression",
    "deadline",
    "http",
    "max_retries",
    "runners",
];
/// Request types with a smaller share of the requests are ignored, because random selection may omit them from a run.
const MIN_REQUEST_SHARE: f64 = 0.05;
/// Maximum number of request types to list.
const MAX_REQUEST_TYPES: usize = 5;
/// Environment entries that describe the machine and the target.
const ENVIRONMENT_KEYS: [&str; 4] = ["target", "cores", "arch", "kernel"];

/// The values of each setting or environment entry, before and after the change.
type Conditions = BTreeMap<String, [BTreeSet<String>; 2]>;

/// Returns findings about conditions that differ between runs.
pub(super) fn differences(before: &[&Report], after: &[&Report]) -> Vec<Finding> {
    let (mut settings, mut environment) = (Conditions::new(), Conditions::new());
    let benchmark_keys: BTreeSet<&str> = before
        .iter()
        .chain(after)
        .flat_map(|report| benchmark_settings(report).into_keys())
        .collect();
    for (side, reports) in [before, after].into_iter().enumerate() {
        for report in reports {
            for (phase, load) in loads(report) {
                for name in SETTINGS {
                    let value = load.setting(name).unwrap_or("none");
                    record(&mut settings, format!("{name} of {phase}"), side, value);
                }
                let key = format!("requests of {phase}");
                record(&mut settings, key, side, &request_types(load));
            }
            let values = benchmark_settings(report);
            // A report without any benchmark settings does not show that they differ.
            for key in benchmark_keys.iter().filter(|_| !values.is_empty()) {
                let value = values.get(key).unwrap_or(&"none");
                record(&mut settings, (*key).to_owned(), side, value);
            }
            for (key, value) in &report.environment {
                if let Some(name) = key.strip_prefix(VARIABLE_PREFIX) {
                    record(&mut settings, format!("variable {name}"), side, value);
                }
            }
            for peak in observations(report, &[])
                .iter()
                .filter(|observation| observation.measure == Measure::Memory)
            {
                let value = match peak.bound {
                    Some(Bound::AtLeast) => "a lower bound",
                    Some(_) => "inexact",
                    None => "fully sampled",
                };
                record(&mut settings, peak.measure.title(&peak.name), side, value);
            }
            if let Some(Capacity { unit, .. }) = Capacity::from_report(report) {
                record(
                    &mut settings,
                    "the unit of the capacity".to_owned(),
                    side,
                    unit,
                );
            }
            let components = measured_components(report);
            record(
                &mut settings,
                "the set of measured components".to_owned(),
                side,
                &components,
            );
            for (name, value) in server_configuration(report) {
                record(&mut environment, name, side, value);
            }
            for name in ENVIRONMENT_KEYS {
                let value = report.environment.get(name);
                let value = match name {
                    // Runners reach the built-in simulator through a new temporary kubeconfig in each run.
                    "target" if report.is_simulated() => "the simulator",
                    _ => value.map_or("unknown", String::as_str),
                };
                record(&mut environment, name.to_owned(), side, value);
            }
            let plugins = report
                .plugins
                .iter()
                .filter(|plugin| plugin.world != "exporter");
            let names: BTreeSet<&str> = plugins.map(|plugin| plugin.name.as_str()).collect();
            let names: Vec<&str> = names.into_iter().collect();
            record(&mut settings, "plugins".to_owned(), side, &names.join(", "));
            for plugin in &report.plugins {
                let version: String = plugin.sha256.chars().take(8).collect();
                record(
                    &mut environment,
                    format!("plugin {}", plugin.name),
                    side,
                    &version,
                );
            }
            let version = &report.host_version;
            record(&mut environment, "kperf-host".to_owned(), side, version);
        }
    }
    let mut findings = Vec::new();
    for (conditions, severity, code) in [
        (&settings, Severity::Warning, code::COMPARE_SETTINGS),
        (&environment, Severity::Info, code::COMPARE_CONDITIONS),
    ] {
        let differing: Vec<String> = conditions
            .iter()
            .filter_map(|(name, sides)| describe_difference(name, sides))
            .collect();
        if !differing.is_empty() {
            let message = format!("run conditions differ: {}", differing.join("; "));
            findings.push(Finding::with_severity(severity, code, message));
        }
    }
    findings
}

/// Detects runs that offered a load at different intensities, unless an experiment has varied that setting. A lighter
/// load can hide any regression.
#[derive(Debug, Default)]
pub(crate) struct LoadIntensities {
    /// The rate, the stages and the clients of each load in its first run.
    first: BTreeMap<String, [Option<String>; 3]>,
    differ: bool,
}

impl LoadIntensities {
    pub(crate) fn add(&mut self, report: &Report) {
        for (name, load) in loads(report) {
            let setting = |key, label| load.setting(key).filter(|_| report.label(label).is_none());
            let rate = setting("rate", "rate");
            // The clients determine the intensity only in a closed loop.
            let clients = setting("clients", "client").filter(|_| rate == Some("0"));
            let intensity =
                [rate, load.setting("stages"), clients].map(|value| value.map(str::to_owned));
            self.differ |=
                *self.first.entry(name).or_insert_with(|| intensity.clone()) != intensity;
        }
    }

    pub(crate) fn obstacle(&self) -> Option<Obstacle> {
        self.differ.then_some(Obstacle::DifferentLoads)
    }
}

impl<'a> FromIterator<&'a Report> for LoadIntensities {
    fn from_iter<I: IntoIterator<Item = &'a Report>>(reports: I) -> Self {
        let mut intensities = Self::default();
        for report in reports {
            intensities.add(report);
        }
        intensities
    }
}

/// Returns the variables, the settings and the server version of a run.
pub fn chosen_settings(report: &Report) -> kperf_report::Labels {
    let mut settings = kperf_report::labels(benchmark_settings(report));
    // A search chooses the settings of its later steps itself.
    let is_search = is_search(report);
    for name in SETTINGS {
        let loads = loads(report).take(if is_search { 1 } else { usize::MAX });
        let mut values: Vec<&str> = loads.filter_map(|(_, load)| load.setting(name)).collect();
        values.dedup();
        if !values.is_empty() {
            settings.entry(name.to_owned()).or_insert(values.join("/"));
        }
    }
    for (key, value) in &report.environment {
        if key.starts_with(VARIABLE_PREFIX) || key == VERSION_KEY {
            settings.insert(key.replacen(VARIABLE_PREFIX, "", 1), value.clone());
        }
    }
    settings
}

fn measured_components(report: &Report) -> String {
    let names: BTreeSet<&str> = component_rows::from_report(report)
        .filter_map(|(.., metric)| metric.label("component"))
        .collect();
    format!("[{}]", Vec::from_iter(names).join(", "))
}

/// The version and the feature gates, as far as the run could read them.
fn server_configuration(report: &Report) -> impl Iterator<Item = (String, &str)> {
    let items = |key: &str| {
        let entry = report.environment.get(key).into_iter();
        entry.flat_map(|list| list.split(',')).map(str::trim)
    };
    let versions = items(VERSION_KEY).map(|version| ("Kubernetes".to_owned(), version));
    let gates = items(FEATURE_GATES_KEY).filter_map(|gate| gate.split_once('='));
    versions.chain(gates.map(|(name, value)| (format!("feature gate {name}"), value)))
}

fn benchmark_settings(report: &Report) -> BTreeMap<&str, &str> {
    report
        .environment
        .iter()
        .filter_map(|(key, value)| Some((key.strip_prefix(SETTING_PREFIX)?, value.as_str())))
        .collect()
}

/// Names of the frequent request types in a phase.
fn request_types(load: &Phase) -> String {
    let min_sent = load.overall.sent as f64 * MIN_REQUEST_SHARE;
    let frequent = load
        .series
        .iter()
        .filter(|series| series.sent as f64 >= min_sent);
    let names: BTreeSet<&str> = frequent.map(|series| series.name.as_str()).collect();
    let names: Vec<&str> = names.into_iter().take(MAX_REQUEST_TYPES).collect();
    names.join(", ")
}

/// Returns a finding if all runs of one side precede all runs of the other, because the background load of a machine
/// drifts over time.
pub(super) fn check_interleaved(before: &[&Report], after: &[&Report]) -> Option<Finding> {
    let starts = |reports: &[&Report]| -> Vec<u64> {
        reports.iter().map(|report| report.start_unix_us).collect()
    };
    let (before, after) = (starts(before), starts(after));
    let precedes = |first: &[u64], second: &[u64]| first.iter().max() < second.iter().min();
    let in_blocks = precedes(&before, &after) || precedes(&after, &before);
    (in_blocks && before.len() + after.len() > 2).then(|| {
        let message = "the runs were not interleaved, so drift in the environment can look like a regression or an improvement; alternate the before and after runs";
        Finding::info(code::COMPARE_NOT_IN_TURNS, message)
    })
}

fn record(conditions: &mut Conditions, name: String, side: usize, value: &str) {
    if let Some(values) = conditions.entry(name).or_default().get_mut(side) {
        values.insert(value.to_owned());
    }
}

fn describe_difference(name: &str, [before, after]: &[BTreeSet<String>; 2]) -> Option<String> {
    if before == after && before.len() == 1 || before.is_empty() || after.is_empty() {
        return None;
    }
    let join = |values: &BTreeSet<String>| {
        let values: Vec<&str> = values.iter().map(String::as_str).collect();
        values.join(" and ")
    };
    Some(format!(
        "{name} was {} before and {} after",
        join(before),
        join(after)
    ))
}
