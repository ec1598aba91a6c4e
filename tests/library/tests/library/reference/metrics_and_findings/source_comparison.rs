//! Checks that the registry has the same metrics and finding codes as the `names.rs` files, and that no source bypasses
//! their constants.

use std::{
    collections::{HashMap, HashSet},
    fs,
    sync::LazyLock,
};

use kperf_tests::repo_root;

use super::model::{FINDINGS, Location, Metric, metrics};

/// A registered name without a placeholder.
struct Entry {
    name: &'static str,
    /// How the sources refer to the name: `metric::CPU`, `code::DRY_RUN`, or a literal for a counter or a failure code.
    reference: String,
    directories: &'static [String],
    /// The unit or the severities. Empty if any value is valid.
    attributes: &'static [String],
}

static REGISTRY: LazyLock<Vec<Entry>> = LazyLock::new(|| {
    let identifier = |name: &str| name.replace(['-', '/'], "_").to_uppercase();
    let metrics = metrics().filter(|metric| !metric.is_in(Location::Series));
    let metrics = metrics.map(|metric| {
        let locations = [Location::Run, Location::Phase, Location::Distributions];
        let is_counter = !locations.iter().any(|location| metric.is_in(*location));
        Entry {
            name: metric.name(),
            reference: match is_counter {
                true => format!("{:?}", metric.name()),
                false => format!("metric::{}", identifier(metric.name())),
            },
            directories: metric.by(),
            attributes: metric.entry.unit.as_slice(),
        }
    });
    let findings = FINDINGS.iter().flat_map(|section| {
        section.findings.iter().map(move |finding| Entry {
            name: &finding.code,
            reference: match finding.code.strip_prefix("plugin/") {
                Some(failure_code) => format!("{failure_code:?}"),
                None => format!("code::{}", identifier(&finding.code)),
            },
            directories: &section.by,
            attributes: &finding.severity,
        })
    });
    let entries = metrics.chain(findings);
    entries
        .filter(|entry| !entry.name.contains(char::is_uppercase))
        .collect()
});

/// The paths and the code of the host, the libraries and the built-in plugins, without tests and indentation.
static SOURCES: LazyLock<Vec<(String, String)>> = LazyLock::new(|| {
    let root = repo_root();
    let mut pending = ["host", "plugins", "lib"]
        .map(|name| root.join(name))
        .to_vec();
    let mut sources = Vec::new();
    while let Some(path) = pending.pop() {
        let relative = path.strip_prefix(&root).unwrap().to_str().unwrap();
        if path.ends_with("tests") || path.ends_with("target") || relative.ends_with("tests.rs") {
            continue;
        }
        if path.is_dir() {
            let entries = fs::read_dir(&path).unwrap();
            pending.extend(entries.map(|entry| entry.unwrap().path()));
        } else if relative.contains("/src/") && relative.ends_with(".rs") {
            let text = fs::read_to_string(&path).unwrap();
            let lines = text.lines().take_while(|line| *line != "mod tests {");
            let lines = lines.map(str::trim).filter(|line| !line.starts_with("//"));
            let mut code = String::from_iter(lines).replace(", ", ",");
            if relative.starts_with("plugins/tools/") {
                code = code.replace("metric::", "metric::NETWORK_");
            }
            sources.push((relative.to_owned(), code));
        }
    }
    sources
});

/// Returns the names that a `names.rs` declares.
fn declared_names(path: &str, code: &str) -> Vec<String> {
    let prefix = if path.contains("/net-tool/") {
        "network_"
    } else {
        ""
    };
    let mut names = Vec::new();
    for list in code.split(['[', ']']).skip(1).step_by(2) {
        for group in list.to_lowercase().split_terminator(';') {
            let Some((family, codes)) = group.split_once(':') else {
                names.extend(
                    group
                        .split_terminator(',')
                        .map(|name| format!("{prefix}{name}")),
                );
                continue;
            };
            let family = family.trim_matches('"');
            let codes = codes.trim().replace('_', "-");
            names.extend(
                codes
                    .split(',')
                    .map(|code| code.replacen(&family.replace('/', "-"), family, 1)),
            );
        }
    }
    names
}

#[track_caller]
fn assert_none(problems: &[String]) {
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn every_constant_is_registered() {
    let (mut problems, mut count) = (Vec::new(), 0);
    for (path, code) in SOURCES.iter() {
        let names = match code.split_once("pub mod counter {") {
            Some((_, counters)) => {
                let literals = counters
                    .split("pub const ")
                    .skip(1)
                    .filter_map(|item| item.split('"').nth(1));
                literals.map(str::to_owned).collect()
            }
            None if path.ends_with("/src/names.rs") && code.contains("kperf_formats::") => {
                declared_names(path, code)
            }
            None => continue,
        };
        count += names.len();
        for name in names {
            // The report has `plugin/CODE` instead of this code.
            let is_internal = name == "self-check/source-failed";
            if !is_internal && !REGISTRY.iter().any(|entry| entry.name == name) {
                problems.push(format!(
                    "{path}: `{name}` is not in docs/metrics_and_findings or host-metrics.yaml"
                ));
            }
        }
    }
    assert!(count > REGISTRY.len() / 2, "found only {count} constants");
    assert_none(&problems);
}

/// An occurrence of a constant or a literal, with the code around it.
struct Use {
    path: &'static str,
    before: &'static str,
    after: &'static str,
}

/// The uses of all constants, and of all literals that could be names.
static USES: LazyLock<HashMap<&str, Vec<Use>>> = LazyLock::new(|| {
    let mut uses: HashMap<&str, Vec<Use>> = HashMap::new();
    for (path, code) in SOURCES.iter() {
        for prefix in ["metric::", "code::", "\""] {
            for (start, _) in code.match_indices(prefix) {
                let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '/');
                let rest = code[start + prefix.len()..].trim_start_matches(is_name);
                let after = rest.strip_prefix('"').unwrap_or(rest);
                let (before, reference) = code[..code.len() - after.len()].split_at(start);
                uses.entry(reference).or_default().push(Use {
                    path,
                    before,
                    after,
                });
            }
        }
    }
    uses
});

