//! Extracts the metrics to compare from a report.

use std::{collections::BTreeMap, fmt, str::FromStr};

use kperf_formats::report_names::{FindingCode, MetricName};
use kperf_report::{Distribution, Finding, Histogram, Phase, Report, Series};
use run_result::{
    comparison::{RowKind, apf_queue_row},
    expected_statuses,
    experiment::Bound,
    rates::Rates,
    workflow::{self, Workflow},
};

use super::{
    Tolerance, component_rows,
    effect::MATERIAL_ERROR_INCREASE,
    own_traffic::OwnTraffic,
    samples::{Sample, has_only_jitter, is_saturated},
};
use crate::{
    estimate::{Estimate, GeneratorEffect, LatencyStatistic},
    lower_bound::bound_of,
    names::{OTHERS, code, metric},
    terminal_summary::number_format::labels as format_labels,
    threshold::{MissingWork, Population},
    user_results::is_user_result,
};

/// The value of one metric in one run.
pub(super) struct Observation {
    pub(super) name: String,
    pub(super) measure: Measure,
    pub(super) unit: String,
    /// Has only the bounds that the load generator causes.
    pub(super) estimate: Estimate,
    /// The denominator of an error ratio.
    trials: Option<f64>,
    missing: Option<MissingWork>,
    /// True for the primary metrics of a run, false for breakdowns and other secondary metrics.
    pub(super) is_primary: bool,
    pub(super) bound: Option<Bound>,
}

impl Observation {
    pub(super) fn sample(&self, report: &Report) -> Sample {
        let sample = Sample::from_estimate(
            &self.estimate,
            self.measure != Measure::ErrorRatio,
            is_saturated(report),
        );
        Sample {
            // A request type may have so few requests that any lag leaves room for a regression.
            is_blocking: sample.is_blocking && self.is_primary,
            trials: self.trials,
            missing: self.missing,
            ..sample
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    /// Geometric mean of p50 and p99 over all loads and distributions, in seconds.
    OverallLatency,
    P50,
    P99,
    /// Mean of a server-side latency, in seconds. The server's histograms are too coarse for percentiles.
    Mean,
    /// Fraction of the requests that failed.
    ErrorRatio,
    /// Throughput of a closed-loop load in requests per second, which the server determines. Higher is better.
    Rate,
    /// CPU time of the server per request, or of a controller per object, in seconds.
    Cpu,
    /// Peak memory of the server or of a controller, in bytes.
    Memory,
    /// Objects that a controller reconciles per second. Higher is better.
    Throughput,
    /// API requests of a controller per object.
    Requests,
    /// CPU usage of a component. It rises with the throughput, so an increase need not be a regression.
    Cores,
    /// CPU time of etcd per request, in seconds.
    EtcdCpu,
    /// Bytes per response, or memory growth per object.
    Size,
    /// A metric that the user selected from a component's endpoint.
    Value,
}

/// Converts a relative change in latency to an equally important change in the error ratio: 0.1 percentage points more
/// errors matter as much as 5 % higher latency.
const ERROR_RATIO_SCALE: f64 = 0.02;
const QUANTILES: [(Measure, f64); 2] = [(Measure::P50, 0.5), (Measure::P99, 0.99)];

impl Measure {
    const ALL: [Self; 14] = [
        Self::OverallLatency,
        Self::P50,
        Self::P99,
        Self::Mean,
        Self::ErrorRatio,
        Self::Rate,
        Self::Cpu,
        Self::Memory,
        Self::Throughput,
        Self::Requests,
        Self::Cores,
        Self::EtcdCpu,
        Self::Size,
        Self::Value,
    ];

    /// The display name of the row that has this measure and `name`.
    pub(super) fn title(self, name: &str) -> String {
        run_result::comparison::row_title(name, self.name())
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::OverallLatency => "together",
            Self::P50 => "p50",
            Self::P99 => "p99",
            Self::Mean => "mean",
            Self::ErrorRatio => "failed",
            Self::Rate => "rate",
            Self::Cpu => "cpu",
            Self::Memory => "memory",
            Self::Throughput => "throughput",
            Self::Requests => "requests",
            Self::Cores => "cores",
            Self::EtcdCpu => "etcd-cpu",
            Self::Size => "size",
            Self::Value => "value",
        }
    }

    /// The base unit as written in reports.
    pub fn unit(self) -> &'static str {
        match self {
            Self::ErrorRatio => "ratio",
            Self::Rate => "requests-per-second",
            Self::Memory | Self::Size => "bytes",
            Self::Cores => "cores",
            Self::Value => "",
            Self::Throughput => "objects-per-second",
            Self::Requests => "requests",
            _ => "seconds",
        }
    }

