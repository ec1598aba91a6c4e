//! Converts the record of a component to the metrics and time series of a report.
//!
//! A *bound* is the label that marks a value as uncertain, such as `at-least`; see [`Bounds`].

use std::time::UNIX_EPOCH;

use kperf_cluster::{
    observe::{InstanceEvent, MetricSelector, Quantity},
    server_metrics::Buckets,
};
use kperf_report::{Finding, Labels, Metric, Report};
use kperf_results::{
    local_processes,
    lower_bound::{AT_LEAST, AT_MOST, BOUND_LABEL},
};
use run_result::{
    Bucket,
    names::metric,
    observer_measures::GROUP_MEASURE,
    time_series::{Event, EventKind, Timeline},
};

use super::{
    accumulator::Samples,
    gaps::Bounds,
    growth::ResourceHistory,
    instance_record,
    recorder::{Recorder, Total},
};

const QUANTILES: [(&str, f64); 3] = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99)];
/// As in Prometheus, a metric's own label with such a name gets the prefix `exported_`.
const RESERVED_LABELS: [&str; 4] = ["component", "metric", "statistic", BOUND_LABEL];

/// The work of a period, by which its cost is divided. With 0, that cost is not reported.
#[derive(Clone, Copy, Debug, Default)]
pub struct Work {
    pub requests: u64,
    pub objects: u64,
}

impl Work {
    #[must_use]
    pub fn scaled(self, factor: f64) -> Self {
        let scale = |count: u64| (count as f64 * factor).round() as u64;
        Self {
            requests: scale(self.requests),
            objects: scale(self.objects),
        }
    }
}

impl std::ops::Add for Work {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            requests: self.requests + other.requests,
            objects: self.objects + other.objects,
        }
    }
}

#[derive(Debug, Default)]
pub struct Observed {
    pub metrics: Vec<Metric>,
    pub findings: Vec<Finding>,
    pub timeline: Timeline,
    pub(super) resources: Vec<ResourceHistory>,
}

impl Observed {
    /// A benchmark that observes a process under a second name has deducted the warm-up and the scrapes, so its CPU costs
    /// replace those of the run. The usage keeps the run's period, like its charts.
    fn adopt_costs_of_aliases(&mut self, report: &Report) {
        for (alias, process) in local_processes::aliases(report) {
            for name in [
                metric::COMPONENT_CPU_PER_OBJECT,
                metric::COMPONENT_CPU_PER_REQUEST,
            ] {
                let is_cost_of = |row: &Metric, component: &str| {
                    row.name == name
                        && row.label("component") == Some(component)
                        && row.label("part").is_none()
                };
                let adopted = report.metrics.iter().find(|row| is_cost_of(row, alias));
                let own = self.metrics.iter_mut().find(|row| is_cost_of(row, process));
                if let (Some(own), Some(adopted)) = (own, adopted) {
                    own.clone_from(adopted);
                    own.labels
                        .insert("component".to_owned(), process.to_owned());
                }
            }
        }
    }

    pub fn add_to(mut self, report: &mut Report) {
        self.adopt_costs_of_aliases(report);
        if let Some(name) = local_processes::observed_by_benchmark(report) {
            // Only a metric that the user has named can be new.
            let is_new = |row: &str, labels: &Labels| {
                let mut known = report.metrics.iter();
                labels
                    .get("component")
                    .is_none_or(|component| component != name)
                    || (row == metric::COMPONENT_METRIC.as_str()
                        && known.all(|known| known.labels != *labels))
            };
            self.metrics.retain(|row| is_new(&row.name, &row.labels));
            self.timeline
                .series
                .retain(|series| is_new(&series.name, &series.labels));
        }
        (self.resources)
            .retain(|source| local_processes::needs_own_growth(report, &source.component));
        let (metrics, findings) = self.take_growth(&Timeline::from_report(report));
        self.metrics.extend(metrics);
        self.findings.extend(findings);
        report.metrics.extend(self.metrics);
        report.findings.extend(self.findings);
        self.timeline.add_to(report);
    }
}

