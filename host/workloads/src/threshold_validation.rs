//! Rejects thresholds that can match no result of a load, before the load starts.
//!
//! Each `*_problem` function returns the reason to reject a threshold, or `None` if the threshold is acceptable.

mod components;
mod warnings;

use std::{
    cell::LazyCell,
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, SystemTime},
};

use anyhow::bail;
use kperf_cluster::{
    access::authorization_gate::{Access, Gate},
    observe::ComponentSpec,
};
use kperf_engine::request::ShardContext;
use kperf_process::terminal::did_you_mean::closest_match;
use kperf_results::{
    descriptor::host_metrics::{self, HostMetric, Source},
    threshold::{ThresholdSpec, is_series_counter},
};
use kperf_run::run_id;

pub(crate) use self::components::growth_problem;
pub use self::{components::component_problem, warnings::threshold_warnings};
use crate::load::{
    generator_request_source::{self, PhaseContext},
    phases::PreparedPhase,
};

const REFERENCE: &str = "docs/reference/metrics.md lists all metrics";
const MAX_LISTED_SERIES: usize = 5;
/// The default of `--deadline`.
const DEFAULT_DEADLINE: Duration = Duration::from_secs(60);

/// The default of `--interval`.
const DEFAULT_INTERVAL: Duration = Duration::from_secs(1);

/// The subjects of thresholds that take a statistic.
pub fn distributions() -> impl Iterator<Item = &'static str> {
    ["response", "service", "errors"]
        .into_iter()
        .chain(host_metrics::names(Source::LoadDistribution))
}

/// Examples of thresholds, as a subject and a comparison, each with the names that other tools give to its metric.
const SYNONYMS: [((&str, &str), &[&str]); 6] = [
    (
        ("response p99", "< 100ms"),
        &[
            "latency",
            "latencies",
            "duration",
            "response_time",
            "http_req_duration",
        ],
    ),
    (
        ("service p99", "< 100ms"),
        &["service_time", "http_req_waiting"],
    ),
    (
        ("errors ratio", "< 1%"),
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
        ("achieved_rate", ">= 100"),
        &["rate", "qps", "rps", "http_reqs"],
    ),
    (("request_throughput", ">= 100"), &["throughput"]),
    (("dropped", "== 0"), &["dropped_iterations"]),
];

/// A load, as far as it determines which results exist.
pub struct PlannedLoad<'a> {
    pub phases: &'a [PreparedPhase],
    /// The request timeout, which is part of the names of series.
    pub deadline: Option<Duration>,
    /// The length of the intervals, from which windows are built.
    pub interval: Duration,
    /// Whether the results are merged from runners, which adds metrics and labels.
    pub has_runners: bool,
    /// Whether Prometheus queries add metrics, which can have any name and labels.
    pub has_queries: bool,
    pub components: &'a [ComponentSpec],
}

impl<'a> PlannedLoad<'a> {
    /// A load from one process, with the default settings.
    #[must_use]
    pub fn new(phases: &'a [PreparedPhase]) -> Self {
        Self {
            phases,
            deadline: Some(DEFAULT_DEADLINE),
            interval: DEFAULT_INTERVAL,
            has_runners: false,
            has_queries: false,
            components: &[],
        }
    }

    /// Fails if a threshold can never have a value, or has options that this load does not support.
    pub fn check_thresholds(&self, thresholds: &[ThresholdSpec]) -> anyhow::Result<()> {
        let names = LazyCell::new(|| self.names(None));
        for threshold in thresholds {
            if let Some(problem) = window_problem(threshold, self.interval) {
                bail!(threshold.unsupported(&problem));
            }
            let problem = self.subject_problem(threshold);
            let selects_series_or_workflow = match threshold.metric_name() {
                Some(name) if !is_series_counter(name) => threshold.is_on_workflows(),
                _ => threshold.selected_name().is_some(),
            };
            let problem = problem
                .or_else(|| self.load_problem(threshold))
                .or_else(|| match threshold.load() {
                    _ if !selects_series_or_workflow => None,
                    None => names.as_ref()?.problem(threshold),
                    load => self.names(load)?.problem(threshold),
                });
            if let Some(problem) = problem {
                bail!(threshold.rejection(&problem));
            }
        }
        Ok(())
    }

