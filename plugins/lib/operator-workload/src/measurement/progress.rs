//! Passes the progress, the points of the charts and the samples to the host while a measurement runs.

use std::time::Duration;

use kperf_sdk::benchmark::prelude::*;

use super::{Params, arrival_stats::ArrivalStats};
use crate::{object::Write, population::Population, schedule::Pace, timeline::ObjectTimeline};

/// The interval of the progress, the charts and the thresholds that can abort.
const REPORT_INTERVAL_NS: u64 = 250_000_000;

pub(super) struct ProgressReporter<'a> {
    params: Params<'a>,
    pub(super) timeline: ObjectTimeline,
    next_report_ns: u64,
}

impl<'a> ProgressReporter<'a> {
    pub(super) fn new(params: Params<'a>) -> Self {
        Self {
            params,
            timeline: ObjectTimeline::default(),
            next_report_ns: 0,
        }
    }

    /// Advances the gauges, and reports once per interval. `write` is the write for which the driver waits.
    pub(super) fn update(
        &mut self,
        population: &mut Population<'_>,
        arrivals: &ArrivalStats,
        write: Write,
    ) -> Result<(), Failure> {
        let now_ns = run::now_ns();
        for results in &mut population.results {
            results.backlog.advance(now_ns as f64 / 1e9);
            results.existing.advance(now_ns as f64 / 1e9);
        }
        if now_ns < self.next_report_ns {
            return Ok(());
        }
        self.next_report_ns = now_ns + REPORT_INTERVAL_NS;
        self.show_progress(population, arrivals, write);
        self.flush(population, arrivals)
    }

    /// Samples the charts, and passes the latencies to the host. A threshold on these may abort the step of a search.
    pub(super) fn flush(
        &mut self,
        population: &mut Population<'_>,
        arrivals: &ArrivalStats,
    ) -> Result<(), Failure> {
        if let Some((start_ns, _)) = arrivals.period_ns {
            self.sample_timeline(population, start_ns);
        }
        let mix = self.params.workload.mix();
        for (class, results) in population.results.iter_mut().enumerate() {
            let remaining = (arrivals.remaining as f64 * mix.ratio(class)).round() as u64;
            let planned = Write::ALL.map(|write| results.planned(write) + remaining);
            results.objects.flush();
            population.is_aborted |= results
                .latencies
                .flush(&population.objects, |write| planned[write as usize])?;
        }
        Ok(())
    }

    /// `start_ns` is the start of the measured arrivals.
    fn sample_timeline(&mut self, population: &Population<'_>, start_ns: u64) {
        let now_ns = run::now_ns();
        let planned = match &self.params.plan.pace {
            Pace::Staged(stages) => Some(stages.count_by(Duration::from_nanos(now_ns - start_ns))),
            Pace::Constant(_) | Pace::Unlimited => None,
        };
        let unix_seconds = self.params.workload.start_unix_us as f64 / 1e6 + now_ns as f64 / 1e9;
        self.timeline.sample(
            unix_seconds,
            &population.results,
            &population.objects,
            planned,
        );
    }

    fn show_progress(&self, population: &Population<'_>, arrivals: &ArrivalStats, write: Write) {
        let results = &population.results;
        let backlog: u64 = results.iter().map(|results| results.backlog.value).sum();
        let step_name = self.params.step_name();
        let prefix = step_name.map_or_else(String::new, |name| format!("{name}: "));
        if arrivals.period_ns.is_none() {
            run::progress(&format!("{prefix}warm-up, backlog {backlog}"), 0, 0);
            return;
        }
        let write = self.params.workload.mode.progress_write(write);
        let (mut done, mut planned) = (0, arrivals.remaining);
        for counts in results
            .iter()
            .filter_map(|results| results.writes.get(&write))
        {
            done += counts.reached + counts.expired;
            planned += counts.planned + counts.expired;
        }
        let message = format!("{prefix}backlog {backlog}, {}", write.goal());
        run::progress(&message, done, planned);
    }
}
