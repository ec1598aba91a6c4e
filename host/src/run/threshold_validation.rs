//! Rejects thresholds that can match no result of a load, before the load starts.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, SystemTime},
};

use anyhow::bail;
use kperf_cluster::access::authorization_gate::{Access, Gate};
use kperf_engine::request::ShardContext;
use kperf_results::{
    threshold::{LOAD_METRICS, SERVER_LABELS, SERVER_METRICS, ThresholdSpec},
    user_results::{USER_LABEL, USER_RESPONSE, is_user_result},
};

use crate::{
    load_driver::{
        generator_request_source::{self, PhaseContext},
        phases::PreparedPhase,
    },
    run_id,
    terminal::did_you_mean::closest_match,
};

const REFERENCE: &str = "docs/reference/metrics.md lists all metrics";
const MAX_LISTED_SERIES: usize = 5;
/// The default of `--deadline`, which runners always use.
const DEFAULT_DEADLINE: Duration = Duration::from_secs(60);

/// The subjects of thresholds that take a statistic.
const DISTRIBUTIONS: [&str; 5] = [
    "response",
    "service",
    "errors",
    "watch_delivery",
    USER_RESPONSE,
];

/// Examples of thresholds, each with the names that other tools give to its metric.
const SYNONYMS: [(&str, &[&str]); 5] = [
    (
        "response p99 < 100ms",
        &[
            "latency",
            "latencies",
            "duration",
            "response_time",
            "http_req_duration",
        ],
    ),
    ("service p99 < 100ms", &["service_time", "http_req_waiting"]),
    (
        "errors ratio < 1%",
        &[
            "error",
            "error_rate",
            "error_ratio",
            "errors_ratio",
            "failures",
            "failure_rate",
            "success",
            "success_rate",
            "http_req_failed",
            "checks",
        ],
    ),
    (
        "achieved_rate >= 100",
        &["rate", "qps", "rps", "throughput", "http_reqs"],
    ),
    ("dropped == 0", &["dropped_iterations"]),
];

/// A load, as far as it determines which results exist.
pub struct PlannedLoad<'a> {
    pub phases: &'a [PreparedPhase],
    /// The request timeout, which is part of the names of series.
    pub deadline: Option<Duration>,
    /// Whether the results are merged from runners, which adds metrics and labels.
    pub has_runners: bool,
    /// Whether Prometheus queries add metrics, which can have any name and labels.
    pub has_queries: bool,
}

impl<'a> PlannedLoad<'a> {
    /// A load from one process, with the default settings.
    #[must_use]
    pub fn new(phases: &'a [PreparedPhase]) -> Self {
        Self {
            phases,
            deadline: Some(DEFAULT_DEADLINE),
            has_runners: false,
            has_queries: false,
        }
    }

    /// The load of a runner group.
    #[must_use]
    pub fn from_runners(phases: &'a [PreparedPhase]) -> Self {
        Self {
            has_runners: true,
            ..Self::new(phases)
        }
    }

    /// Fails if a threshold can never have a value.
    pub fn check_thresholds(&self, thresholds: &[ThresholdSpec]) -> anyhow::Result<()> {
        let selects_series = thresholds.iter().any(ThresholdSpec::selects_series);
        let series = selects_series.then(|| self.series_names()).flatten();
        for threshold in thresholds {
            let problem = match threshold.metric_name() {
                Some(_) if self.has_queries => None,
                Some(name) => self.metric_problem(threshold, &name.replace('-', "_")),
                None => series_problem(threshold, series.as_ref()),
            };
            if let Some(problem) = problem {
                let expression = threshold.expression();
                bail!("the threshold `{expression}` can never pass: {problem}");
            }
        }
        Ok(())
    }

    fn metric_problem(&self, threshold: &ThresholdSpec, name: &str) -> Option<String> {
        let is_group_metric = self.has_runners
            && !threshold.has_statistic()
            && (name.starts_with("runner") || matches!(name, "start_skew" | "longest_runner"));
        let is_server_metric = SERVER_METRICS.contains(&name);
        if is_server_metric && threshold.has_statistic() {
            return Some(format!(
                "`{name}` takes no statistic; select a percentile with a label, as in `server_latency{{quantile=\"0.99\"}} < 1s`"
            ));
        }
        let is_load_metric =
            threshold.unknown_load_metric().is_none() && !threshold.is_server_threshold();
        if !is_load_metric && !is_server_metric && !is_group_metric {
            return Some(describe_unknown_metric(name));
        }
        let label =
            threshold
                .required_labels()
                .find(|label| match label.replace('-', "_").as_str() {
                    USER_LABEL => !is_user_result(name),
                    "shard" => !name.starts_with("shard_"),
                    "runner" | "run" | "of_runners" | "load" => !self.has_runners,
                    label => !(is_server_metric && SERVER_LABELS.contains(&label)),
                })?;
        Some(format!("`{name}` has no label `{label}`; {REFERENCE}"))
    }

