//! The one path for the latencies of a benchmark's objects. A tracker or the plugin supplies a sample for each object, or the
//! reason for its absence.

mod arrivals;
mod latency_recorder;
mod thresholds;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kperf_engine::histogram::TimeHistogram;
use kperf_formats::{
    missing_samples::{self, MissingSamples, RelatedCreations},
    start_delay::StartDelay,
};
use kperf_monitoring::server_metrics::request_labels::SeriesClasses;
use kperf_report::{Distribution, Labels};
use kperf_results::{
    histogram::histogram,
    names::metric,
    report_builder::{self, MeasuredPhase},
};
use kperf_runtime::benchmark::{BoundedLatency, Creations, Latency, LatencySample, LatencySamples};

pub(super) use self::latency_recorder::LatencyReporter;
use super::result_recorder::Recorder;

/// Benchmarks tolerate objects that already exist.
const ALREADY_EXISTS: &str = "http/409";
/// A latency recorder keeps this many single values.
const MAX_RECORDED_VALUES: usize = 100_000;

/// All objects that a latency should describe, including those that were never created.
#[derive(Default)]
pub(super) struct ObjectLatencies {
    measured: Vec<BoundedLatency>,
    /// The samples of a latency recorder beyond [`MAX_RECORDED_VALUES`].
    rounded: TimeHistogram,
    /// The upper bound of each object that finished without a sample.
    untimed_ns: Vec<Option<u64>>,
    /// The number of untimed objects beyond [`MAX_RECORDED_VALUES`].
    further_untimed: u64,
    /// The other objects without a sample.
    absent: MissingSamples,
}

impl ObjectLatencies {
    /// `run_start` is the origin of the plugin's timestamps.
    pub(super) fn new(samples: LatencySamples, recorder: &Recorder, run_start: SystemTime) -> Self {
        let mut latencies = Self::from_objects(&samples.objects);
        let absent = &mut latencies.absent;
        (absent.uncreated, absent.failed) = (samples.uncreated, samples.failed);
        if let Some(creations) = samples.creations {
            let existing = samples.objects.len() as u64;
            let RelatedCreations { known, possible } =
                recorder.with_phases(|phases| count_creations(phases, &creations, run_start));
            absent.possibly_failed = possible.possibly_absent_objects(existing);
            // A selector might have excluded the objects whose creation failed, so they are only possibly missing.
            if creations.is_filtered {
                absent.possibly_failed += known.possibly_absent_objects(existing);
            } else {
                absent.failed = absent.failed.saturating_add(known.absent_objects(existing));
            }
        }
        latencies
    }

    fn from_objects(objects: &[LatencySample]) -> Self {
        let mut latencies = Self::default();
        objects.iter().for_each(|object| latencies.add(*object));
        latencies
    }

    fn add(&mut self, sample: LatencySample) {
        match sample {
            LatencySample::Exact(ns) => self.measured.push(BoundedLatency {
                value_ns: ns,
                lower_ns: ns,
                upper_ns: ns,
            }),
            LatencySample::Bounded(latency) => self.measured.push(latency),
            LatencySample::Untimed(upper_ns) => self.untimed_ns.push(upper_ns),
            LatencySample::Pending(age_ns) => self.absent.add_pending(age_ns),
            LatencySample::Unfinished => self.absent.unfinished += 1,
        }
    }

    fn add_in_bounded_memory(&mut self, sample: LatencySample) {
        if self.measured.len() + self.untimed_ns.len() < MAX_RECORDED_VALUES {
            return self.add(sample);
        }
        match sample {
            LatencySample::Exact(ns) => self.rounded.record(ns),
            LatencySample::Bounded(latency) => self.rounded.record(latency.upper_ns),
            LatencySample::Untimed(upper_ns) if !self.untimed_ns.is_empty() => {
                // The report has only the highest bound, so the first entry can stand for this object too. If either bound
                // is unknown, so is the highest.
                self.untimed_ns[0] = self.untimed_ns[0].zip(upper_ns).map(|(a, b)| a.max(b));
                self.further_untimed += 1;
            }
            _ => self.add(sample),
        }
    }