    pub(super) fn is_latency(self) -> bool {
        matches!(
            self,
            Self::OverallLatency | Self::P50 | Self::P99 | Self::Mean
        )
    }

    /// True if the measure neither affects the result nor widens other intervals. A tolerance that names it opts in.
    pub(crate) fn is_informational(self, tolerances: &[Tolerance]) -> bool {
        let is_named = |tolerance: &Tolerance| tolerance.measure == Some(self);
        matches!(self, Self::Cores | Self::EtcdCpu | Self::Size | Self::Value)
            && !tolerances.iter().any(is_named)
    }

    fn is_higher_better(self) -> bool {
        matches!(self, Self::Rate | Self::Throughput)
    }

    /// The factor that makes a regression positive: -1 if higher is better, otherwise 1.
    pub(crate) fn sign(self) -> f64 {
        if self.is_higher_better() { -1.0 } else { 1.0 }
    }

    /// Converts a value to the comparison scale: its logarithm, except for the error ratio, which may be 0.
    pub(super) fn scaled(self, value: f64) -> f64 {
        match self {
            Self::ErrorRatio => value,
            _ => value.ln(),
        }
    }

    pub(super) fn unscaled(self, scaled: f64) -> f64 {
        match self {
            Self::ErrorRatio => scaled,
            _ => scaled.exp(),
        }
    }

    /// Converts a difference on the scale to a relative change: 0.1 is an increase of 10 %. The error ratio keeps the
    /// absolute difference.
    pub(super) fn relative_change(self, difference: f64) -> f64 {
        match self {
            Self::ErrorRatio => difference,
            _ => difference.exp_m1(),
        }
    }

    /// The difference on the scale that corresponds to a regression by `fraction`.
    pub(crate) fn scaled_regression(self, fraction: f64) -> f64 {
        match self {
            Self::ErrorRatio => fraction,
            // On a logarithmic scale, a decrease of 10 % is larger than an increase of 10 %.
            _ if self.is_higher_better() => -(-fraction.min(0.99)).ln_1p(),
            _ => fraction.ln_1p(),
        }
    }

    /// The difference on the scale that is as important as a latency increase by `fraction`.
    pub(crate) fn scaled_margin(self, fraction: f64) -> f64 {
        match self {
            Self::ErrorRatio => fraction * ERROR_RATIO_SCALE,
            _ => fraction.ln_1p(),
        }
    }
}

impl fmt::Display for Measure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Measure {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::ALL
            .into_iter()
            .find(|measure| measure.name() == text)
            .ok_or_else(|| {
                let names = Self::ALL.map(Self::name).join(", ");
                format!("unknown measure `{text}`: expected one of {names}")
            })
    }
}

