//! Parses columns, chooses the default columns of a run, and measures a column in a report.
//!
//! The default columns depend on the kind of run:
//!
//! - A search has only its capacity.
//! - A load has p50 and p99 of its requests or workflows and of any `watch_delivery`, its throughput, and its errors.
//! - Two to four loads have p50 and p99 each, and a closed loop also its throughput.
//! - An incident has the columns that the descriptors of its metrics name for each measured load.
//! - A benchmark without loads has p50 and p99 of its main latency, or else its first metrics, and its duration.
//!
//! The CPU and memory of the observed components follow, or else the API server's CPU usage and its CPU time per request.

use std::borrow::Cow;

use anyhow::anyhow;
use kperf_formats::latency_component::Component;
use kperf_report::Report;
use run_result::{experiment::Bound, named, names::metric, rates::measured};

use super::{duration::measured_seconds, footnote::Footnote};
use crate::{
    compare::{
        Measure,
        capacity::{Capacity, CapacityMetrics},
        metric_extraction::{benchmark_results::is_benchmark_metric, loads},
        own_traffic::OwnTraffic,
        samples::{Sample, has_only_jitter, is_caused_by_generator, is_saturated, is_wide},
    },
    component_metrics::components,
    descriptor::{
        Descriptors, MetricDescriptor, MetricRole, has_disruption,
        host_metrics::{self, Source},
        is_search,
    },
    estimate::{Estimate, Uncertainty, served_rate},
    local_processes,
    lower_bound::is_lower_bound,
    names::metric::{ITERATION_RATE, SERVER_CPU, SERVER_TOTAL_CORES_USED},
    threshold::{Measurement, ThresholdSpec, quote},
    user_results::is_user_result,
};

pub(super) const RUN_DURATION: &str = "run_duration";
const SERVER_CPU_PER_REQUEST: &str = "server_cpu_per_request";
/// The names that only columns can use, because the table derives their values from a report.
pub const DERIVED_COLUMNS: [&str; 2] = [RUN_DURATION, SERVER_CPU_PER_REQUEST];
/// Limits the default columns for loads, for components, and for the metrics of a benchmark.
const MAX_SUBJECTS: usize = 4;

#[derive(Clone, Debug)]
pub struct ColumnSpec {
    pub(super) spec: ThresholdSpec,
    pub(super) title: String,
    /// From the first report that describes the metric.
    descriptor: MetricDescriptor,
}

/// The value of a column in one run.
#[derive(Clone, Debug, Default)]
pub(super) struct Reading {
    /// The bounds of a latency do not include its missing work.
    pub(super) estimate: Estimate,
    /// The properties of the sample that do not depend on the scale of the column.
    pub(super) details: Sample,
    pub(super) unit: String,
    pub(super) bound: Option<Bound>,
    pub(super) footnote: Option<Footnote>,
    /// Whether the run's load generator was saturated.
    pub(super) is_saturated: bool,
    /// True for a throughput that follows from the schedule and the errors.
    pub(super) is_scheduled_rate: bool,
    /// Only for a throughput. Infinite for a closed loop.
    pub(super) planned_rate: Option<f64>,
}

impl Reading {
    fn exact(value: f64, unit: &str) -> Self {
        Self {
            estimate: Estimate::exact(value),
            unit: unit.to_owned(),
            ..Self::default()
        }
    }
}

/// Returns the sum of the rates that the phases of one load, or of all loads, were set to.
fn planned_rate(report: &Report, load: Option<&str>) -> f64 {
    measured::phases(&report.phases)
        .filter(|phase| load.is_none_or(|name| phase.name == name))
        .filter_map(|phase| match phase.setting("rate")? {
            "replay" => Some(run_result::rates::per_second(
                phase.overall.sent,
                run_result::rates::arrival_ns(phase),
            )),
            rate => rate.parse::<f64>().ok(),
        })
        .map(|rate| if rate > 0.0 { rate } else { f64::INFINITY })
        .sum()
}