/// A series of the report, with its statistics.
struct Row<'a> {
    name: &'static str,
    labels: Labels,
    unit: &'static str,
    samples: &'a Samples,
    statistics: Vec<Statistic>,
    histogram: Option<&'a Buckets>,
}

/// The name, value, unit and bound of a statistic.
type Statistic = (
    &'static str,
    Option<f64>,
    &'static str,
    Option<&'static str>,
);

impl Recorder {
    pub(super) fn add_results(&self, work: Work, observed: &mut Observed) {
        observed.metrics.extend(self.metrics(work));
        observed.metrics.extend(self.group_metrics());
        observed.metrics.extend(self.cost_metrics());
        observed.findings.extend(self.findings(work));
        // The start of the period as a Unix timestamp in seconds.
        let origin = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64()
            - self.start.elapsed().as_secs_f64();
        // The storage and the caches of a control plane grow with every write.
        if !self.spec.is_control_plane {
            observed.resources.push(self.resource_history(origin));
        }
        for row in self.rows() {
            let repeats_total = self.instances.len() == 1
                && row.name != metric::COMPONENT_METRIC.as_str()
                && row.labels.contains_key("instance");
            if repeats_total || row.samples.series.points.is_empty() {
                continue;
            }
            let mut series = row.samples.series.clone();
            (series.name, series.labels, series.unit) =
                (row.name.to_owned(), row.labels, row.unit.to_owned());
            for point in &mut series.points {
                point.start += origin;
                point.end += origin;
            }
            observed.timeline.series.push(series);
        }
        let events = self.events.iter().filter(|_| self.spec.has_usage());
        observed
            .timeline
            .events
            .extend(events.map(|(at, event, instance)| Event {
                at: origin + at,
                kind: match event {
                    InstanceEvent::Restart | InstanceEvent::PlannedRestart => EventKind::Restart,
                    InstanceEvent::OomKill => EventKind::OomKill,
                },
                component: self.spec.name.clone(),
                instance: instance.clone(),
            }));
    }

    pub(super) fn metrics(&self, work: Work) -> Vec<Metric> {
        let mut metrics = Vec::new();
        for row in self.rows() {
            for (statistic, value, unit, bound) in row.statistics {
                let mut labels = row.labels.clone();
                labels.insert("statistic".to_owned(), statistic.to_owned());
                let Some(metric) = new_metric(row.name, value, unit, labels, bound) else {
                    continue;
                };
                if let Some(bucket) = row.histogram.and_then(|times| bucket_of(times, statistic)) {
                    metrics.extend(bucket.to_boundaries(&metric, &metrics));
                }
                metrics.push(metric);
            }
        }
        for (name, record) in &self.instances {
            let (value, labels) = (record.was_leader.map(f64::from), self.labels(Some(name)));
            let bound = (self.missed_leader && record.was_leader == Some(true)).then_some(AT_MOST);
            let leader = new_metric(metric::COMPONENT_LEADER, value, "count", labels, bound);
            metrics.extend(leader);
        }
        if self.spec.has_usage() {
            metrics.extend(self.usage_metrics(work));
        }
        metrics
    }

    /// Returns the increase of each counter, and the peak of each gauge.
    fn group_metrics(&self) -> impl Iterator<Item = Metric> {
        self.groups.iter().filter_map(|(&quantity, labels)| {
            let bounds = self.bounds(quantity);
            let (value, bound) = match self.increase(quantity) {
                Some(increase) => (Some(increase.value), bounds.count),
                None => (self.totals.get(&quantity)?.samples.peak, bounds.peak),
            };
            new_metric(GROUP_MEASURE, value, "", labels.clone(), bound)
        })
    }

