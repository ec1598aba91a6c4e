//! Accumulates scrapes: the increase of each counter and the peak of each gauge, summed over their series.

use std::collections::{BTreeMap, BTreeSet};

use workload::exposition_parser::{self, Line, Sample};

/// The metrics of client_golang's process collector, client-go and controller-runtime.
pub(super) mod source {
    pub(crate) const CPU: &str = "process_cpu_seconds_total";
    pub(crate) const MEMORY: &str = "process_resident_memory_bytes";
    pub(crate) const START_TIME: &str = "process_start_time_seconds";
    pub(crate) const IS_LEADER: &str = "leader_election_master_status";
    pub(crate) const QUEUE_DEPTH: &str = "workqueue_depth";
    pub(crate) const QUEUE_WAIT_SUM: &str = "workqueue_queue_duration_seconds_sum";
    pub(crate) const QUEUE_WAIT_COUNT: &str = "workqueue_queue_duration_seconds_count";
    pub(crate) const QUEUE_RETRIES: &str = "workqueue_retries_total";
    pub(crate) const RECONCILES: &str = "controller_runtime_reconcile_total";
    pub(crate) const RECONCILE_ERRORS: &str = "controller_runtime_reconcile_errors_total";
    pub(crate) const REQUESTS: &str = "rest_client_requests_total";
}

/// Each metric with the label that names its controller, if it has one.
const COUNTERS: [(&str, Option<&str>); 7] = [
    (source::CPU, None),
    (source::QUEUE_WAIT_SUM, Some("name")),
    (source::QUEUE_WAIT_COUNT, Some("name")),
    (source::QUEUE_RETRIES, Some("name")),
    (source::RECONCILES, Some("controller")),
    (source::RECONCILE_ERRORS, Some("controller")),
    (source::REQUESTS, None),
];
const GAUGES: [(&str, Option<&str>); 2] =
    [(source::MEMORY, None), (source::QUEUE_DEPTH, Some("name"))];

/// How far the controller's clock may be behind the local clock.
const MAX_CLOCK_SKEW_SECONDS: f64 = 5.0;
/// How long a new process may wait for the lease of its predecessor.
const MAX_ELECTION_SECONDS: f64 = 60.0;

#[derive(Debug, Default)]
pub(super) struct Totals {
    /// The only controller whose series count.
    controller: Option<String>,
    /// When the measurement began, in Unix seconds on the local clock.
    measurement_start: f64,
    has_baseline: bool,
    /// The latest value of each counter's series.
    latest: BTreeMap<String, f64>,
    increases: BTreeMap<&'static str, f64>,
    peaks: BTreeMap<&'static str, f64>,
    /// The start time of the process in the latest scrape.
    start_time: Option<f64>,
    pub(super) controller_names: BTreeSet<String>,
    pub(super) has_reset: bool,
    /// True if a scrape came from another process that cannot be a restart, as behind a Service with several pods.
    pub(super) has_several_processes: bool,
    /// True if the process held no lease in the latest scrape.
    is_standby: bool,
    /// True if the process held no lease in some scrape, although it was not new.
    was_standby: bool,
}

impl Totals {
    pub(super) fn new(controller: Option<String>, measurement_start: f64) -> Self {
        Self {
            controller,
            measurement_start,
            ..Self::default()
        }
    }

    /// The first scrape is the baseline of the counters.
    pub(super) fn add_scrape(&mut self, text: &str) {
        let metrics = exposition_parser::group_by_name(text);
        let samples = |name: &str| {
            let samples = metrics
                .get(name)
                .into_iter()
                .flatten()
                .filter_map(Line::sample);
            samples
                .filter(|sample| sample.value.is_finite())
                .collect::<Vec<_>>()
        };
        if let Some(start_time) = samples(source::START_TIME).first() {
            self.set_start_time(start_time.value);
        }
        let leases = samples(source::IS_LEADER);
        self.is_standby = !leases.is_empty() && leases.iter().all(|lease| lease.value == 0.0);
        let is_new = self.start_time > Some(self.measurement_start - MAX_ELECTION_SECONDS);
        self.was_standby |= self.is_standby && !is_new;
        for (name, label) in COUNTERS {
            for sample in self.select(samples(name), label) {
                // A new series has counted from 0, and so has a series that was reset.
                let previous = self
                    .latest
                    .insert(format!("{:?}", sample.metric), sample.value);
                self.has_reset |= previous > Some(sample.value);
                let previous = previous.filter(|previous| *previous <= sample.value);
                let increase = self.increases.entry(name).or_default();
                if self.has_baseline {
                    *increase += sample.value - previous.unwrap_or(0.0);
                }
            }
        }
        for (name, label) in GAUGES {
            let values = self
                .select(samples(name), label)
                .into_iter()
                .map(|sample| sample.value);
            if let Some(sum) = values.reduce(|sum, value| sum + value) {
                let peak = self.peaks.entry(name).or_insert(sum);
                *peak = peak.max(sum);
            }
        }
        self.has_baseline = true;
    }