impl ColumnSpec {
    /// Parses `EXPRESSION [as TITLE]`.
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        // Both a quoted name and a title may contain the keyword.
        let titled = text
            .match_indices(" as ")
            .filter_map(|(at, keyword)| Some((text.get(..at)?, text.get(at + keyword.len()..)?)))
            .find(|(expression, _)| expression.matches('"').count().is_multiple_of(2))
            .filter(|_| ThresholdSpec::parse_column(text).is_err());
        let expression = titled.map_or(text, |(expression, _)| expression).trim();
        let spec = ThresholdSpec::parse_column(expression).map_err(|error| {
            anyhow!(
                "invalid column `{}` at character {}: {}",
                error.expression,
                error.column,
                error.message
            )
        })?;
        let title = titled.map_or_else(
            || title(&spec),
            |(_, title)| title.trim().trim_matches('"').to_owned(),
        );
        Ok(Self {
            spec,
            title,
            descriptor: MetricDescriptor::default(),
        })
    }

    /// Adds a limit that no value reaches. Returns `None` for the names that only columns can use.
    pub fn into_threshold(self) -> Option<ThresholdSpec> {
        // No plugin is loaded yet. The capacity of any other search is one of its declared results.
        let described = Descriptors::defaults().named();
        let capacities = described
            .filter_map(|(name, descriptor)| Some([name, descriptor.lowest_failing.as_ref()?]));
        let mut names = capacities.flatten().chain(DERIVED_COLUMNS);
        let spec = Some(self.spec).filter(|spec| !names.any(|name| spec.is_on(name)))?;
        let subject = spec.without_load();
        let parse = |limit| ThresholdSpec::parse(&format!("{} <= {limit}", subject.expression()));
        let mut threshold = parse("1000000000000000").or(parse("1000h")).ok()?;
        if let Some(load) = spec.load() {
            threshold = threshold.in_load(load).ok()?;
        }
        threshold.column = Some(spec.expression().to_owned());
        Some(threshold)
    }

    /// False for the default columns that a gate ignores, whatever the tolerances.
    pub(super) fn is_result(&self) -> bool {
        !self.descriptor.ungated
    }

    pub(super) fn measure(&self, unit: &str) -> Measure {
        self.spec.measure(&self.descriptor, unit)
    }

    pub(super) fn read(&mut self, report: &Report) -> Option<Reading> {
        let spec = &self.spec;
        if self.descriptor == MetricDescriptor::default() {
            self.descriptor = spec.descriptor(report);
        }
        if self.descriptor.lowest_failing.is_some() {
            return CapacityMetrics::from_report(report)
                .filter(|names| spec.is_on(&names.passed))
                .and_then(|_| capacity(report));
        }
        if spec.is_on(RUN_DURATION) && report.metric(RUN_DURATION).is_none() {
            return Some(Reading::exact(measured_seconds(report), "seconds"));
        }
        if spec.is_on(SERVER_CPU_PER_REQUEST) {
            // The CPU time of a server cannot be attributed to one of several loads.
            let seconds = server_cpu_per_request(report).filter(|_| spec.load().is_none())?;
            return Some(Reading::exact(seconds, "seconds"));
        }
        let (measurement, matches) = spec.worst_measurement(report)?;
        let Measurement {
            estimate,
            unit,
            bound,
            missing,
            incomplete_share,
            ..
        } = measurement;
        let mut estimate = without_jitter(estimate, report);
        let is_throughput = spec.is_on(metric::REQUEST_THROUGHPUT);
        let is_rate = is_throughput || spec.is_on(ITERATION_RATE);
        let planned_rate = is_rate.then(|| planned_rate(report, spec.load()));
        let scheduled_rate = is_rate.then(|| served_rate(report, spec.load())).flatten();
        let is_scheduled_rate = scheduled_rate.is_some();
        if let Some(rate) = scheduled_rate.filter(|_| is_throughput && estimate.is_exact()) {
            return Some(Reading {
                is_scheduled_rate,
                planned_rate,
                ..Reading::exact(rate, &unit)
            });
        }
        if bound == Some(Bound::AtLeast) && estimate.is_exact() && missing.is_none() {
            // One of several matching series has no value.
            let value = estimate.value;
            estimate = estimate.widen(value, f64::INFINITY, Uncertainty::ScrapeGap);
        }
        let is_interpolated = estimate.reasons.contains(&Uncertainty::HistogramBucket);
        let reason = (estimate.reasons.iter().copied())
            .max_by_key(|reason| !matches!(reason, Uncertainty::SendLag { .. }))
            .filter(|_| is_interpolated || is_wide(&estimate));
        let reason = missing.and_then(|missing| missing.reason).or(reason);
        let caveat = (matches > 1)
            .then(|| format!("the worst of {matches} matching values; labels select one"));
        let footnote = match (reason, caveat) {
            // Most runs have idle time, which must not hide that the value is the worst of several.
            (Some(reason @ Uncertainty::IdleTime), Some(caveat)) => {
                Some(Footnote::Text(format!("{caveat}. Also, {reason}")))
            }
            (Some(reason), _) => Some(Footnote::from_reason(
                reason,
                [estimate.lower, estimate.upper],
            )),
            (None, caveat) => caveat.map(Footnote::Text),
        };
        Some(Reading {
            bound: bound.or(is_interpolated.then_some(Bound::Partial)),
            footnote,
            details: Sample {
                trials: spec.trials(report),
                incomplete_share,
                missing,
                ..Sample::default()
            },
            is_saturated: is_saturated(report),
            is_scheduled_rate,
            planned_rate,
            unit,
            estimate,
        })
    }
}

