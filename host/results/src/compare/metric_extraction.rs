//! Extracts the metrics to compare from a report.
//!
//! *Primary* metrics describe a whole load or distribution. *Explanatory* metrics are shown, but never decide the result.
//! A *search* is a capacity search, whose loads are its steps. A *bulk* is a benchmark's operation on many objects.

pub(crate) mod benchmark_results;
mod explanatory_rows;
mod scraped_metrics;

use std::collections::BTreeMap;

use kperf_report::{Check, Distribution, LoadGeneratorStatus, Phase, Report, Series};
use run_result::{
    comparison::RowKind,
    expected_statuses,
    experiment::Bound,
    missing_objects::{count_incomplete, incomplete_ratio},
    rates::{Rates, measured},
    workflow::{self, Workflow},
};

use self::explanatory_rows::{is_disruption, is_partial_latency, is_threshold_copy};
use super::{
    Measure, Tolerance,
    capacity::Capacity,
    effect::MATERIAL_ERROR_INCREASE,
    samples::{Sample, has_only_jitter, is_saturated},
};
use crate::{
    component_metrics::{component_of, components},
    descriptor::{
        Descriptors, has_disruption,
        host_metrics::{self, Source},
        is_search,
    },
    estimate::{Estimate, GeneratorEffect},
    names::metric,
    series_aggregation::sum_by_name,
    terminal_summary::number_format::labels as format_labels,
    threshold::{Measurement, Population},
    user_results::is_user_result,
};

/// The scope of the row that has the capacity.
const CAPACITY_SCOPE: &str = "overall";
/// The test's substitute for 0 whole seconds, which has no logarithm.
const HALF_A_SECOND: f64 = 0.5;

/// Values of [`Observation::is_primary`].
const PRIMARY: bool = true;
const SECONDARY: bool = false;

/// Decides whether a metric affects the result of a comparison.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Role {
    /// See [`Measure::is_informational`].
    #[default]
    ByMeasure,
    /// Never: the metric only explains the other rows, and may rise although they improve.
    Explanatory,
    /// Always: a benchmark has reported the metric as its result.
    BenchmarkResult,
}

/// The value of one metric in one run.
#[derive(Default)]
pub(super) struct Observation {
    pub(super) name: String,
    pub(super) measure: Measure,
    pub(super) unit: String,
    /// The bounds include neither missing work nor the sampling of a peak of memory.
    pub(super) estimate: Estimate,
    /// The remaining properties of the sample.
    details: Sample,
    /// True for the primary metrics of a run, false for breakdowns and other secondary metrics.
    pub(super) is_primary: bool,
    /// True if it is a regression when later runs lack the metric. The steps of a search depend on its capacity.
    pub(super) is_expected: bool,
    pub(super) role: Role,
    pub(super) bound: Option<Bound>,
}

impl Observation {
    pub(super) fn sample(&self, report: &Report) -> Sample {
        let sample = self.details.with_estimate(
            &self.estimate,
            self.measure != Measure::ErrorRatio,
            is_saturated(report),
        );
        Sample {
            // A request type may have so few requests that any lag leaves room for a regression.
            is_blocking: sample.is_blocking && self.is_primary,
            bound: self.bound,
            ..sample
        }
    }

    /// Takes the bounds and the missing work of the measured value.
    fn set_bounds(&mut self, measurement: Measurement) {
        self.bound = measurement.bound;
        self.details.incomplete_share = measurement.incomplete_share;
        self.details.missing = measurement.missing.filter(|_| self.is_primary);
        // As in tables, peaks that were sampled alike are comparable, so the test handles their bound.
        let is_sampled_peak = self.measure == Measure::Memory && measurement.bound.is_some();
        if !is_sampled_peak && !measurement.estimate.is_exact() {
            // The value may be a substitute for 0.
            let value = self.estimate.value;
            self.estimate = Estimate {
                value,
                upper: measurement.estimate.upper.max(value),
                ..measurement.estimate
            };
        }
    }