/// Returns all observations of a report. A name occurs at most once per measure.
pub(super) fn observations(report: &Report) -> Vec<Observation> {
    let mut collector = Collector(Vec::new());
    for (name, phase) in loads(report) {
        let generator = GeneratorEffect::in_phases(report, &[phase]);
        collector.add_phase(
            &name,
            phase,
            generator.filter(|_| !has_only_jitter(report)),
            report,
        );
    }
    if !has_success(report) {
        // Without a successful request, the latencies only show when requests were abandoned.
        collector
            .0
            .retain(|observation| observation.measure == Measure::ErrorRatio);
    }
    // The results by user repeat the requests of the loads, and further metrics would widen all confidence intervals.
    let workflows = Workflow::from_metrics(&report.metrics);
    let distributions = report.distributions.iter();
    for distribution in distributions.filter(|distribution| !is_user_result(&distribution.name)) {
        let labels = format_labels(&distribution.labels);
        let name = format!("{}{labels}", distribution.name);
        let population = Population::from_distribution(distribution, report);
        collector.add_quantiles(&name, &population, generator_of(distribution, report), true);
        let workflow = workflows.iter().find(|workflow| {
            distribution.name == metric::WORKFLOW
                && distribution.label(workflow::NAME_LABEL) == Some(&workflow.name)
        });
        let (failed, total) = match workflow {
            // An iteration that timed out has a latency, but it failed.
            Some(workflow) => (workflow.failed(), workflow.finished()),
            None => (
                distribution.missing,
                distribution.times.count + distribution.missing,
            ),
        };
        collector.add_error_ratio(&name, failed, total, true);
    }
    // Sum bulk operations by name, because a benchmark may have hundreds.
    let mut bulks: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    for phase in report.phases.iter().filter(|phase| phase.is_bulk()) {
        let (failed, sent) = bulks.entry(&phase.name).or_default();
        *failed += phase.overall.failed;
        *sent += phase.overall.sent;
    }
    for (name, (failed, sent)) in bulks {
        collector.add_error_ratio(name, failed, sent, false);
    }
    collector.add_server_metrics(report);
    collector.add_controller_metrics(report);
    for (name, measure, metric) in component_rows::from_report(report) {
        if let Some(observation) = collector.add(&name, measure, metric.value, false) {
            // Tables print the unit without escaping it.
            observation.unit = metric.unit.replace(|c: char| !c.is_alphanumeric(), "-");
            observation.bound = bound_of(metric, report);
        }
    }
    collector.0
}

fn generator_of(distribution: &Distribution, report: &Report) -> Option<GeneratorEffect> {
    let generator = match &MetricName(&distribution.name) {
        metric::WORKFLOW | metric::API_CALL_LATENCY => GeneratorEffect::of(report),
        _ => GeneratorEffect::on_objects(report),
    };
    generator.filter(|_| !has_only_jitter(report))
}

/// False if requests were scheduled and none succeeded in any load.
pub(super) fn has_success(report: &Report) -> bool {
    let is_failure = |finding: &Finding| {
        let is_server_failure = matches!(
            &FindingCode(&finding.code),
            code::SELF_CHECK_DROPPED | code::SELF_CHECK_NO_SUCCESS
        );
        finding.is_error() && is_server_failure
    };
    !report.findings.iter().any(is_failure)
        || loads(report).any(|(_, load)| load.overall.succeeded > 0)
}

/// The load phases with their names, excluding bulk operations. A repeated name gets a number as its suffix.
pub(crate) fn loads(report: &Report) -> impl Iterator<Item = (String, &Phase)> {
    let mut occurrences: BTreeMap<&str, u32> = BTreeMap::new();
    let loads = report.phases.iter().filter(|phase| !phase.is_bulk());
    loads.map(move |phase| {
        let occurrence = occurrences.entry(&phase.name).or_default();
        *occurrence += 1;
        let name = match occurrence {
            1 => phase.name.clone(),
            _ => format!("{} #{occurrence}", phase.name),
        };
        (name, phase)
    })
}

struct Collector(Vec<Observation>);

impl Collector {
    fn add(
        &mut self,
        name: &str,
        measure: Measure,
        value: f64,
        is_primary: bool,
    ) -> Option<&mut Observation> {
        let is_duplicate =
            |existing: &Observation| existing.measure == measure && existing.name == name;
        // Skip latencies and rates of 0: they have no logarithm, and were not measured.
        if !measure.scaled(value).is_finite() || self.0.iter().any(is_duplicate) {
            return None;
        }
        self.0.push(Observation {
            name: name.to_owned(),
            measure,
            unit: measure.unit().to_owned(),
            estimate: Estimate::exact(value),
            trials: None,
            missing: None,
            is_primary,
            bound: None,
        });
        self.0.last_mut()
    }