fn server_cpu_per_request(report: &Report) -> Option<f64> {
    named(report, SERVER_CPU).next()?;
    OwnTraffic::from_report(report).server_cpu_per_request()
}

fn without_jitter(estimate: Estimate, report: &Report) -> Estimate {
    if has_only_jitter(report) && is_caused_by_generator(&estimate) {
        Estimate::exact(estimate.value)
    } else {
        estimate
    }
}

fn capacity(report: &Report) -> Option<Reading> {
    let Capacity {
        estimate,
        unit,
        bound,
        ..
    } = Capacity::from_report(report)?;
    let cause = named(report, metric::LATENCY_CAUSE)
        .find_map(|cause| Component::parse(cause.label("component")?));
    let bottleneck = cause.map_or("unknown", Component::title).to_owned();
    let text = |reason: &str| Footnote::Text(format!("{reason}; bottleneck: {bottleneck}"));
    let footnote = match bound {
        None => Footnote::Capacity {
            range: [estimate.lower, estimate.upper],
            bottleneck,
        },
        Some(Bound::AtMost) => text("even the lowest step failed; start the search lower"),
        Some(_) => text("the search did not reach the server's limit; its report has the remedy"),
    };
    Some(Reading {
        estimate,
        bound,
        footnote: Some(footnote),
        ..Reading::exact(0.0, unit)
    })
}

/// Turns `component_cpu{component="etcd"} mean` into `etcd CPU mean`, and `response{verb="GET"} p50` into `response verb=GET p50`.
fn title(spec: &ThresholdSpec) -> String {
    let component = spec.label("component").filter(|_| spec.is_on_components());
    let text = spec.expression().replace('"', "");
    // Readers would take a bare `cpu` for that of the API server.
    let text = if spec.is_on("cpu") || spec.is_on("cpu_per_request") {
        format!("load_generator_{text}")
    } else if spec.is_on(SERVER_CPU_PER_REQUEST) {
        format!("API {text}")
    } else {
        text
    };
    let words = text
        .split([' ', '{', ',', '}'])
        .map(|word| match word.split_once('=') {
            Some(("component", _)) if component.is_some() => String::new(),
            Some(("when" | "metric" | "set", value)) => value.replace('_', " "),
            Some(_) => word.to_owned(),
            None => word.replace("_cpu", " CPU").replace('_', " "),
        });
    let title = Vec::from_iter(words.filter(|word| !word.is_empty())).join(" ");
    match component {
        Some(name) => title.replacen("component", name, 1),
        None => title.replace("errors ratio", "errors"),
    }
}