#[test]
fn every_entry_is_used_as_registered() {
    let mut problems = Vec::new();
    for entry in REGISTRY.iter() {
        let reference = entry.reference.as_str();
        for directory in entry.directories {
            let uses: Vec<&Use> = USES
                .get(reference)
                .into_iter()
                .flatten()
                .filter(|site| {
                    // `host/input/src/plugins` is not the directory `plugins`.
                    let mut directories = site.path.split('/').take_while(|name| *name != "src");
                    // The host records the boundaries of buckets through the module that also reads them.
                    directories.any(|name| name == directory)
                        || directory == "host" && site.path.ends_with("/histogram_bucket.rs")
                })
                .collect();
            if uses.is_empty() {
                problems.push(format!("no source in `{directory}` uses {reference}"));
            }
            for site in uses {
                if let Some(value) = attribute(site.before, site.after)
                    && !entry.attributes.is_empty()
                    && !entry.attributes.iter().any(|expected| expected == value)
                {
                    problems.push(format!(
                        "{}: {reference} is not registered with `{value}`",
                        site.path
                    ));
                }
            }
        }
    }
    assert_none(&problems);
}

/// The code before the name in a call that reports a metric with its value and unit.
const METRIC_CALLS: [&str; 3] = ["Metric::new(", "report_metric(", "metrics.add("];
const OTHER_CALLS: [&str; 4] = [
    "add_metric(",
    "report_distribution(",
    "report_latency(",
    "report_latencies(",
];
/// The same for findings, by severity.
const FINDING_CALLS: [(&str, &[&str]); 3] = [
    (
        "info",
        &["Finding::info(", "findings::info(", "(Severity::Info,"],
    ),
    (
        "warning",
        &[
            "Finding::warning(",
            "findings::warning(",
            "(Severity::Warning,",
        ],
    ),
    (
        "error",
        &[
            "Finding::error(",
            "findings::error(",
            "(Severity::Error,",
            "problems.add(",
            "report_problem(",
        ],
    ),
];

/// Returns the unit or the severity, if the call around a name spells it out.
fn attribute<'a>(before: &str, after: &'a str) -> Option<&'a str> {
    let is_called = |calls: &[&str]| calls.iter().any(|call| before.ends_with(call));
    if is_called(&METRIC_CALLS) {
        let unit = after.split(';').next()?.split(',').nth(2)?;
        return unit.strip_prefix('"')?.split('"').next();
    }
    let (severity, _) = FINDING_CALLS.iter().find(|(_, calls)| is_called(calls))?;
    Some(severity)
}

/// A plugin's metric gets its meaning from a descriptor, so that the metrics of third parties get the same treatment.
#[test]
fn results_crate_names_no_metric_of_a_plugin() {
    let is_hosts = |name: &str| {
        metrics().any(|metric| metric.name() == name && metric.by().iter().any(|by| by == "host"))
    };
    let names = Vec::from_iter(metrics().map(Metric::name).filter(|name| !is_hosts(name)));
    assert!(names.contains(&"incident_recovery"), "{names:?}");
    let sources = SOURCES
        .iter()
        .filter(|(path, _)| path.starts_with("host/results/"))
        // The migration repairs what particular plugins have stored.
        .filter(|(path, _)| !path.contains("/stored_report/migration/"));
    let mut problems = Vec::new();
    for (path, code) in sources {
        let words =
            HashSet::<&str>::from_iter(code.split(|c: char| !c.is_alphanumeric() && c != '_'));
        for name in &names {
            // Without its placeholder, a name is a prefix or a suffix, such as `created_to_`.
            let stem = name.trim_matches(char::is_uppercase);
            // Messages use the names that are ordinary words, such as `threshold` and `pods`.
            let is_literal = stem.contains('_') && code.contains(&format!("\"{stem}"));
            let constant = name.to_uppercase();
            let is_imported =
                words.contains(&*constant) && !code.contains(&format!("const {constant}:"));
            if is_literal || is_imported {
                problems.push(format!("{path}: use a descriptor instead of `{name}`"));
            }
        }
    }
    assert_none(&problems);
}

/// The functions of the SDK take any string, so the compiler cannot check this.
#[test]
fn no_source_reports_a_literal_name() {
    let finding_calls = FINDING_CALLS.iter().flat_map(|(_, calls)| *calls);
    let calls = Vec::from_iter(METRIC_CALLS.iter().chain(&OTHER_CALLS).chain(finding_calls));
    let mut problems = Vec::new();
    for (literal, uses) in USES.iter().filter(|(text, _)| text.starts_with('"')) {
        for site in uses {
            if calls.iter().any(|call| site.before.ends_with(**call)) {
                problems.push(format!("{}: declare {literal} in names.rs", site.path));
            }
        }
    }
    assert_none(&problems);
}