    /// The names of all series. `None` if they are not known in advance: a third-party generator may choose other names
    /// in each thread, and a generator that cannot be opened is reported by the run.
    fn series_names(&self) -> Option<BTreeSet<String>> {
        let mut names = BTreeSet::new();
        for (number, phase) in (0..).zip(self.phases) {
            if !phase.generators.iter().all(|entry| entry.is_builtin) {
                return None;
            }
            let context = PhaseContext {
                run_id: run_id::new(SystemTime::now(), run_id::random_seed()),
                phase: phase.config.name.clone(),
                number,
                seed: 0,
                deadline: self.deadline,
                // Nothing is sent, so the gate allows everything.
                gate: Arc::new(Gate::new(Access {
                    targets_simulator: true,
                    ..Access::default()
                })),
            };
            let shard = ShardContext {
                shard: 0,
                shards: 1,
            };
            let source = generator_request_source::open(&phase.generators, &context, shard).ok()?;
            let templates = source.templates().iter();
            names.extend(templates.map(|template| template.series.clone()));
        }
        Some(names)
    }
}

fn describe_unknown_metric(name: &str) -> String {
    let metrics = LOAD_METRICS.map(|metric| metric.replace('-', "_"));
    if DISTRIBUTIONS.contains(&name) {
        return format!("`{name}` needs a statistic, as in `{name} p99 < 1s`");
    }
    if metrics.iter().any(|metric| metric == name) {
        return format!("`{name}` is a single value; remove the statistic, as in `{name} <= 10`");
    }
    let lowercase = name.to_lowercase();
    let is_statistic = matches!(&*lowercase, "min" | "max" | "mean" | "avg" | "med" | "p")
        || lowercase
            .strip_prefix('p')
            .is_some_and(|digits| digits.parse::<f64>().is_ok());
    let synonym = if is_statistic { "latency" } else { &lowercase };
    let example = SYNONYMS.iter().find(|(_, names)| names.contains(&synonym));
    let candidates = metrics
        .iter()
        .map(String::as_str)
        .chain(DISTRIBUTIONS)
        .chain(SERVER_METRICS);
    let hint = match (example, closest_match(name, candidates)) {
        (Some((example, _)), _) => format!("write it like `{example}`;"),
        (None, Some(closest)) => format!("did you mean `{closest}`?"),
        (None, None) => "the main metrics are `response`, `errors` and `achieved_rate`;".to_owned(),
    };
    format!("a load test does not measure `{name}`; {hint} {REFERENCE}")
}

fn series_problem(threshold: &ThresholdSpec, names: Option<&BTreeSet<String>>) -> Option<String> {
    let label = threshold.required_labels().find(|label| *label != "series");
    let mut problem = match (label, names) {
        (Some(label), _) => format!(
            "the series of a load have no label `{label}`; select a series by its name, as in `response{{series=\"NAME\"}}`"
        ),
        (None, Some(names)) if !names.iter().any(|name| threshold.matches_load_series(name)) => {
            "the `series` selector matches no series of the load".to_owned()
        }
        (None, _) => return None,
    };
    if let Some(names) = names {
        problem.push_str(&list_closest_series(threshold, names));
    }
    Some(problem)
}

/// Lists the series that have the most words in common with the threshold's series name.
fn list_closest_series(threshold: &ThresholdSpec, names: &BTreeSet<String>) -> String {
    let wanted = threshold.series_name().unwrap_or_default().to_lowercase();
    let mut names: Vec<&String> = names.iter().collect();
    names.sort_by_cached_key(|name| {
        let name = name.to_lowercase();
        let words = wanted.split(|c: char| !c.is_alphanumeric());
        std::cmp::Reverse(words.filter(|word| name.contains(word)).count())
    });
    let mut text = if names.len() > MAX_LISTED_SERIES {
        format!("; the closest of its {} series are:", names.len())
    } else {
        "; its series are:".to_owned()
    };
    for name in names.iter().take(MAX_LISTED_SERIES) {
        text.push_str(&format!("\n  \"{}\"", kperf_text::line(name)));
    }
    text
}