/// Returns the columns that show failures. Searches and incidents cause failures on purpose.
pub(super) fn error_columns(report: &Report) -> Vec<String> {
    let mut columns = Vec::new();
    if !is_search(report) && !has_disruption(report) && report.overall.sent > 0 {
        columns.push("errors ratio".to_owned());
        if report.metric(metric::WORKFLOW_STARTED).is_some() {
            columns.push("workflow_error_ratio as workflow errors".to_owned());
        }
    }
    columns
}

/// Returns what the test measures, then its failures, then the resource usage.
pub(super) fn default_columns(report: &Report) -> Vec<String> {
    let has = |name: &str| report.metric(name).is_some();
    if let Some(capacity) = CapacityMetrics::from_report(report) {
        return vec![format!("{} as capacity", capacity.passed)];
    }
    if run_result::is_check(report) {
        return check_columns(report);
    }
    let descriptors = Descriptors::from_report(report);
    let metrics = report.metrics.iter();
    let mut columns: Vec<String> = metrics
        .map(|metric| {
            (
                descriptors.get(&metric.name),
                metric.label("load").unwrap_or_default(),
            )
        })
        .filter(|(descriptor, _)| !descriptor.load_columns.is_empty())
        .take(MAX_SUBJECTS)
        .flat_map(|(descriptor, load)| descriptor.columns_for_load(load))
        .collect();
    if columns.is_empty() {
        columns = workload_columns(report, &descriptors);
        // The response to a watch request does not show how fast its events arrive.
        let has_events = report.distributions.iter().any(|latency| {
            latency.name == crate::names::metric::WATCH_DELIVERY && latency.times.count > 0
        });
        if has_events {
            columns.extend(["p50", "p99"].map(|q| format!("watch_delivery {q}")));
        }
    }
    // A benchmark with loads but without `x-metrics` has only the columns of its loads.
    if matches!(descriptors, Cow::Owned(_)) || loads(report).next().is_none() {
        columns.extend(declared_columns(report, &descriptors));
    } else {
        let start_times = host_metrics::names(Source::Program).filter(|name| has(name));
        columns.extend(start_times.map(str::to_owned));
    }
    columns.extend(error_columns(report));
    let without_usage = columns.len();
    // Each column widens the intervals of all, so the API server stands for a local control plane.
    let omitted = Vec::from_iter(
        local_processes::versions(report)
            .map(|(component, _)| component)
            .chain(local_processes::aliases(report).map(|(_, process)| process)),
    );
    let names = components(&report.metrics).filter(|name| !omitted.contains(name));
    for name in names.take(MAX_SUBJECTS).map(quote) {
        columns.push(format!("component_cpu{{component={name}}} mean"));
        columns.push(format!("component_memory{{component={name}}} max"));
    }
    let has_components = columns.len() > without_usage;
    if !has_components && has(metric::SERVER_CORES_USED) && !report.is_simulated() {
        columns.push("server_cores_used as API server CPU".to_owned());
        // `server_cores_used` shows only the busiest server.
        if named(report, metric::SERVER_CORES_USED).count() > 1 && has(SERVER_TOTAL_CORES_USED) {
            columns.push("server_total_cores_used as total API server CPU".to_owned());
        }
        // The controllers of a cluster send most of the requests that a benchmark causes.
        if !run_result::is_benchmark(report) && server_cpu_per_request(report).is_some() {
            columns.push(SERVER_CPU_PER_REQUEST.to_owned());
        }
    }
    let is_sampled = named(report, metric::SERVER_MEMORY).all(|peak| !is_lower_bound(peak));
    if has(metric::SERVER_MEMORY) && is_sampled {
        columns.push("server_memory{when=\"max\"} as API server memory max".to_owned());
    } else if !has_components && local_processes::has_control_plane(report) {
        columns.push(
            "component_memory{component=\"kube-apiserver\"} max as API server memory max"
                .to_owned(),
        );
    }
    columns
}

