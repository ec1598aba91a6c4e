//! Compares the conditions of runs. A comparison is unreliable if anything other than the change under test differs.
//!
//! A condition that only one side records, such as a new feature gate, is no difference. A load test records the server's
//! version and feature gates only if it scrapes `/metrics`.

use std::collections::{BTreeMap, BTreeSet};

use kperf_report::{Finding, Phase, Report};
use run_result::experiment::Bound;

use super::{
    Measure, Obstacle,
    capacity::Capacity,
    component_rows,
    metric_extraction::{loads, observations},
};
use crate::{descriptor::is_search, local_processes, names::code};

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

/// The name and the value of a condition of one run.
type Condition = (String, String);

/// The values that a condition has in the runs of each side.
#[derive(Default)]
struct Values {
    before: BTreeSet<String>,
    after: BTreeSet<String>,
}

/// Returns findings about conditions that differ between runs.
pub(super) fn differences(before: &[&Report], after: &[&Report]) -> Vec<Finding> {
    let benchmark_keys: BTreeSet<&str> = before
        .iter()
        .chain(after)
        .flat_map(|report| benchmark_settings(report).into_keys())
        .collect();
    let settings = describe_differences(before, after, |report| {
        [
            load_conditions(report),
            benchmark_conditions(report, &benchmark_keys),
            variable_conditions(report),
            measurement_conditions(report),
            vec![("plugins".to_owned(), workload_plugins(report))],
        ]
        .concat()
    });
    let control_plane_names: BTreeSet<String> = before
        .iter()
        .chain(after)
        .flat_map(|report| local_processes::control_plane_settings(report).into_keys())
        .collect();
    let environment = describe_differences(before, after, |report| {
        [
            control_plane_conditions(report, &control_plane_names),
            server_conditions(report),
            machine_conditions(report),
            version_conditions(report),
        ]
        .concat()
    });
    let findings = [
        settings.map(|message| Finding::warning(code::COMPARE_SETTINGS, message)),
        environment.map(|message| Finding::info(code::COMPARE_CONDITIONS, message)),
    ];
    findings.into_iter().flatten().collect()
}

/// Returns a message that lists the differing conditions, if there are any.
fn describe_differences(
    before: &[&Report],
    after: &[&Report],
    conditions: impl Fn(&Report) -> Vec<Condition>,
) -> Option<String> {
    let mut values = BTreeMap::<String, Values>::new();
    for (name, value) in before.iter().flat_map(|report| conditions(report)) {
        values.entry(name).or_default().before.insert(value);
    }
    for (name, value) in after.iter().flat_map(|report| conditions(report)) {
        values.entry(name).or_default().after.insert(value);
    }
    let differing: Vec<String> = values
        .iter()
        .filter(|(_, values)| values.differ())
        .map(|(name, values)| values.describe(name))
        .collect();
    (!differing.is_empty()).then(|| format!("run conditions differ: {}", differing.join("; ")))
}

impl Values {
    /// True if both sides record the condition, and not all runs have the same value.
    fn differ(&self) -> bool {
        let is_recorded = !self.before.is_empty() && !self.after.is_empty();
        is_recorded && self.before.union(&self.after).count() > 1
    }

    fn describe(&self, name: &str) -> String {
        let [before, after] = [&self.before, &self.after]
            .map(|values| Vec::from_iter(values.iter().map(String::as_str)).join(" and "));
        format!("{name} was {before} before and {after} after")
    }
}

/// The settings and the request types of each load.
fn load_conditions(report: &Report) -> Vec<Condition> {
    let mut conditions = Vec::new();
    for (phase, load) in loads(report) {
        for name in SETTINGS {
            let value = load.setting(name).unwrap_or("none");
            conditions.push((format!("{name} of {phase}"), value.to_owned()));
        }
        conditions.push((format!("requests of {phase}"), request_types(load)));
    }
    conditions
}

/// `keys` has the benchmark settings of all compared runs.
fn benchmark_conditions(report: &Report, keys: &BTreeSet<&str>) -> Vec<Condition> {
    let settings = benchmark_settings(report);
    // A report without any benchmark settings does not show that they differ.
    if settings.is_empty() {
        return Vec::new();
    }
    let value = |key: &str| settings.get(key).copied().unwrap_or("none").to_owned();
    keys.iter()
        .map(|&key| (key.to_owned(), value(key)))
        .collect()
}