    fn usage_metrics(&self, work: Work) -> impl Iterator<Item = Metric> {
        let cpu = self.increase(Quantity::Cpu).map(|increase| increase.value);
        // A count of 0 gives a value that is not finite, which `new_metric` omits.
        let per = |value: Option<f64>, count: u64| Some(value? / count as f64);
        let limit = |quantity| self.totals.get(&quantity)?.samples.series.limit;
        let has_data = !self.totals.is_empty() || !self.events.is_empty();
        let restarts = has_data.then_some(self.restarts as f64);
        let (instances, instances_bound) = if has_data {
            (Some(self.max_instances as f64), None)
        } else {
            (Some(0.0), Some(AT_LEAST))
        };
        let oom_kills = (has_data && self.reads_kubelets()).then_some(self.oom_kills as f64);
        let cpu_bound = self.bounds(Quantity::Cpu).count;
        let growth_bound = self.bounds(Quantity::Memory).growth;
        let events_bound =
            (self.gaps.is_at_boundary || self.may_hide_restart()).then_some(AT_LEAST);
        let own_cpu = cpu.map(|cpu| cpu - self.scrape_cpu_seconds().unwrap_or(0.0));
        let (per_request, per_object) = (per(own_cpu, work.requests), per(own_cpu, work.objects));
        let (cores, bytes) = (limit(Quantity::Cpu), limit(Quantity::Memory));
        let growth = per(self.memory_growth(), work.objects);
        [
            (metric::COMPONENT_CPU_TIME, cpu, "seconds", cpu_bound),
            (
                metric::COMPONENT_CPU_PER_REQUEST,
                per_request,
                "seconds",
                cpu_bound,
            ),
            (
                metric::COMPONENT_CPU_PER_OBJECT,
                per_object,
                "seconds",
                cpu_bound,
            ),
            (
                metric::COMPONENT_MEMORY_PER_OBJECT,
                growth,
                "bytes",
                growth_bound,
            ),
            (metric::COMPONENT_CPU_LIMIT, cores, "cores", None),
            (metric::COMPONENT_MEMORY_LIMIT, bytes, "bytes", None),
            (metric::COMPONENT_RESTARTS, restarts, "count", events_bound),
            (
                metric::COMPONENT_OOM_KILLS,
                oom_kills,
                "count",
                events_bound,
            ),
            (
                metric::COMPONENT_INSTANCES,
                instances,
                "count",
                instances_bound,
            ),
            (
                metric::COMPONENT_RESOLUTION,
                self.resolution,
                "seconds",
                None,
            ),
        ]
        .into_iter()
        .filter_map(|(name, value, unit, bound)| {
            new_metric(name, value, unit, self.labels(None), bound)
        })
    }