    fn set_unit(&mut self, unit: &str) {
        // Tables print the unit without escaping it.
        self.unit = unit.replace(|c: char| !c.is_alphanumeric(), "-");
    }
}

/// The compared percentiles of each latency, with their quantiles: p50, p99, and those that a tolerance names.
fn percentiles(tolerances: &[Tolerance]) -> Vec<(Measure, f64)> {
    let named = tolerances.iter().filter_map(|tolerance| tolerance.measure);
    [Measure::P50, Measure::P99]
        .into_iter()
        .chain(named)
        .filter_map(|measure| Some((measure, measure.quantile()?)))
        .collect()
}

/// Returns all observations of a report. A name occurs at most once per measure.
pub(super) fn observations(report: &Report, tolerances: &[Tolerance]) -> Vec<Observation> {
    let percentiles = &percentiles(tolerances);
    let mut collector = Collector::default();
    collector.add_capacity(report);
    for (name, phase) in loads(report) {
        let first = collector.observations.len();
        collector.add_phase(&name, phase, percentiles, report);
        let is_disruption = is_disruption(phase, report);
        collector.mark_explanatory(first, |_| is_disruption);
    }
    if !has_success(report) {
        // Without a successful request, the latencies only show when requests were abandoned.
        collector
            .observations
            .retain(|observation| observation.measure == Measure::ErrorRatio);
    }
    let descriptors = Descriptors::from_report(report);
    collector.add_distributions(percentiles, &descriptors, report);
    let first = collector.observations.len();
    collector.add_bulks(percentiles, report);
    let first_scraped = collector.observations.len();
    collector.add_server_metrics(report);
    // The bulks of an incident are disruptions, and the server's latencies and costs include those of the disruptions.
    let has_disruption = has_disruption(report);
    collector.mark_explanatory(first, |measure| {
        has_disruption && measure != Measure::Memory
    });
    collector.add_named_rows(report, &descriptors);
    collector.add_component_metrics(report, |_| true);
    // These values cover all steps, and a search takes higher steps on a better server.
    let is_search = is_search(report);
    collector.mark_explanatory(first_scraped, |_| is_search);
    collector.add_benchmark_results(report);
    collector.observations
}

/// The gated metrics that a healthy later run has too, whatever their values. The `newest` run decides which components
/// are still observed. Scraping the server is optional, and its rows depend on the traffic.
pub(super) fn required_metrics(
    report: &Report,
    newest: &Report,
    tolerances: &[Tolerance],
) -> Vec<Observation> {
    let observed = Vec::from_iter(components(&newest.metrics));
    // A cost of 0 has no row, but it was measured.
    let mut collector = Collector {
        keeps_zeros: true,
        ..Collector::default()
    };
    collector.add_named_rows(report, &Descriptors::from_report(report));
    collector.add_component_metrics(report, |metric| {
        component_of(metric, &report.metrics).is_some_and(|name| observed.contains(&name))
    });
    collector.keeps_zeros = false;
    // An error counter may not exist until the first error, and the throughput is not scraped.
    collector
        .observations
        .retain(|Observation { measure, .. }| {
            !is_search(report)
                && !matches!(measure, Measure::ErrorRatio | Measure::Throughput)
                && !measure.is_informational(tolerances)
        });
    collector.add_benchmark_results(report);
    collector.observations
}

/// The measures of the rows that a comparison of this report has.
pub(crate) fn measures(report: &Report, tolerances: &[Tolerance]) -> impl Iterator<Item = Measure> {
    let observations = observations(report, tolerances).into_iter();
    let measures = observations.map(|observation| observation.measure);
    measures.chain([Measure::OverallLatency])
}

pub(super) fn is_capacity(row_name: &str) -> bool {
    row_name == RowKind::CAPACITY.in_scope(CAPACITY_SCOPE)
}

fn generator_of(distribution: &Distribution, report: &Report) -> Option<GeneratorEffect> {
    let generator = match host_metrics::has(Source::LoadDistribution, &distribution.name) {
        true => GeneratorEffect::of(report),
        false => GeneratorEffect::on_objects(report),
    };
    generator.filter(|_| !has_only_jitter(report))
}