/// `names` has the components and flags of all compared runs.
fn control_plane_conditions(report: &Report, names: &BTreeSet<String>) -> Vec<Condition> {
    let mut settings = local_processes::control_plane_settings(report);
    if !settings.is_empty() {
        for name in names {
            settings
                .entry(name.clone())
                .or_insert_with(|| "none".to_owned());
        }
    }
    settings.into_iter().collect()
}

fn variable_conditions(report: &Report) -> Vec<Condition> {
    let variables = report.environment.iter().filter_map(|(key, value)| {
        let name = key.strip_prefix(VARIABLE_PREFIX)?;
        Some((format!("variable {name}"), value.clone()))
    });
    variables.collect()
}

/// How the run was measured: the sampling of memory peaks, the unit of a capacity, and the observed components.
fn measurement_conditions(report: &Report) -> Vec<Condition> {
    let mut conditions = Vec::new();
    for peak in observations(report, &[])
        .iter()
        .filter(|observation| observation.measure == Measure::Memory)
    {
        let sampling = match peak.bound {
            Some(Bound::AtLeast) => "a lower bound",
            Some(_) => "inexact",
            None => "fully sampled",
        };
        conditions.push((peak.measure.title(&peak.name), sampling.to_owned()));
    }
    if let Some(Capacity { unit, .. }) = Capacity::from_report(report) {
        conditions.push(("the unit of the capacity".to_owned(), unit.to_owned()));
    }
    let components = measured_components(report);
    conditions.push(("the set of measured components".to_owned(), components));
    conditions
}

/// The names of all plugins except the exporters.
fn workload_plugins(report: &Report) -> String {
    let names: BTreeSet<&str> = (report.plugins.iter())
        .filter(|plugin| plugin.world != "exporter")
        .map(|plugin| plugin.name.as_str())
        .collect();
    Vec::from_iter(names).join(", ")
}

/// The version and the feature gates, as far as the run could read them.
fn server_conditions(report: &Report) -> Vec<Condition> {
    let items = |key: &str| {
        let entry = report.environment.get(key).into_iter();
        entry.flat_map(|list| list.split(',')).map(str::trim)
    };
    let versions = items(VERSION_KEY).map(|version| ("Kubernetes".to_owned(), version.to_owned()));
    let gates = items(FEATURE_GATES_KEY)
        .filter_map(|gate| gate.split_once('='))
        .map(|(name, value)| (format!("feature gate {name}"), value.to_owned()));
    versions.chain(gates).collect()
}

/// The machine and the target.
fn machine_conditions(report: &Report) -> Vec<Condition> {
    let conditions = ENVIRONMENT_KEYS.map(|name| {
        let value = match name {
            // Runners reach the built-in simulator through a new temporary kubeconfig in each run.
            "target" if report.is_simulated() => "the simulator",
            "target" if local_processes::has_control_plane(report) => {
                local_processes::CONTROL_PLANE_TARGET
            }
            _ => report
                .environment
                .get(name)
                .map_or("unknown", String::as_str),
        };
        (name.to_owned(), value.to_owned())
    });
    conditions.into()
}

/// The versions of the plugins and of kperf-host.
fn version_conditions(report: &Report) -> Vec<Condition> {
    let plugins = report.plugins.iter().map(|plugin| {
        let digest = plugin.sha256.chars().take(8).collect();
        (format!("plugin {}", plugin.name), digest)
    });
    let host = ("kperf-host".to_owned(), report.host_version.clone());
    plugins.chain([host]).collect()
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
            // An experiment labels each run with the settings that it varies.
            let unvaried = |key, label| load.setting(key).filter(|_| report.label(label).is_none());
            let rate = unvaried("rate", "rate");
            // The clients determine the intensity only in a closed loop.
            let clients = unvaried("clients", "client").filter(|_| rate == Some("0"));
            let intensity =
                [rate, load.setting("stages"), clients].map(|value| value.map(str::to_owned));
            let first = self.first.entry(name).or_insert_with(|| intensity.clone());
            self.differ |= *first != intensity;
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
    let can_interleave = before.len() + after.len() > 2;
    (in_blocks && can_interleave).then(|| {
        let message = "the runs were not interleaved, so drift in the environment can look like a regression or an improvement; alternate the before and after runs";
        Finding::info(code::COMPARE_NOT_IN_TURNS, message)
    })
}
