//! Compares the conditions of runs. A comparison is unreliable if anything other than the change under test differs.

use std::collections::{BTreeMap, BTreeSet};

use kperf_report::{Finding, Phase, Report, Severity};

use super::numbers::loads;

/// Settings of a phase that the user chooses. All other settings are derived from these.
const SETTINGS: [&str; 11] = [
    "rate",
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
const KIND_SHARE: f64 = 0.05;
/// Maximum number of request types to list.
const MOST_KINDS: usize = 5;
/// Environment entries that describe the machine and the target.
const FACTS: [&str; 4] = ["target", "cores", "arch", "kernel"];

/// The values of each setting or environment entry, before and after the change.
type Conditions = BTreeMap<String, [BTreeSet<String>; 2]>;

/// Returns findings about conditions that differ between runs.
pub(super) fn unlike(before: &[&Report], after: &[&Report]) -> Vec<Finding> {
    let (mut settings, mut facts) = (Conditions::new(), Conditions::new());
    for (side, reports) in [before, after].into_iter().enumerate() {
        for report in reports {
            for (phase, load) in loads(report) {
                for name in SETTINGS {
                    let value = load.setting(name).unwrap_or("none");
                    note(&mut settings, format!("{name} of {phase}"), side, value);
                }
                let of = format!("requests of {phase}");
                note(&mut settings, of, side, &requests(load));
            }
            for name in FACTS {
                let value = report.environment.get(name);
                let value = value.map_or("unknown", String::as_str);
                note(&mut facts, name.to_owned(), side, value);
            }
            let plugins = report.plugins.iter();
            let plugins = plugins.filter(|one| one.world != "exporter");
            let names: BTreeSet<&str> = plugins.map(|one| one.name.as_str()).collect();
            let names: Vec<&str> = names.into_iter().collect();
            note(&mut settings, "plugins".to_owned(), side, &names.join(", "));
            for plugin in &report.plugins {
                let version: String = plugin.sha256.chars().take(8).collect();
                note(
                    &mut facts,
                    format!("plugin {}", plugin.name),
                    side,
                    &version,
                );
            }
            let version = &report.host_version;
            note(&mut facts, "kperf-host".to_owned(), side, version);
        }
    }
    let mut findings = Vec::new();
    for (conditions, severity, code) in [
        (&settings, Severity::Warning, "compare/settings"),
        (&facts, Severity::Info, "compare/conditions"),
    ] {
        let differing: Vec<String> = conditions
            .iter()
            .filter_map(|(name, sides)| differs(name, sides))
            .collect();
        if !differing.is_empty() {
            let message = format!("run conditions differ: {}", differing.join("; "));
            findings.push(Finding::with_severity(severity, code, message));
        }
    }
    findings
}

/// Names of the frequent request types in a phase.
fn requests(load: &Phase) -> String {
    let least = load.overall.sent as f64 * KIND_SHARE;
    let kinds = load.series.iter().filter(|kind| kind.sent as f64 >= least);
    let names: BTreeSet<&str> = kinds.map(|kind| kind.name.as_str()).collect();
    let names: Vec<&str> = names.into_iter().take(MOST_KINDS).collect();
    names.join(", ")
}

/// Returns a finding if all runs of one side precede all runs of the other, because the background load of a machine
/// drifts over time.
pub(super) fn not_in_turns(before: &[&Report], after: &[&Report]) -> Option<Finding> {
    let starts = |reports: &[&Report]| -> Vec<u64> {
        reports.iter().map(|report| report.start_unix_us).collect()
    };
    let (before, after) = (starts(before), starts(after));
    let is_first = |one: &[u64], other: &[u64]| one.iter().max() < other.iter().min();
    let in_blocks = is_first(&before, &after) || is_first(&after, &before);
    (in_blocks && before.len() + after.len() > 2).then(|| {
        let message = "the runs were not interleaved, so any drift in the environment is included in the difference";
        Finding::info("compare/not-in-turns", message)
    })
}

fn note(conditions: &mut Conditions, name: String, side: usize, value: &str) {
    if let Some(values) = conditions.entry(name).or_default().get_mut(side) {
        values.insert(value.to_owned());
    }
}

fn differs(name: &str, [before, after]: &[BTreeSet<String>; 2]) -> Option<String> {
    if before == after && before.len() == 1 || before.is_empty() || after.is_empty() {
        return None;
    }
    let listed = |values: &BTreeSet<String>| {
        let values: Vec<&str> = values.iter().map(String::as_str).collect();
        values.join(" and ")
    };
    Some(format!(
        "{name} was {} before and {} after",
        listed(before),
        listed(after)
    ))
}