/// False if requests were scheduled and none succeeded in any load.
pub(super) fn has_success(report: &Report) -> bool {
    let has_failed = |check| {
        report
            .facts
            .has_self_check(check, LoadGeneratorStatus::Saturated)
    };
    !(has_failed(Check::Dropped) || has_failed(Check::NoSuccess))
        || loads(report).any(|(_, load)| load.overall.succeeded > 0)
}

/// The largest share of failed or unfinished objects in any distribution.
pub(super) fn incomplete_share(report: &Report) -> f64 {
    (report.distributions.iter())
        .map(|distribution| incomplete_ratio(distribution, report))
        .fold(0.0, f64::max)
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

#[derive(Default)]
struct Collector {
    observations: Vec<Observation>,
    /// Whether to keep the values that have no logarithm, although no test can use them.
    keeps_zeros: bool,
}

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
        let is_usable = self.keeps_zeros || measure.scaled(value).is_finite();
        if !is_usable || self.observations.iter().any(is_duplicate) {
            return None;
        }
        // In a search, the capacity is the first observation, and the later primary observations are steps.
        let is_step = self
            .observations
            .first()
            .is_some_and(|first| is_capacity(&first.name));
        self.observations.push(Observation {
            name: name.to_owned(),
            measure,
            unit: measure.unit().to_owned(),
            estimate: Estimate::exact(value),
            is_primary,
            is_expected: is_primary && !is_step,
            ..Observation::default()
        });
        self.observations.last_mut()
    }

    /// Returns `None` unless the run is a search.
    fn add_capacity(&mut self, report: &Report) -> Option<()> {
        let capacity = Capacity::from_report(report)?;
        let name = RowKind::CAPACITY.in_scope(CAPACITY_SCOPE);
        let observation = self.add(&name, capacity.measure, capacity.estimate.value, PRIMARY)?;
        observation.estimate = capacity.estimate;
        observation.set_unit(capacity.unit);
        Some(())
    }

    fn add_quantiles(
        &mut self,
        name: &str,
        population: &Population<'_>,
        percentiles: &[(Measure, f64)],
        generator: Option<GeneratorEffect>,
        is_primary: bool,
    ) {
        for &(measure, q) in percentiles {
            let Some(latency) = Measurement::from_quantile(population, q, generator.as_ref())
            else {
                continue;
            };
            let measured = latency.estimate.value;
            let substituted = (population.has_whole_seconds && measured == 0.0).then_some(measured);
            let value = substituted.map_or(measured, |_| HALF_A_SECOND);
            if let Some(observation) = self.add(name, measure, value, is_primary) {
                observation.details.substituted = substituted;
                observation.set_bounds(latency);
            }
        }
    }

    fn add_error_ratio(&mut self, name: &str, failed: u64, sent: u64, is_primary: bool) {
        if sent == 0 {
            return;
        }
        let (failed, sent) = (failed as f64, sent as f64);
        if let Some(observation) = self.add(name, Measure::ErrorRatio, failed / sent, is_primary) {
            observation.details.trials = Some(sent);
        }
    }

    fn add_phase(
        &mut self,
        name: &str,
        phase: &Phase,
        percentiles: &[(Measure, f64)],
        report: &Report,
    ) {
        let generator =
            GeneratorEffect::in_phases(report, &[phase]).filter(|_| !has_only_jitter(report));
        let Series { failed, sent, .. } = phase.overall;
        let population = Population::from_load(phase, report);
        self.add_quantiles(name, &population, percentiles, generator, PRIMARY);
        self.add_error_ratio(name, failed, sent, PRIMARY);
        // An expected rejection is a fast success, so a server that rejects more requests would look like an improvement.
        let rejected = expected_statuses(&phase.overall)
            .map(|(status, count)| if status >= 400 { count } else { 0 })
            .reduce(u64::saturating_add);
        if let Some(rejected) = rejected {
            let name = RowKind::EXPECTED_REJECTIONS.in_scope(name);
            self.add_error_ratio(&name, rejected.min(sent), sent, PRIMARY);
        }
        // Retries within workflows raise the rate of requests, which is no improvement.
        let (rate_name, rate) = match phase.metric(metric::ITERATION_RATE) {
            Some(rate) => (RowKind::ITERATION_RATE.in_scope(name), rate),
            None => (name.to_owned(), Rates::from_phases(&[phase]).throughput),
        };
        let is_closed_loop = phase.setting("rate") == Some("0");
        if is_closed_loop
            && let Some(observation) = self.add(&rate_name, Measure::Rate, rate, PRIMARY)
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
                self.add_quantiles(&name, &population, percentiles, generator, SECONDARY);
                self.add_response_size(&name, series);
            }
        }
    }

    fn add_distributions(
        &mut self,
        percentiles: &[(Measure, f64)],
        descriptors: &Descriptors,
        report: &Report,
    ) {
        let workflows = Workflow::from_metrics(&report.metrics);
        let distributions = report.distributions.iter();
        // The results by user repeat the requests of the loads, and further metrics would widen all confidence intervals.
        for distribution in distributions.filter(|distribution| !is_user_result(&distribution.name))
        {
            let labels = format_labels(&distribution.labels);
            let name = format!("{}{labels}", distribution.name);
            let population = Population::from_distribution(distribution, report);
            let first = self.observations.len();
            let generator = generator_of(distribution, report);
            self.add_quantiles(&name, &population, percentiles, generator, PRIMARY);
            self.mark_explanatory(first, |_| {
                is_partial_latency(distribution, descriptors, report)
            });
            let workflow = workflows.iter().find(|workflow| {
                distribution.name == metric::WORKFLOW
                    && distribution.label(workflow::NAME_LABEL) == Some(&workflow.name)
            });
            let (failed, total) = match workflow {
                // An iteration that timed out has a latency, but it failed.
                Some(workflow) => (workflow.failed(), workflow.finished()),
                None => (
                    count_incomplete(distribution, report),
                    distribution.times.count + distribution.missing,
                ),
            };
            self.add_error_ratio(&name, failed, total, PRIMARY);
            self.mark_explanatory(first, |_| is_threshold_copy(distribution));
        }
    }

    /// Sums bulk operations by name, because a benchmark may have hundreds.
    fn add_bulks(&mut self, percentiles: &[(Measure, f64)], report: &Report) {
        let totals = |phases: Vec<&Phase>| {
            let bulks = phases.into_iter().filter(|phase| phase.is_bulk());
            let series = bulks.map(|bulk| Series {
                name: bulk.name.clone(),
                ..bulk.overall.clone()
            });
            let mut sums = sum_by_name(&Vec::from_iter(series));
            sums.sort_by(|a, b| a.name.cmp(&b.name));
            sums
        };
        // The latencies of bulks are primary only if the run has no other latency.
        let is_only_latency = !self
            .observations
            .iter()
            .any(|other| other.measure == Measure::P50);
        let generator = GeneratorEffect::on_objects(report).filter(|_| !has_only_jitter(report));
        for bulk in totals(measured::phases(&report.phases).collect()) {
            let population = Population::from_series(&bulk, &bulk.service_time, report);
            self.add_quantiles(
                &bulk.name,
                &population,
                percentiles,
                generator,
                is_only_latency,
            );
        }
        for bulk in totals(report.phases.iter().collect()) {
            self.add_error_ratio(&bulk.name, bulk.failed, bulk.sent, SECONDARY);
        }
    }

    fn add_response_size(&mut self, name: &str, series: &Series) {
        let bytes = series.received_bytes as f64 / series.succeeded as f64;
        if let Some(size) = self.add(&format!("{name} response"), Measure::Size, bytes, SECONDARY) {
            // The bytes include the error responses.
            let error_ratio = series.failed as f64 / series.sent as f64;
            size.bound = (error_ratio > MATERIAL_ERROR_INCREASE).then_some(Bound::AtMost);
        }
    }
}