    /// Checks the metric and the labels of a threshold.
    fn subject_problem(&self, threshold: &ThresholdSpec) -> Option<String> {
        let may_be_query =
            self.has_queries && !threshold.has_statistic() && threshold.load().is_none();
        match threshold.metric_name() {
            Some(_) if may_be_query && threshold.options().is_empty() => None,
            Some(_) if threshold.is_on_components() => {
                let plugin_components = &[];
                growth_problem(threshold)
                    .or_else(|| component_problem(threshold, self.components, plugin_components))
            }
            Some(_) if may_be_query => None,
            // The plan checks these against the set-up.
            Some(name)
                if host_metrics::has(Source::Program, name) && !threshold.has_statistic() =>
            {
                None
            }
            Some(name) => self.metric_problem(threshold, &name.replace('-', "_")),
            None => series_label_problem(threshold),
        }
    }

    fn load_problem(&self, threshold: &ThresholdSpec) -> Option<String> {
        let wanted = threshold.load()?;
        let names: BTreeSet<String> = self
            .phases
            .iter()
            .map(|phase| phase.config.name.clone())
            .collect();
        (!names.contains(wanted)).then(|| {
            format!(
                "the run has no load named \"{}\"; {}",
                kperf_text::line(wanted),
                list_closest(wanted, &names)
            )
        })
    }

    fn metric_problem(&self, threshold: &ThresholdSpec, name: &str) -> Option<String> {
        let is_group_metric = self.has_runners
            && !threshold.has_statistic()
            && host_metrics::has(Source::Merge, name);
        if is_host_metric(threshold, name) {
            host_metric_problem(threshold, name, self.has_runners)
        } else if is_group_metric {
            label_problem(threshold, name, self.has_runners)
        } else {
            Some(describe_unknown_metric(threshold, name))
        }
    }

    /// The series and workflows of one load or of all. `None` if they are not known in advance: a generator without `x-predictable` may choose other names
    /// in each thread, and a generator that cannot be opened is reported by the run.
    fn names(&self, load: Option<&str>) -> Option<Names> {
        let mut names = Names::default();
        for (number, phase) in (0..).zip(self.phases) {
            if load.is_some_and(|load| load != phase.config.name) {
                continue;
            }
            if !phase.is_predictable() {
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
                sends_requests: false,
            };
            let shard = ShardContext {
                shard: 0,
                shards: 1,
            };
            let source = generator_request_source::open(&phase.generators, &context, shard).ok()?;
            for template in source.templates() {
                names.series.insert(template.series.clone());
                names.workflows.extend(template.workflow.clone());
            }
        }
        Some(names)
    }
}

/// True if the threshold is on the requests, on another result of a load, or on a metric of the API server.
pub(crate) fn is_host_metric(threshold: &ThresholdSpec, name: &str) -> bool {
    threshold.is_load_threshold() || host_metrics::has(Source::Server, name)
}

