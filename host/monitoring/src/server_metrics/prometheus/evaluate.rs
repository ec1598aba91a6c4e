//! Sends every query, and converts the responses to metrics, thresholds and findings.

use std::time::{Duration, SystemTime};

use kperf_formats::report_names::FindingCode;
use kperf_process::shutdown::Shutdown;
use kperf_report::{self as report, Severity};
use kperf_results::{names::code, threshold::ThresholdSpec};
use run_result::time_series::{Point, TimeSeries, Timeline};

use super::{
    client::{Client, ClientError, QueryResponse, Series},
    queries_file::{Aggregate, OnEmpty, Queries, Query},
};

/// How long queries may continue after a signal.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);
/// Timeout of a trivial query that distinguishes an unreachable Prometheus from an expensive query.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of series per query in the report. Thresholds are evaluated on all series.
const MAX_SERIES: usize = 100;
/// Maximum number of series per query whose points are in the report.
const MAX_PLOTTED_PER_QUERY: usize = 8;
/// The same maximum for all queries together. Each range query may plot one series even beyond it.
const MAX_PLOTTED: usize = 100;
/// Prometheus rejects range queries with more points.
const MAX_POINTS: u32 = 10_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Window {
    pub start: SystemTime,
    pub end: SystemTime,
}

impl Window {
    /// If `start` is after `end`, the window is empty.
    pub fn new(start: SystemTime, end: SystemTime) -> Self {
        Self {
            start: start.min(end),
            end,
        }
    }

    pub fn length(&self) -> Duration {
        self.end.duration_since(self.start).unwrap_or_default()
    }
}

#[derive(Debug, Default)]
pub struct QueryResults {
    /// Each metric is named after its query.
    pub metrics: Vec<report::Metric>,
    /// Series beyond [`MAX_SERIES`]. Thresholds apply to them, but the report omits them.
    pub unreported_metrics: Vec<report::Metric>,
    /// The values of range queries over time.
    pub timeline: Timeline,
    /// Thresholds that determine the exit code.
    pub thresholds: Vec<ThresholdSpec>,
    /// Thresholds that only cause a warning.
    pub warn_only: Vec<ThresholdSpec>,
    pub findings: Vec<report::Finding>,
    /// The errors of failed queries.
    pub failures: Vec<ClientError>,
    /// Whether a signal cancelled queries.
    pub is_interrupted: bool,
}

impl QueryResults {
    /// Creates the results for a Prometheus that cannot be queried. The thresholds remain, and fail.
    pub(super) fn from_error(queries: &Queries, error: &ClientError) -> Self {
        let mut results = Self::default();
        results.add_failure(error.clone());
        for query in &queries.queries {
            results.add_thresholds(query);
        }
        results
    }

    fn add_failure(&mut self, error: ClientError) {
        self.add_finding(Severity::Error, code::PROMETHEUS_FAILED, error.to_string());
        self.failures.push(error);
    }

    fn add_finding(&mut self, severity: Severity, code: &FindingCode, message: String) {
        self.findings
            .push(report::Finding::with_severity(severity, code, message));
    }

    fn add_response(&mut self, query: &Query, response: Result<QueryResponse, ClientError>) {
        match response {
            Ok(response) => {
                for warning in response.warnings {
                    let message = format!("query {}: {warning}", query.name);
                    self.add_finding(Severity::Warning, code::PROMETHEUS_WARNING, message);
                }
                let aggregate = query.aggregate.unwrap_or(Aggregate::Last);
                let series = response
                    .series
                    .into_iter()
                    .filter_map(|series| Some((aggregate.apply(&series)?, series.labels)))
                    .map(|(value, labels)| (labels, value))
                    .collect();
                self.add_series(query, series);
            }
            Err(error) => {
                self.add_failure(error);
                // The thresholds of a failed query remain, and fail.
                self.add_thresholds(query);
            }
        }
    }

    /// Records queries that have no result. Their thresholds stay, and fail.
    fn skip(&mut self, queries: &[Query], is_interrupted: bool) {
        self.is_interrupted = is_interrupted;
        let reason = if is_interrupted {
            "the run was interrupted"
        } else {
            "Prometheus is unreachable"
        };
        let names: Vec<&str> = queries.iter().map(|query| query.name.as_str()).collect();
        let message = format!(
            "{reason}, so these queries were skipped: {}; run them later with `kperf-host audit`",
            names.join(", ")
        );
        self.add_finding(Severity::Error, code::PROMETHEUS_FAILED, message);
        queries.iter().for_each(|query| self.add_thresholds(query));
    }

    fn add_series(&mut self, query: &Query, mut series: Vec<(Vec<(String, String)>, f64)>) {
        if series.len() > MAX_SERIES {
            self.add_finding(
                Severity::Warning,
                code::PROMETHEUS_SERIES_CUT,
                format!(
                    "query {}: Prometheus returned {} time series; thresholds are evaluated on all of them, but only {MAX_SERIES} are reported; aggregate them with `sum by` or `max by`",
                    query.name,
                    series.len()
                ),
            );
            // Make sure that the worst series for each threshold is reported.
            for threshold in query.thresholds.iter().chain(&query.warn_only) {
                let worst = (0..series.len()).reduce(|worst, index| {
                    if threshold.is_worse(series[index].1, series[worst].1) {
                        index
                    } else {
                        worst
                    }
                });
                if let Some(worst) = worst {
                    // Move it to the front, and keep the order of the others.
                    series[..=worst].rotate_right(1);
                }
            }
        }
        if series.is_empty() {
            match query.empty {
                OnEmpty::Zero => series.push((Vec::new(), 0.0)),
                OnEmpty::Silent => return,
                OnEmpty::Pass => {
                    let message = format!(
                        "query {}: empty result; not a failure, because the queries file allows this query to be empty",
                        query.name
                    );
                    self.add_finding(Severity::Info, code::PROMETHEUS_EMPTY, message);
                    return;
                }
                OnEmpty::Fail => {
                    let message = format!(
                        "query {}: empty result; check that the metric is scraped and that the time window is long enough",
                        query.name
                    );
                    self.add_finding(Severity::Warning, code::PROMETHEUS_EMPTY, message);
                }
            }
        }
        for (index, (pairs, value)) in series.into_iter().enumerate() {
            let metrics = if index < MAX_SERIES {
                &mut self.metrics
            } else {
                &mut self.unreported_metrics
            };
            metrics.push(report::Metric {
                name: query.name.clone(),
                value,
                unit: query.unit.clone(),
                labels: report::labels(pairs),
            });
        }
        self.add_thresholds(query);
    }

