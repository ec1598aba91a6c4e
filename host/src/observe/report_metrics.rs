//! Converts the record of a component to the metrics, findings and time series of a report.

use std::time::UNIX_EPOCH;

use kperf_cluster::{
    observe::{InstanceEvent, MetricSelector, Quantity},
    server_metrics::Buckets,
};
use kperf_report::{Finding, Labels, Metric, Report};
use kperf_results::{
    lower_bound::{AT_LEAST, BOUND_LABEL},
    names::code,
};
use run_result::{
    names::metric,
    time_series::{Event, EventKind, Timeline},
};

use super::{
    accumulator::Samples,
    recorder::{Recorder, Total},
};

/// Means and sums remain valid with gaps of up to this share of the period.
const MAX_GAP_RATIO: f64 = 0.05;
const QUANTILES: [(&str, f64); 3] = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99)];
/// As in Prometheus, a metric's own label with such a name gets the prefix `exported_`.
const RESERVED_LABELS: [&str; 4] = ["component", "metric", "statistic", BOUND_LABEL];

/// The work of a period, by which its cost is divided. With 0, that cost is not reported.
#[derive(Clone, Copy, Debug, Default)]
pub struct Work {
    pub requests: u64,
    pub objects: u64,
}

#[derive(Debug, Default)]
pub struct Observed {
    pub metrics: Vec<Metric>,
    pub findings: Vec<Finding>,
    pub timeline: Timeline,
}