/// Checks the statistic, the labels and the unit of a threshold for which [`is_host_metric`] is true.
pub fn host_metric_problem(
    threshold: &ThresholdSpec,
    name: &str,
    has_runners: bool,
) -> Option<String> {
    if threshold.metric_name().is_none() {
        return series_label_problem(threshold);
    }
    if host_metrics::has(Source::Server, name) && threshold.has_statistic() {
        let (value, selector, limit) = match name {
            "server_memory" => ("the peak", r#"server_memory{when="max"}"#, "<= 2GiB"),
            _ => (
                "a percentile",
                r#"server_latency{quantile="0.99"}"#,
                "<= 1s",
            ),
        };
        let example = threshold.example(selector, limit);
        return Some(format!(
            "`{name}` takes no statistic; select {value} with a label, as in `{example}`"
        ));
    }
    label_problem(threshold, name, has_runners).or_else(|| threshold.unit_problem())
}

fn label_problem(threshold: &ThresholdSpec, name: &str, has_runners: bool) -> Option<String> {
    let is_known = |label: &str| {
        let has_label = |metric: &HostMetric| metric.labels.iter().any(|known| known == label);
        match label {
            "runner" | "run" | "of_runners" | "load" if has_runners => true,
            "name" | "series" if is_series_counter(name) => true,
            // Several server-side metrics get labels that the reference does not list, such as `bound`.
            _ if host_metrics::has(Source::Server, name) => {
                host_metrics::from_source(Source::Server).any(has_label)
            }
            _ => host_metrics::get(name).is_some_and(has_label),
        }
    };
    let mut labels = threshold.required_labels();
    let label = labels.find(|label| !is_known(&label.replace('-', "_")))?;
    Some(format!("`{name}` has no label `{label}`; {REFERENCE}"))
}

pub(crate) fn window_problem(threshold: &ThresholdSpec, interval: Duration) -> Option<String> {
    (threshold.options().window? < interval).then(|| {
        format!(
            "the window is shorter than one interval ({}); lengthen the window, or lower --interval",
            kperf_text::seconds(interval.as_secs_f64())
        )
    })
}

fn describe_unknown_metric(threshold: &ThresholdSpec, name: &str) -> String {
    if distributions().any(|distribution| distribution == name) {
        let example = threshold.example(&format!("{name} p99"), "< 1s");
        return format!("`{name}` needs a statistic, as in `{example}`");
    }
    if host_metrics::has(Source::Load, name)
        || host_metrics::has(Source::Program, name)
        || is_series_counter(name)
    {
        let example = threshold.example(name, "<= 10");
        return format!("`{name}` is a single value; remove the statistic, as in `{example}`");
    }
    let lowercase = name.to_lowercase();
    let is_statistic = matches!(&*lowercase, "min" | "max" | "mean" | "avg" | "med" | "p")
        || lowercase
            .strip_prefix('p')
            .is_some_and(|digits| digits.parse::<f64>().is_ok());
    let synonym = if is_statistic { "latency" } else { &lowercase };
    let example = SYNONYMS.iter().find(|(_, names)| names.contains(&synonym));
    let candidates = [
        Source::Load,
        Source::Component,
        Source::Program,
        Source::Server,
    ]
    .into_iter()
    .flat_map(host_metrics::names)
    .chain(distributions().map(|name| -> &str { name }));
    let hint = match (example, closest_match(name, candidates)) {
        (Some(((subject, comparison), _)), _) => format!(
            "write it like `{}`;",
            threshold.example(subject, comparison)
        ),
        (None, Some(closest)) => format!("did you mean `{closest}`?"),
        (None, None) => "the main metrics are `response`, `errors` and `achieved_rate`;".to_owned(),
    };
    format!("a load test does not measure `{name}`; {hint} {REFERENCE}")
}

fn series_label_problem(threshold: &ThresholdSpec) -> Option<String> {
    let label = threshold
        .required_labels()
        .find(|label| !matches!(*label, "name" | "series"))?;
    let hint = match label {
        "load" | "phase" => &format!(
            r#"select a load with a suffix, as in `{} in "NAME"`"#,
            threshold.example("response p99", "< 1s")
        ),
        _ => r#"select a request by its name, as in `response{name="NAME"}`"#,
    };
    Some(format!(
        "the series of a load have no label `{label}`; {hint}"
    ))
}

#[derive(Default)]
struct Names {
    series: BTreeSet<String>,
    workflows: BTreeSet<String>,
}

impl Names {
    /// Returns a problem if the threshold selects a series or a workflow that the load does not have.
    fn problem(&self, threshold: &ThresholdSpec) -> Option<String> {
        let (noun, names) = if threshold.is_on_workflows() {
            ("workflow", &self.workflows)
        } else {
            ("request", &self.series)
        };
        if names.is_empty() {
            return Some(format!("the load has no {noun}s"));
        }
        let wanted = threshold
            .selected_name()
            .filter(|wanted| !names.contains(*wanted))?;
        let hint = if self.workflows.contains(wanted) {
            "that is the name of a workflow, so use `workflow` or `workflow_error_ratio`, or name a step; ".to_owned()
        } else {
            let closest = closest_match(wanted, names.iter().map(String::as_str));
            closest.map_or_else(String::new, |name| {
                format!("did you mean \"{}\"? ", kperf_text::line(name))
            })
        };
        Some(format!(
            "the load has no {noun} named \"{}\"; {hint}{}",
            kperf_text::line(wanted),
            list_closest(wanted, names)
        ))
    }
}

/// Lists the names that have the most words in common with `wanted`.
fn list_closest(wanted: &str, names: &BTreeSet<String>) -> String {
    let wanted = wanted.to_lowercase();
    let mut names: Vec<&String> = names.iter().collect();
    names.sort_by_cached_key(|name| {
        let name = name.to_lowercase();
        let words = wanted.split(|c: char| !c.is_alphanumeric());
        std::cmp::Reverse(words.filter(|word| name.contains(word)).count())
    });
    let mut text = if names.len() > MAX_LISTED_SERIES {
        format!("the closest of its {} names are:", names.len())
    } else {
        "its names are:".to_owned()
    };
    for name in names.iter().take(MAX_LISTED_SERIES) {
        text.push_str(&format!("\n  \"{}\"", kperf_text::line(name)));
    }
    text
}