/// One read and one write stand for the others, because each column widens the intervals of all.
fn check_columns(report: &Report) -> Vec<String> {
    let medians = crate::terminal_summary::check::operations(report)
        .filter(|(title, _)| {
            matches!(
                *title,
                "list" | "list (read-only)" | "create" | "pod admission"
            )
        })
        .map(|(title, series)| {
            format!(
                "response{{name={}}} p50 as {title} p50",
                quote(&series.name)
            )
        });
    let mut latencies = report.distributions.iter();
    let has_events = latencies.any(|latency| latency.name == crate::names::metric::WATCH_DELIVERY);
    let overall = ["response p50", "response p99"].map(str::to_owned);
    overall
        .into_iter()
        .chain(medians)
        .chain(has_events.then(|| "watch_delivery p50".to_owned()))
        .chain(["errors ratio".to_owned()])
        .collect()
}

/// Returns the columns that the descriptors ask for. The table drops those that it already has.
fn declared_columns(report: &Report, descriptors: &Descriptors) -> Vec<String> {
    let latencies = report
        .distributions
        .iter()
        .map(|latency| (&latency.name, " p50"));
    let metrics = report.metrics.iter().map(|metric| (&metric.name, ""));
    latencies
        .chain(metrics)
        .filter(|(name, _)| descriptors.get(name).column)
        .map(|(name, statistic)| format!("{name}{statistic}"))
        .collect()
}

fn workload_columns(report: &Report, descriptors: &Descriptors) -> Vec<String> {
    let quantiles = |subject: &str| vec![format!("{subject} p50"), format!("{subject} p99")];
    let loads: Vec<_> = loads(report).map(|(_, load)| load).collect();
    if loads.is_empty() {
        let latencies = report
            .distributions
            .iter()
            .filter(|latency| !is_user_result(&latency.name));
        // The other distributions of a benchmark are usually stages on the way to readiness.
        let latency = latencies.min_by_key(|latency| {
            descriptors.get(&latency.name).role != Some(MetricRole::MainLatency)
        });
        let mut columns = latency.map_or_else(
            || {
                let declared = declared_columns(report, descriptors);
                if !declared.is_empty() {
                    return declared;
                }
                report
                    .metrics
                    .iter()
                    .filter(|metric| is_benchmark_metric(metric))
                    .take(MAX_SUBJECTS)
                    .map(|metric| metric.name.clone())
                    .collect()
            },
            |latency| match latency.label("set") {
                // The other sets of a ClusterLoader2 test are subsets.
                Some("") => quantiles(&format!("{}{{set=\"\"}}", latency.name)),
                _ => quantiles(&latency.name),
            },
        );
        columns.push(RUN_DURATION.to_owned());
        return columns;
    }
    if (2..=MAX_SUBJECTS).contains(&loads.len()) {
        // A workflow that polls can be slow although each request is fast.
        let workflows = report.metric(metric::WORKFLOW_STARTED);
        let mut columns = workflows.map_or_else(Vec::new, |_| quantiles("workflow"));
        for load in loads {
            let scope = format!("in {} as {}", quote(&load.name), load.name);
            columns.extend(["p50", "p99"].map(|q| format!("response {q} {scope} {q}")));
            if load.setting("rate") == Some("0") {
                columns.push(format!("request_throughput {scope} throughput"));
            }
        }
        return columns;
    }
    let (mut columns, rate) = match report.metric(metric::WORKFLOW_STARTED) {
        Some(_) => (quantiles("workflow"), "iteration_rate"),
        None => (quantiles("response"), "request_throughput as throughput"),
    };
    columns.push(rate.to_owned());
    columns
}