impl Observed {
    pub fn add_to(self, report: &mut Report) {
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
        observed.findings.extend(self.findings());
        let origin = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64()
            - self.start.elapsed().as_secs_f64();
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
                    InstanceEvent::Restart => EventKind::Restart,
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
                metrics.extend(new_metric(row.name, value, unit, labels, bound));
            }
        }
        for (name, record) in &self.instances {
            metrics.extend(new_metric(
                metric::COMPONENT_LEADER,
                record.was_leader.map(f64::from),
                "count",
                self.labels(Some(name)),
                None,
            ));
        }
        if self.spec.has_usage() {
            metrics.extend(self.usage_metrics(work));
        }
        metrics
    }

    fn usage_metrics(&self, work: Work) -> impl Iterator<Item = Metric> {
        let cpu = self.increase(Quantity::Cpu).map(|increase| increase.value);
        let growth = self
            .totals
            .get(&Quantity::Memory)
            .and_then(|total| Some(total.samples.peak? - total.baseline?));
        let per = |value: Option<f64>, count: u64| Some(value? / count as f64);
        let limit = |quantity| self.totals.get(&quantity)?.samples.series.limit;
        let has_data = !self.totals.is_empty() || !self.events.is_empty();
        let restarts = has_data.then_some(self.restarts as f64);
        let (instances, bound) = if has_data {
            (Some(self.max_instances as f64), None)
        } else {
            (Some(0.0), Some(AT_LEAST))
        };
        let oom_kills = (has_data && self.reads_kubelets()).then_some(self.oom_kills as f64);
        let (sum, peak) = (self.sum_bound(), self.peak_bound());
        let events = self.gaps.is_at_boundary.then_some(AT_LEAST);
        let (per_request, per_object) = (per(cpu, work.requests), per(cpu, work.objects));
        let (cores, bytes) = (limit(Quantity::Cpu), limit(Quantity::Memory));
        let growth = per(growth, work.objects);
        [
            (metric::COMPONENT_CPU_TIME, cpu, "seconds", sum),
            (
                metric::COMPONENT_CPU_PER_REQUEST,
                per_request,
                "seconds",
                sum,
            ),
            (metric::COMPONENT_CPU_PER_OBJECT, per_object, "seconds", sum),
            (metric::COMPONENT_MEMORY_PER_OBJECT, growth, "bytes", peak),
            (metric::COMPONENT_CPU_LIMIT, cores, "cores", None),
            (metric::COMPONENT_MEMORY_LIMIT, bytes, "bytes", None),
            (metric::COMPONENT_RESTARTS, restarts, "count", events),
            (metric::COMPONENT_OOM_KILLS, oom_kills, "count", events),
            (metric::COMPONENT_INSTANCES, instances, "count", bound),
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
        let (mut rows, largest) = (Vec::new(), self.largest_instances());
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
                statistics: self.statistics("mean", values, unit),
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
        let (unit, statistics) = match &total.histogram {
            Some(histogram) => (unit, self.histogram_statistics(histogram, unit)),
            None if total.is_counter => {
                let mut statistics = self.statistics("rate", values, rate_unit);
                statistics.insert(
                    0,
                    (
                        "count",
                        increase.map(|increase| increase.value),
                        unit,
                        self.sum_bound(),
                    ),
                );
                (rate_unit, statistics)
            }
            None => (unit, self.statistics("mean", values, unit)),
        };
        Row {
            name: metric::COMPONENT_METRIC,
            labels,
            unit,
            samples: &total.samples,
            statistics,
        }
    }

    fn statistics(
        &self,
        mean_name: &'static str,
        [mean, peak]: [Option<f64>; 2],
        unit: &'static str,
    ) -> Vec<Statistic> {
        vec![
            (mean_name, mean, unit, self.sum_bound()),
            ("max", peak, unit, self.peak_bound()),
        ]
    }

    fn histogram_statistics(&self, histogram: &Buckets, unit: &'static str) -> Vec<Statistic> {
        let bound = self.sum_bound();
        let mut statistics = vec![
            ("count", Some(histogram.count()), "count", bound),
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

    /// True if no two consecutive readings of a kubelet lie within the period.
    fn is_too_short(&self) -> bool {
        let mut counters = self
            .instances
            .values()
            .flat_map(|record| record.counters.values());
        self.reads_kubelets()
            && !self.totals.is_empty()
            && counters.all(|counter| counter.inside.is_none())
    }

    fn sum_bound(&self) -> Option<&'static str> {
        // A pod's cgroup outlives its containers, but a process takes its last counts with it.
        let has_lost_counts = self.restarts > 0 && !self.reads_kubelets();
        let has_long_gaps = self.gaps.seconds > self.elapsed * MAX_GAP_RATIO;
        (has_lost_counts || has_long_gaps || self.gaps.is_at_boundary || self.is_too_short())
            .then_some(AT_LEAST)
    }

    /// A component often stops responding, or is killed, at its peak.
    fn peak_bound(&self) -> Option<&'static str> {
        (self.gaps.reason.is_some() || !self.events.is_empty() || self.is_too_short())
            .then_some(AT_LEAST)
    }

    fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut warn = |code, message: &str| {
            findings.push(Finding::warning(
                code,
                format!("component {}: {message}", self.spec.name),
            ));
        };
        let has_readings = self
            .instances
            .values()
            .any(|record| record.last_reading.is_some());
        match &self.gaps.reason {
            Some(reason) if has_readings => warn(
                code::OBSERVE_GAP,
                &format!("its values have gaps: {reason}"),
            ),
            Some(reason) => warn(
                code::OBSERVE_NO_DATA,
                &format!("nothing was measured: {reason}"),
            ),
            None if has_readings && self.gaps.seconds > self.elapsed * MAX_GAP_RATIO => warn(
                code::OBSERVE_GAP,
                "pods ended, and their usage after the kubelet's last sample is missing",
            ),
            None if has_readings => {}
            None => warn(
                code::OBSERVE_NO_DATA,
                "no running pod was found; check the namespace and the selector",
            ),
        }
        let missing = self.missing_metrics().join(", ");
        if has_readings && !missing.is_empty() {
            warn(
                code::OBSERVE_MISSING_METRIC,
                &format!("the endpoint has no matching series of {missing}"),
            );
        }
        if self.is_too_short() {
            warn(
                code::OBSERVE_TOO_SHORT,
                "kubelets refresh their values only every 10 to 20 s; measure for at least a minute",
            );
        }
        let first_event = self.events.iter().min_by(|a, b| a.0.total_cmp(&b.0));
        if let Some((_, _, instance)) = first_event.filter(|_| self.spec.has_usage()) {
            let counts = [(self.oom_kills, "OOM kill"), (self.restarts, "restart")]
                .into_iter()
                .filter(|(count, _)| *count > 0);
            let counts: Vec<_> = counts
                .map(|(count, noun)| kperf_text::count(count, noun))
                .collect();
            warn(
                code::OBSERVE_RESTART,
                &format!("{}, the first in {instance}", counts.join(" and ")),
            );
        }
        findings
    }

    fn missing_metrics(&self) -> Vec<&str> {
        let process = [
            (Quantity::Cpu, "process_cpu_seconds_total"),
            (Quantity::Memory, "process_resident_memory_bytes"),
        ];
        let process = process
            .into_iter()
            .filter(|_| self.spec.has_usage() && !self.reads_kubelets());
        let named = self
            .spec
            .metrics()
            .iter()
            .enumerate()
            .map(|(index, selector)| (Quantity::Metric(index), selector.name.as_str()));
        process
            .chain(named)
            .filter(|(quantity, _)| !self.totals.contains_key(quantity))
            .map(|(_, name)| name)
            .collect()
    }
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