    /// After a restart, a counter may already exceed its old value at the next scrape.
    fn set_start_time(&mut self, start_time: f64) {
        let Some(previous) = self.start_time.replace(start_time) else {
            return;
        };
        // The start time is derived from the boot time, which moves by a whole second when the clock is adjusted.
        let difference = (start_time - previous).abs();
        if difference > 1e-3 && (difference - 1.0).abs() > 1e-3 {
            self.latest.clear();
            self.has_reset = true;
            // Only a process that started during the measurement has counters that belong to it entirely.
            let earliest_restart = previous.max(self.measurement_start - MAX_CLOCK_SKEW_SECONDS);
            self.has_several_processes |= start_time < earliest_restart;
        }
    }

    fn select<'a>(&mut self, mut samples: Vec<Sample<'a>>, label: Option<&str>) -> Vec<Sample<'a>> {
        if let Some((label, controller)) = label.zip(self.controller.as_ref()) {
            let names = samples.iter().filter_map(|sample| sample.metric.get(label));
            self.controller_names.extend(names.cloned());
            samples.retain(|sample| sample.metric.get(label) == Some(controller));
        }
        samples
    }

    /// True if another replica did some or all of the work.
    pub(super) fn has_standby(&self) -> bool {
        self.is_standby || self.was_standby
    }

    pub(super) fn increase(&self, name: &str) -> Option<f64> {
        self.increases.get(name).copied()
    }

    pub(super) fn peak(&self, name: &str) -> Option<f64> {
        self.peaks.get(name).copied()
    }

    /// Returns the metrics that no scrape had.
    pub(super) fn missing(&self) -> Vec<&'static str> {
        let names = COUNTERS.into_iter().chain(GAUGES).map(|(name, _)| name);
        names
            .filter(|name| self.increase(name).or(self.peak(name)).is_none())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEASUREMENT_START: f64 = 150.0;

    fn totals(controller: Option<&str>, scrapes: &[&str]) -> Totals {
        let mut totals = Totals::new(controller.map(str::to_owned), MEASUREMENT_START);
        scrapes.iter().for_each(|text| totals.add_scrape(text));
        totals
    }

    fn process(start_time: f64, cpu: f64) -> String {
        format!("process_start_time_seconds {start_time}\nprocess_cpu_seconds_total {cpu}\n")
    }

    #[test]
    fn sums_increases_over_new_and_reset_series() {
        let totals = totals(
            None,
            &[
                "rest_client_requests_total{code=\"200\"} 10\n",
                "rest_client_requests_total{code=\"200\"} 15\nrest_client_requests_total{code=\"409\"} 2\n",
                "rest_client_requests_total{code=\"200\"} 3\n",
            ],
        );
        assert_eq!(totals.increase(source::REQUESTS), Some(5.0 + 2.0 + 3.0));
        assert!(totals.has_reset);
        assert_eq!(totals.increase(source::CPU), None);
        assert!(totals.missing().contains(&source::CPU));
    }

    #[test]
    fn detects_restarts_and_replicas_by_start_time() {
        let restarted = totals(None, &[&process(100.0, 1.0), &process(160.5, 4.0)]);
        assert_eq!(restarted.increase(source::CPU), Some(4.0));
        assert!(restarted.has_reset && !restarted.has_several_processes);

        let adjusted_clock = totals(None, &[&process(100.0, 1.0), &process(99.0, 4.0)]);
        assert_eq!(adjusted_clock.increase(source::CPU), Some(3.0));

        for (first, second, is_replica) in [
            (100.3, 100.0, true),
            (100.3, 107.9, true),
            (160.5, 155.0, true),
            (100.3, 148.0, false),
        ] {
            let totals = totals(None, &[&process(first, 1.0), &process(second, 4.0)]);
            assert_eq!(
                totals.has_several_processes, is_replica,
                "{first}, {second}"
            );
        }
    }

    #[test]
    fn only_a_new_process_may_become_the_leader_during_the_measurement() {
        for (start_time, statuses, has_standby) in [
            (10.0, [1, 1], false),
            (10.0, [0, 1], true),
            (149.0, [0, 1], false),
            (149.0, [0, 0], true),
        ] {
            let [first, last] = statuses.map(|status| {
                format!(
                    "{}{} {status}\n",
                    process(start_time, 1.0),
                    source::IS_LEADER
                )
            });
            assert_eq!(totals(None, &[&first, &last]).has_standby(), has_standby);
        }
    }

    #[test]
    fn peak_sums_the_priorities_of_the_selected_queue() {
        let scrape = |low: u32, high: u32| {
            format!(
                "workqueue_depth{{name=\"a\",priority=\"-100\"}} {low}\nworkqueue_depth{{name=\"a\",priority=\"0\"}} {high}\nworkqueue_depth{{name=\"b\"}} 99\n"
            )
        };
        let totals = totals(Some("a"), &[&scrape(5, 0), &scrape(3, 4), &scrape(0, 1)]);
        assert_eq!(totals.peak(source::QUEUE_DEPTH), Some(7.0));
    }
}