    fn rows(&self) -> Vec<Row<'_>> {
        let largest = instance_record::largest(&self.instances, self.end_offset());
        let mut rows = Vec::new();
        for (&quantity, total) in &self.totals {
            let (name, instance_name, unit) = match quantity {
                Quantity::Metric(index) => {
                    rows.extend(
                        self.spec
                            .metrics()
                            .get(index)
                            .map(|selector| self.metric_row(selector, quantity, total)),
                    );
                    continue;
                }
                Quantity::Runtime(_) => continue,
                Quantity::Group(_) => continue,
                _ if !self.spec.has_usage() => continue,
                Quantity::Cpu => (
                    metric::COMPONENT_CPU,
                    metric::COMPONENT_INSTANCE_CPU,
                    "cores",
                ),
                Quantity::Memory => (
                    metric::COMPONENT_MEMORY,
                    metric::COMPONENT_INSTANCE_MEMORY,
                    "bytes",
                ),
            };
            let row = |name, instance, samples, values| Row {
                name,
                labels: self.labels(instance),
                unit,
                samples,
                statistics: self.statistics(quantity, "mean", values, unit, instance),
                histogram: None,
            };
            let values = total.samples.mean_and_peak(self.increase(quantity));
            rows.push(row(name, None, &total.samples, values));
            for (instance, record) in self
                .instances
                .iter()
                .filter(|(name, _)| largest.contains(*name))
            {
                let values = record.mean_and_peak(quantity, self.end_offset());
                let samples = record.samples.get(&quantity);
                rows.extend(
                    samples.map(|samples| row(instance_name, Some(instance), samples, values)),
                );
            }
        }
        rows
    }

    fn metric_row<'a>(
        &self,
        selector: &MetricSelector,
        quantity: Quantity,
        total: &'a Total,
    ) -> Row<'a> {
        let mut labels = self.labels(None);
        labels.insert("metric".to_owned(), selector.name.clone());
        for (name, value) in &selector.labels {
            let prefix = if RESERVED_LABELS.contains(&name.as_str()) {
                "exported_"
            } else {
                ""
            };
            labels.insert(format!("{prefix}{name}"), value.clone());
        }
        let (unit, rate_unit) = units(&selector.name);
        let increase = self.increase(quantity);
        let values = total.samples.mean_and_peak(increase);
        let bounds = self.bounds(quantity);
        let (unit, statistics) = match &total.histogram {
            Some(histogram) => (unit, Self::histogram_statistics(histogram, unit, &bounds)),
            None if total.is_counter => {
                let count = increase.map(|increase| increase.value);
                let mut statistics = vec![("count", count, unit, bounds.count)];
                statistics.extend(self.statistics(quantity, "rate", values, rate_unit, None));
                (rate_unit, statistics)
            }
            None => (unit, self.statistics(quantity, "mean", values, unit, None)),
        };
        Row {
            name: metric::COMPONENT_METRIC,
            labels,
            unit,
            samples: &total.samples,
            statistics,
            histogram: total.histogram.as_ref(),
        }
    }

    /// Returns the mean and the maximum of one instance, or of the total if `instance` is `None`.
    fn statistics(
        &self,
        quantity: Quantity,
        mean_name: &'static str,
        [mean, peak]: [Option<f64>; 2],
        unit: &'static str,
        instance: Option<&String>,
    ) -> Vec<Statistic> {
        let bounds = self.bounds(quantity);
        let is_counter = self.increase(quantity).is_some();
        let mean_bound = if is_counter {
            bounds.rate
        } else {
            bounds.gauge_mean
        };
        let peak_bound = instance.map_or(bounds.peak, |_| bounds.instance_peak);
        vec![
            (mean_name, mean, unit, mean_bound),
            ("max", peak, unit, peak_bound),
        ]
    }

    fn histogram_statistics(
        histogram: &Buckets,
        unit: &'static str,
        bounds: &Bounds,
    ) -> Vec<Statistic> {
        let bound = bounds.distribution;
        let mut statistics = vec![
            ("count", Some(histogram.count()), "count", bounds.count),
            ("mean", histogram.mean(), unit, bound),
        ];
        // A summary has only the bucket `+Inf`.
        for (name, q) in QUANTILES
            .into_iter()
            .filter(|_| histogram.bounds().len() > 1)
        {
            statistics.extend(histogram.quantile(q).map(|estimate| {
                (
                    name,
                    Some(estimate.value),
                    unit,
                    bound.or(estimate.bound_side().map(|side| side.label())),
                )
            }));
        }
        statistics
    }

    fn labels(&self, instance: Option<&String>) -> Labels {
        let instance = instance.map(|name| ("instance", name));
        kperf_report::labels([("component", &self.spec.name)].into_iter().chain(instance))
    }
}

/// Returns the bucket from which a statistic was interpolated.
fn bucket_of(histogram: &Buckets, statistic: &str) -> Option<Bucket> {
    let (_, q) = QUANTILES.into_iter().find(|(name, _)| *name == statistic)?;
    let estimate = histogram.quantile(q)?;
    estimate.bound_side().is_none().then_some(Bucket {
        lower: estimate.lower_bound,
        upper: estimate.upper_bound,
    })
}

fn new_metric(
    name: &str,
    value: Option<f64>,
    unit: &str,
    mut labels: Labels,
    bound: Option<&str>,
) -> Option<Metric> {
    labels.extend(bound.map(|bound| (BOUND_LABEL.to_owned(), bound.to_owned())));
    Some(Metric {
        labels,
        ..Metric::new(name, value.filter(|value| value.is_finite())?, unit)
    })
}

/// Returns the units of a metric and of its rate, by the naming conventions of Prometheus.
fn units(name: &str) -> (&'static str, &'static str) {
    match name
        .rsplit('_')
        .find(|word| !matches!(*word, "total" | "sum"))
    {
        Some("seconds") => ("seconds", "ratio"),
        Some("bytes") => ("bytes", "bytes-per-second"),
        _ => ("count", "per-second"),
    }
}