    fn add_quantiles(
        &mut self,
        name: &str,
        population: &Population<'_>,
        generator: Option<GeneratorEffect>,
        is_primary: bool,
    ) {
        let latencies = population.latencies();
        for (measure, q) in QUANTILES {
            let Some(latency) = quantile_seconds(latencies.times, q) else {
                continue;
            };
            let Some(observation) = self.add(name, measure, latency, is_primary) else {
                continue;
            };
            if is_primary {
                observation.missing = population.missing_work(q, latency);
            }
            if let Some(generator) = generator {
                // The server may be slower under the load that it did not receive.
                let upper = if generator.is_load_delivered() {
                    latency
                } else {
                    f64::INFINITY
                };
                let estimate = Estimate::exact(latency).widen(latency, upper, generator.reason);
                observation.estimate =
                    generator.bound_latency(estimate, latencies, LatencyStatistic::Quantile(q));
            }
        }
    }

    fn add_error_ratio(&mut self, name: &str, failed: u64, sent: u64, is_primary: bool) {
        if sent == 0 {
            return;
        }
        let (failed, sent) = (failed as f64, sent as f64);
        if let Some(observation) = self.add(name, Measure::ErrorRatio, failed / sent, is_primary) {
            observation.trials = Some(sent);
        }
    }

    fn add_phase(
        &mut self,
        name: &str,
        phase: &Phase,
        generator: Option<GeneratorEffect>,
        report: &Report,
    ) {
        let Series { failed, sent, .. } = phase.overall;
        self.add_quantiles(name, &Population::from_load(phase, report), generator, true);
        self.add_error_ratio(name, failed, sent, true);
        // An expected rejection is a fast success, so a server that rejects more requests would look like an improvement.
        let rejected = expected_statuses(&phase.overall)
            .map(|(status, count)| if status >= 400 { count } else { 0 })
            .reduce(u64::saturating_add);
        if let Some(rejected) = rejected {
            let name = RowKind::EXPECTED_REJECTIONS.in_scope(name);
            self.add_error_ratio(&name, rejected.min(sent), sent, true);
        }
        // Retries within workflows raise the rate of requests, which is no improvement.
        let (rate_name, rate) = match phase.metric(metric::ITERATION_RATE) {
            Some(rate) => (RowKind::ITERATION_RATE.in_scope(name), rate),
            None => (name.to_owned(), Rates::from_phases(&[phase]).throughput),
        };
        if phase.setting("rate") == Some("0")
            && let Some(observation) = self.add(&rate_name, Measure::Rate, rate, true)
            && let Some(generator) = generator
        {
            observation.estimate = generator.bound_rate(Estimate::exact(rate));
        }
        self.add_response_size(name, &phase.overall);
        if phase.series.len() > 1 {
            for series in &phase.series {
                let labels = format_labels(&series.labels);
                let name = format!("{name}: {}{labels}", series.name);
                let population = Population::from_series(series, &series.response_time, report);
                self.add_quantiles(&name, &population, generator, false);
                self.add_response_size(&name, series);
            }
        }
    }

    fn add_response_size(&mut self, name: &str, series: &Series) {
        let bytes = series.received_bytes as f64 / series.succeeded as f64;
        if let Some(size) = self.add(&format!("{name} response"), Measure::Size, bytes, false) {
            // The bytes include the error responses.
            let error_ratio = series.failed as f64 / series.sent as f64;
            size.bound = (error_ratio > MATERIAL_ERROR_INCREASE).then_some(Bound::AtMost);
        }
    }