    fn count(&self) -> u64 {
        self.measured.len() as u64 + self.rounded.len() + self.count_missing()
    }

    fn to_histogram(&self) -> TimeHistogram {
        let mut times = self.rounded.clone();
        times.extend(self.measured.iter().map(|latency| latency.value_ns));
        times
    }

    fn collect_ns(&self, select: impl Fn(&BoundedLatency) -> u64) -> Vec<u64> {
        self.measured.iter().map(select).collect()
    }

    /// Counts the objects that exist, but have not finished.
    fn count_incomplete(&self) -> u64 {
        self.absent.unfinished + self.absent.pending.values().sum::<u64>()
    }

    fn count_missing(&self) -> u64 {
        self.count_incomplete() + self.untimed_ns.len() as u64 + self.further_untimed
    }

    /// Adds the distribution to the report, with the number of missing samples and their reasons.
    fn report(self, recorder: &Recorder, name: String, labels: Labels) -> Latency {
        let missing = self.count_missing();
        if missing > 0 {
            let transition = ("transition".to_owned(), name.clone());
            recorder.add_metric(
                metric::OBJECTS_WITHOUT_TIMES.to_string(),
                missing as f64,
                "objects".to_owned(),
                labels.clone().into_iter().chain([transition]),
            );
        }
        let values_ns = self.collect_ns(|latency| latency.value_ns);
        let upper_bounds_ns = self.collect_ns(|latency| latency.upper_ns);
        let distribution = match self.rounded.is_empty() {
            true => report_builder::distribution(name, labels, values_ns.clone(), missing),
            false => Distribution {
                name,
                labels,
                times: histogram(&self.to_histogram()),
                missing,
            },
        };
        let untimed_ns: Option<Vec<u64>> = self.untimed_ns.into_iter().collect();
        let description = MissingSamples {
            max_untimed_ns: untimed_ns.into_iter().flatten().max(),
            start_delay: StartDelay::from_bounds(values_ns, upper_bounds_ns),
            ..self.absent
        };
        let times = distribution.times.clone();
        recorder.store_distribution(distribution, self.measured.len(), Some(description));
        let quantile = |q| times.quantile_ns(q).unwrap_or(0);
        Latency {
            count: times.count,
            missing,
            min_ns: times.min_ns,
            p50_ns: quantile(0.5),
            p90_ns: quantile(0.9),
            p95_ns: quantile(0.95),
            p99_ns: quantile(0.99),
            max_ns: times.max_ns,
            mean_ns: times.mean_ns,
        }
    }
}

/// Counts the creations of the measured objects, and of their owners.
fn count_creations(
    phases: &[MeasuredPhase],
    creations: &Creations,
    run_start: SystemTime,
) -> RelatedCreations {
    let since = run_start.duration_since(UNIX_EPOCH).unwrap_or_default()
        + Duration::from_nanos(creations.since_ns);
    let requests = phases
        .iter()
        .map(|phase| &phase.report)
        .filter(|phase| phase.is_bulk() && u128::from(phase.start_unix_us) >= since.as_micros())
        .flat_map(|phase| &phase.series);
    let mut related = RelatedCreations::default();
    for series in requests {
        let key = SeriesClasses::default().key(&series.name);
        let Some(key) = key.filter(|key| key.verb == "POST" && key.subresource.is_empty()) else {
            continue;
        };
        let tolerated = series.errors.get(ALREADY_EXISTS).copied().unwrap_or(0);
        let counts = missing_samples::Creations {
            succeeded: series.succeeded,
            failed: series.failed.saturating_sub(tolerated),
        };
        related.add(&key.group, &key.resource, &creations.plural, counts);
    }
    related
}
