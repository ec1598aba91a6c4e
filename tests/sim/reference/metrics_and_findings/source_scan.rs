//! Finds the metric names and finding codes that the sources emit.

use std::{collections::HashSet, fs, path::Path};

use self::Kind::{Finding, Metric};
use super::{
    name_resolution::{Constant, Site, SourceFile},
    rust_tokens::{is_word, items, literal, tokenize, until},
};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Metric,
    Finding,
}

/// Code that puts a name into a report: its kind, the files in which it has this meaning, the code before the
/// arguments, the index of the argument with the name, and the prefix that the name gets.
type Sink = (Kind, &'static str, &'static str, usize, &'static str);

/// The first match applies. A function that passes its parameter to a sink must be a sink too.
#[rustfmt::skip]
const SINKS: &[Sink] = &[
    (Metric, "", "Metric::new(", 0, ""),
    (Metric, "host/", "Metric { name:", 0, ""),
    (Metric, "host/", "Distribution { name:", 0, ""),
    (Metric, "host/", "add_metric(", 0, ""),
    (Metric, "host/engine/", "counter::status(", 0, "status_"),
    (Metric, "host/engine/", "counter::", 0, ""),
    (Metric, "host/results/src/compare/formatting.rs", "metric(", 0, ""),
    (Metric, "host/results/src/merge/active_periods.rs", "seconds(", 0, ""),
    (Metric, "host/results/src/report_builder.rs", "counters.insert(", 0, ""),
    (Metric, "host/src/network_benchmark/final_report.rs", "metric(", 0, ""),
    (Metric, "host/src/server_metrics/", "metrics.add(", 0, ""),
    (Metric, "host/src/server_metrics/report_metrics.rs", "self.add(", 0, ""),
    (Metric, "host/src/server_metrics/", "add_optional(", 0, ""),
    (Metric, "host/src/server_metrics/", "add_quantile(", 0, ""),
    (Metric, "host/src/server_metrics/", "add_latency(", 0, ""),
    (Metric, "host/src/server_metrics/", "add_overall_p99(", 0, ""),
    (Metric, "", "report_metric(", 0, ""),
    (Metric, "plugins/", "report_distribution(", 0, ""),
    (Metric, "plugins/", "report_latency(", 0, ""),
    (Metric, "plugins/", "workload::report_latencies(", 0, ""),
    (Metric, "plugins/benchmarks/clusterloader2/", "report_quantiles(", 0, ""),
    (Metric, "plugins/benchmarks/clusterloader2/", "transition(", 0, ""),
    (Metric, "plugins/benchmarks/clusterloader2/", "PodCount { name:", 0, ""),
    (Metric, "plugins/benchmarks/kube-burner/", "distribution:", 0, ""),
    (Metric, "plugins/benchmarks/search/", "metric_names:", 0, ""),
    (Metric, "plugins/tools/", "metrics.add(", 0, "network_"),
    (Metric, "plugins/tools/", "metrics.add_optional(", 0, "network_"),
    (Metric, "plugins/tools/", "metrics.add_labelled(", 0, "network_"),
    (Finding, "", "Finding::info(", 0, ""),
    (Finding, "", "Finding::warning(", 0, ""),
    (Finding, "", "Finding::error(", 0, ""),
    (Finding, "", "Finding::new(", 1, ""),
    (Finding, "", "Finding::with_severity(", 1, ""),
    (Finding, "host/engine/src/measure/", "code:", 0, "self-check/"),
    (Finding, "host/src/benchmark/cluster_operations/bulk_operation.rs", "code:", 0, "self-check/"),
    (Finding, "host/src/server_metrics/prometheus/", "add_finding(", 1, "prometheus/"),
    (Finding, "host/src/server_metrics", "finding(", 1, "server/"),
    (Finding, "host/", "add_finding(", 1, ""),
    (Finding, "host/", "add_final_finding(", 1, ""),
    (Finding, "host/", "truncated_finding(", 1, ""),
    (Finding, "", "report_finding(", 1, ""),
    (Finding, "plugins/", "findings::info(", 0, ""),
    (Finding, "plugins/", "findings::warning(", 0, ""),
    (Finding, "plugins/", "findings::error(", 0, ""),
    (Finding, "plugins/", "findings::report(", 1, ""),
    (Finding, "plugins/", "problems.add(", 0, ""),
    (Finding, "plugins/", "add_with_subject(", 1, ""),
    (Finding, "plugins/", "report_problem(", 0, ""),
    (Finding, "plugins/", "report_violation(", 0, ""),
    (Finding, "plugins/", "warn_once(", 0, ""),
];

/// Arguments that add no name of their own, by file: they pass on a name from another sink, a plugin or a report.
#[rustfmt::skip]
const FORWARDED: &[(&str, &str)] = &[
    ("host/results/src/compare/formatting.rs", "name"),
    ("host/results/src/merge/metadata.rs", "&code"),
    ("host/results/src/merge/metrics.rs", "&name"),
    ("host/src/benchmark/background_load/runner_groups.rs", "&finding.code"),
    ("host/src/benchmark/background_load/runner_groups.rs", "metric.name"),
    ("host/src/benchmark/cleanup.rs", "&finding.code"),
    ("host/src/benchmark/impact_and_diagnosis.rs", "&finding.code"),
    ("host/src/benchmark/plugin_execution.rs", "code"),
    ("host/src/server_metrics/prometheus/evaluate.rs", "query.name.clone()"),
    ("plugins/benchmarks/clusterloader2/src/measurements/pod_startup.rs", "count.name"),
    ("plugins/benchmarks/clusterloader2/src/measurements/pod_startup.rs", "transition.name"),
    ("plugins/benchmarks/kube-burner/src/measure.rs", "definition.distribution"),
    ("plugins/benchmarks/kube-burner/src/measure.rs", "distribution"),
    ("plugins/benchmarks/search/src/lib.rs", "name"),
];

/// Names that need no entry: prefixes that `SINKS` already applies, the names in a kube-burner metrics profile, and a
/// code that the report replaces with `plugin/CODE`.
const UNLISTED: [&str; 4] = [
    "self-check/*",
    "network_*",
    "**",
    "self-check/source-failed",
];

/// A name that a source file emits.
#[derive(Debug)]
pub(super) struct Emitted {
    pub(super) kind: Kind,
    pub(super) path: String,
    /// With `*` for the parts that are only known at run time.
    pub(super) name: String,
    /// The unit of a metric or the severity of a finding, if the call spells it out.
    pub(super) attribute: Option<String>,
}

/// Reads the paths and texts of the sources of the host and the built-in plugins, without their tests.
pub(super) fn read_sources(root: &Path) -> Vec<(String, String)> {
    // These crates in `lib/` define names that the host uses.
    let directories = ["host", "plugins", "lib/run-result", "lib/value-formats"];
    let mut pending = directories.map(|directory| root.join(directory)).to_vec();
    let mut sources = Vec::new();
    while let Some(path) = pending.pop() {
        let relative = path.strip_prefix(root).unwrap().to_str().unwrap();
        if path.ends_with("tests") || path.ends_with("target") || relative.ends_with("tests.rs") {
            continue;
        }
        if path.is_dir() {
            let entries = fs::read_dir(&path).unwrap();
            pending.extend(entries.map(|entry| entry.unwrap().path()));
        } else if relative.contains("/src/") && relative.ends_with(".rs") {
            sources.push((relative.to_owned(), fs::read_to_string(&path).unwrap()));
        }
    }
    sources.sort();
    sources
}

/// Returns the emitted names, and a message for each argument whose names cannot be determined.
pub(super) fn scan(sources: &[(String, String)]) -> (Vec<Emitted>, Vec<String>) {
    let files: Vec<SourceFile<'_>> = sources
        .iter()
        .map(|(path, text)| SourceFile {
            path,
            tokens: tokenize(text),
        })
        .collect();
    let constants: Vec<Constant<'_>> = files
        .iter()
        .flat_map(SourceFile::string_constants)
        .collect();
    let (mut emitted, mut unresolved) = (Vec::new(), Vec::new());
    for file in &files {
        let sinks: Vec<(&Sink, Vec<&str>)> = SINKS
            .iter()
            .filter(|(_, path, ..)| file.path.starts_with(path))
            .map(|sink| (sink, tokenize(sink.2)))
            .collect();
        let first_tokens: HashSet<&str> = sinks.iter().map(|(_, opening)| opening[0]).collect();
        for (index, token) in file.tokens.iter().enumerate().skip(1) {
            if !is_word(token) || !first_tokens.contains(token) || file.tokens[index - 1] == "fn" {
                continue;
            }
            let rest = &file.tokens[index..];
            let Some((sink, opening)) = sinks.iter().find(|(_, opening)| rest.starts_with(opening))
            else {
                continue;
            };
            let constants = &constants;
            match names_at(
                Site {
                    constants,
                    file,
                    index,
                },
                sink,
                opening,
            ) {
                Ok(names) => emitted.extend(names),
                Err(message) => unresolved.push(message),
            }
        }
    }
    (emitted, unresolved)
}

fn names_at(site: Site<'_>, sink: &Sink, opening: &[&str]) -> Result<Vec<Emitted>, String> {
    let &(kind, _, _, position, prefix) = sink;
    let path = site.file.path;
    let arguments = items(&site.file.tokens[site.index + opening.len()..]);
    let argument = arguments.get(position).copied().unwrap_or_default();
    let text = argument.concat();
    let is_declaration = matches!(argument, [.., "str" | "String"] | ["[", "&", ..]);
    if is_declaration || is_sink_parameter(site, argument) {
        return Ok(Vec::new());
    }
    let names: Vec<String> = match argument {
        ["[", array @ ..] => items(array)
            .iter()
            .flat_map(|name| site.resolve(name))
            .collect(),
        _ => site.resolve(argument),
    };
    if names.is_empty() && !FORWARDED.contains(&(path, &text)) {
        return Err(format!(
            "{path}: cannot determine the names of `{text}` after `{}`; use a literal or a constant, or extend SINKS or FORWARDED in source_scan.rs",
            sink.2
        ));
    }
    let attribute = match (kind, &arguments[..]) {
        (Metric, [_, _, [unit]] | [_, _, [unit], _]) => literal(unit),
        (Metric, _) => None,
        (Finding, _) => severity(opening, &arguments),
    };
    let emitted = names
        .iter()
        .map(|name| format!("{prefix}{name}"))
        .filter(|name| !UNLISTED.contains(&name.as_str()))
        .map(|name| Emitted {
            kind,
            path: path.to_owned(),
            name,
            attribute: attribute.map(str::to_owned),
        });
    Ok(emitted.collect())
}

/// True if the argument uses a parameter of a function that is itself a sink, so that its callers provide the names.
fn is_sink_parameter(site: Site<'_>, argument: &[&str]) -> bool {
    let signature = until(site.preceding(), &["{"]);
    let Some(function) = signature.first() else {
        return false;
    };
    let is_sink = SINKS.iter().any(|(_, path, opening, ..)| {
        site.file.path.starts_with(path) && tokenize(opening).ends_with(&[function, "("])
    });
    let is_used = |name: &str| {
        let placeholder = format!("{{{name}}}");
        argument
            .iter()
            .any(|token| *token == name || token.contains(&placeholder))
    };
    let mut windows = signature.windows(3);
    is_sink
        && windows.any(
            |window| matches!(window, ["(" | ",", name @ ("name" | "code"), ":"] if is_used(name)),
        )
}

fn severity(opening: &[&str], arguments: &[&[&str]]) -> Option<&'static str> {
    let word = match (opening, arguments) {
        (_, [["Severity", ":", ":", variant], ..]) => variant,
        (["problems", ..] | ["report_problem" | "add_with_subject", _], _) => "error",
        ([.., function, "("], _) => function,
        _ => return None,
    };
    ["info", "warning", "error"]
        .into_iter()
        .find(|severity| word.eq_ignore_ascii_case(severity))
}