    /// Adds the metrics with which a benchmark describes a controller. The peak queue depth is left out: it is often 0,
    /// and the queue wait shows the same backlog.
    fn add_controller_metrics(&mut self, report: &Report) {
        // The steps of a search have different rates in each run.
        for metric in report
            .metrics
            .iter()
            .filter(|metric| metric.label("part").is_none())
        {
            let (name, measure) = match &MetricName(&metric.name) {
                metric::RECONCILE_THROUGHPUT => (
                    metric
                        .label("operation")
                        .unwrap_or(RowKind::CONTROLLER_THROUGHPUT.subject()),
                    Measure::Throughput,
                ),
                metric::CONTROLLER_CPU_PER_OBJECT => {
                    (RowKind::CONTROLLER_CPU.subject(), Measure::Cpu)
                }
                metric::CONTROLLER_REQUESTS_PER_OBJECT => {
                    (RowKind::CONTROLLER_REQUESTS.subject(), Measure::Requests)
                }
                metric::CONTROLLER_PEAK_MEMORY => {
                    (RowKind::CONTROLLER_MEMORY.subject(), Measure::Memory)
                }
                metric::CONTROLLER_QUEUE_WAIT => {
                    (RowKind::CONTROLLER_QUEUE_WAIT.subject(), Measure::Mean)
                }
                _ => continue,
            };
            let name = format!("controller: {name}");
            if let Some(observation) = self.add(&name, measure, metric.value, false) {
                observation.bound = bound_of(metric, report);
            }
        }
        let count = |name| {
            let mut metrics = report.metrics.iter();
            let total = metrics.find(|metric| metric.name == name && metric.labels.is_empty());
            total.map(|metric| metric.value as u64)
        };
        if let Some((failed, all)) =
            count(metric::CONTROLLER_RECONCILE_ERRORS).zip(count(metric::CONTROLLER_RECONCILES))
        {
            self.add_error_ratio(
                &RowKind::RECONCILE_ERRORS.in_scope("controller"),
                failed.min(all),
                all,
                false,
            );
        }
    }

    fn add_server_metrics(&mut self, report: &Report) {
        let (metrics, own_traffic) = (&report.metrics, OwnTraffic::from_report(report));
        let named = |name: &'static str| metrics.iter().filter(move |metric| metric.name == name);
        if let Some(cpu) = own_traffic.server_cpu_per_request() {
            self.add(
                &RowKind::SERVER_CPU.in_scope("server"),
                Measure::Cpu,
                cpu,
                false,
            );
        }
        if let Some(cpu) = own_traffic.etcd_cpu_per_request() {
            self.add(
                &RowKind::ETCD_CPU.in_scope("server"),
                Measure::EtcdCpu,
                cpu,
                false,
            );
        }
        let mut peaks =
            named(metric::SERVER_MEMORY).filter(|metric| metric.label("when") == Some("max"));
        let memory = peaks.clone().map(|metric| metric.value).sum();
        if let Some(observation) = self.add(
            &RowKind::SERVER_MEMORY.in_scope("server"),
            Measure::Memory,
            memory,
            false,
        ) {
            observation.bound = peaks.find_map(|peak| bound_of(peak, report));
        }
        for name in [
            metric::SERVER_LATENCY,
            metric::SERVER_ETCD_LATENCY,
            metric::SERVER_QUEUE_WAIT,
        ] {
            for metric in named(name).filter(|metric| metric.label("quantile") == Some("mean")) {
                let labels: Vec<&str> = metric
                    .labels
                    .iter()
                    .filter(|(key, _)| *key != "quantile")
                    .rev()
                    .map(|(_, text)| &**text)
                    .collect();
                // Skip `(others)`: it may group different series in each run.
                if !labels.contains(&OTHERS) && own_traffic.includes(metric) {
                    let labels = labels.join(" ");
                    let name = match name {
                        metric::SERVER_QUEUE_WAIT => apf_queue_row(&labels),
                        metric::SERVER_ETCD_LATENCY => format!("server: etcd {labels}"),
                        _ => format!("server: {labels}"),
                    };
                    self.add(&name, Measure::Mean, metric.value, false);
                }
            }
        }
    }
}

fn quantile_seconds(histogram: &Histogram, q: f64) -> Option<f64> {
    Some(histogram.quantile_ns(q)? as f64 / 1e9)
}