    fn add_thresholds(&mut self, query: &Query) {
        self.thresholds.extend(query.thresholds.iter().cloned());
        self.warn_only.extend(query.warn_only.iter().cloned());
    }
}

/// Evaluates the queries in `window`. `$window` expands to the length of `selected`.
pub(super) async fn run_queries(
    client: &Client,
    queries: &Queries,
    window: &Window,
    selected: &Window,
    shutdown: &Shutdown,
) -> QueryResults {
    let mut results = QueryResults::default();
    for warning in &queries.warnings {
        results.add_finding(
            Severity::Warning,
            code::PROMETHEUS_IGNORED_KEY,
            warning.clone(),
        );
    }
    if selected.length() < queries.scrape_interval.saturating_mul(2) {
        results.add_finding(
            Severity::Warning,
            code::PROMETHEUS_SHORT_WINDOW,
            format!(
                "the scrape interval of Prometheus is assumed to be {} s, but the queried time window is only {:.1} s, so rate queries may return no values",
                queries.scrape_interval.as_secs_f64(),
                selected.length().as_secs_f64()
            ),
        );
    }
    let mut pending = queries.queries.as_slice();
    let send_all = async {
        while let [query, rest @ ..] = pending {
            let response = send(client, queries, query, window, selected).await;
            let is_unreachable = response.as_ref().is_err_and(ClientError::is_unreachable);
            if let Ok(response) = &response {
                let series = time_series(queries, query, window, &response.series);
                results.timeline.series.extend(series);
            }
            results.add_response(query, response);
            pending = rest;
            if is_unreachable && !pending.is_empty() && !is_reachable(client).await {
                break;
            }
        }
    };
    let is_interrupted = shutdown
        .with_grace(SHUTDOWN_GRACE, send_all)
        .await
        .is_none();
    if !pending.is_empty() {
        results.skip(pending, is_interrupted);
    }
    results
}

async fn send(
    client: &Client,
    queries: &Queries,
    query: &Query,
    window: &Window,
    selected: &Window,
) -> Result<QueryResponse, ClientError> {
    let expression = queries.expression(query, selected);
    let mut response = if query.aggregate.is_none() {
        client.query(&query.name, &expression, window.end).await?
    } else {
        let step = step(queries, query, window);
        let range = (window.start, window.end);
        client
            .query_range(&query.name, &expression, range, step)
            .await?
    };
    response
        .warnings
        .extend(client.spelling_warnings(&expression, window).await);
    Ok(response)
}

fn step(queries: &Queries, query: &Query, window: &Window) -> Duration {
    let step = query.step.unwrap_or(queries.scrape_interval);
    step.max(window.length() / MAX_POINTS)
}

/// Converts the series of a range query that have the highest results, or the lowest for `aggregate: min`.
fn time_series(
    queries: &Queries,
    query: &Query,
    window: &Window,
    all: &[Series],
) -> Vec<TimeSeries> {
    let with_result = |series| Some((query.aggregate?.apply(series)?, series));
    let mut ranked: Vec<_> = all.iter().filter_map(with_result).collect();
    ranked.sort_by(|(a, _), (b, _)| match query.aggregate {
        Some(Aggregate::Min) => a.total_cmp(b),
        _ => b.total_cmp(a),
    });
    let ranges = queries.queries.iter().filter_map(|query| query.aggregate);
    ranked.truncate((MAX_PLOTTED / ranges.count().max(1)).clamp(1, MAX_PLOTTED_PER_QUERY));
    let step = step(queries, query, window).as_secs_f64();
    let converted = ranked.into_iter().map(|(_, series)| {
        let mut converted = TimeSeries {
            name: query.name.clone(),
            labels: report::labels(series.labels.clone()),
            unit: query.unit.clone(),
            ..TimeSeries::default()
        };
        for &(at, value) in &series.values {
            converted.push(Point::new(at - step, at, value));
        }
        converted
    });
    converted.collect()
}

async fn is_reachable(client: &Client) -> bool {
    let probe = tokio::time::timeout(PROBE_TIMEOUT, client.current_values("vector(1)")).await;
    probe.is_ok_and(|response| !response.is_err_and(|error| error.is_unreachable()))
}

impl Aggregate {
    /// Returns `None` if the series has no values.
    fn apply(self, series: &Series) -> Option<f64> {
        let values = series.values.iter().map(|(_, value)| *value);
        match self {
            Self::Max => values.reduce(f64::max),
            Self::Min => values.reduce(f64::min),
            Self::Last => series.values.last().map(|(_, value)| *value),
            Self::Sum => values.reduce(|sum, value| sum + value),
            Self::Avg => values
                .reduce(|sum, value| sum + value)
                .map(|sum| sum / series.values.len() as f64),
        }
    }
}

#[cfg(test)]
mod tests;
