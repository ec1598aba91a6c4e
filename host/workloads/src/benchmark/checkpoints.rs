//! The history of a benchmark that a diagnosis needs: the servers' metrics between checkpoints, and the requests that the
//! run sent meanwhile.
//!
//! A *checkpoint* is a scrape of all API server instances, which a benchmark requests at the start and the end of a part
//! of its run.

use std::{
    collections::BTreeMap,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use kperf_cluster::server_metrics::{Scrape, ScrapeDelta, ScrapeFailure};
use kperf_engine::phase_result::Interval;
use kperf_monitoring::diagnosis::{ClientTotals, Window};
use kperf_report::Phase;
use kperf_results::report_builder;
use parking_lot::Mutex;

/// Maximum number of stored totals, each for one series in one interval. Later requests look like those of other clients.
const MAX_TOTALS: usize = 1_000_000;

/// The start and the end of a period of wall-clock time.
pub(super) type Span = (SystemTime, SystemTime);

pub(super) fn sending_span(phase: &Phase) -> Span {
    let start = UNIX_EPOCH + Duration::from_micros(phase.start_unix_us);
    (start, start + Duration::from_nanos(phase.length_ns))
}

#[derive(Debug)]
struct Checkpoint {
    at: SystemTime,
    /// The number of instances that were scraped.
    instances: usize,
    failures: Vec<ScrapeFailure>,
    /// The change since the previous checkpoint.
    delta: ScrapeDelta,
}

#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    last_scrape: Scrape,
    checkpoints: Vec<Checkpoint>,
}

impl Checkpoints {
    pub(super) fn add(&mut self, scrape: Scrape) {
        let ages = scrape
            .samples
            .iter()
            .map(|sample| sample.scraped_at.elapsed());
        let instances = scrape.samples.len();
        let age = ages.sum::<Duration>().div_f64(instances.max(1) as f64);
        let (at, failures) = (SystemTime::now() - age, scrape.failures.clone());
        let mut delta = ScrapeDelta::advance(&mut self.last_scrape, scrape);
        for instance in &mut delta.instances {
            instance.counters.remove_idle_series();
        }
        self.checkpoints.push(Checkpoint {
            at,
            instances,
            failures,
            delta,
        });
    }

    /// Returns the servers' side of the window that best covers a part, and the span of that window.
    pub(super) fn window(&self, (start, end): Span) -> (Window, Span) {
        let middle = start + end.duration_since(start).unwrap_or_default() / 2;
        // The window starts at a checkpoint before the middle of the part, and ends at one after it.
        let split = self
            .checkpoints
            .partition_point(|checkpoint| checkpoint.at < middle);
        // Of the two nearest checkpoints, the one that reached more instances is better.
        let best = |indices: std::ops::Range<usize>, target: SystemTime| {
            let candidates =
                indices.filter_map(|index| Some((index, self.checkpoints.get(index)?)));
            let mut candidates: Vec<_> = candidates.collect();
            candidates.sort_by_key(|(_, checkpoint)| {
                let distance = checkpoint.at.duration_since(target);
                distance.unwrap_or_else(|earlier| earlier.duration())
            });
            let nearest = candidates.into_iter().take(2);
            nearest.min_by_key(|(_, checkpoint)| std::cmp::Reverse(checkpoint.instances))
        };
        let mut window = Window::default();
        let bounds = best(0..split, start).zip(best(split..self.checkpoints.len(), end));
        let Some(((first_index, first), (last_index, last))) = bounds else {
            let failures = self.checkpoints.last().map(|last| last.failures.clone());
            window.failures = failures.unwrap_or_default();
            return (window, (start, end));
        };
        for checkpoint in self
            .checkpoints
            .iter()
            .take(last_index + 1)
            .skip(first_index + 1)
        {
            window.servers.add(&checkpoint.delta);
        }
        window.failures = [&last.failures[..], &first.failures].concat();
        (window, (first.at, last.at))
    }
}

/// The requests of in-process loads by interval and series, including warm-ups. Empty until the first checkpoint.
#[derive(Debug, Default)]
pub(super) struct RequestLog(Mutex<Option<LogEntries>>);

#[derive(Debug, Default)]
struct LogEntries {
    by_series: BTreeMap<String, Vec<(Span, ClientTotals)>>,
    count: usize,
}

impl RequestLog {
    pub(super) fn enable(&self) {
        self.0.lock().get_or_insert_default();
    }

    pub(super) fn add(&self, interval: &Interval) {
        let mut entries = self.0.lock();
        let Some(entries) = entries
            .as_mut()
            .filter(|entries| entries.count < MAX_TOTALS)
        else {
            return;
        };
        let span = (interval.start, interval.start + interval.length);
        for series in report_builder::interval(interval).series {
            let totals = ClientTotals::from_series(&series);
            entries
                .by_series
                .entry(series.name)
                .or_default()
                .push((span, totals));
            entries.count += 1;
        }
    }

    /// Returns the totals of each series within a window.
    pub(super) fn totals(&self, window: Span) -> Vec<(String, ClientTotals)> {
        let entries = self.0.lock();
        let by_series = entries.iter().flat_map(|entries| &entries.by_series);
        let totals = by_series.map(|(series, intervals)| {
            let mut sum = ClientTotals::default();
            for (span, totals) in intervals {
                sum.add_scaled(totals, overlap(*span, window));
            }
            (series.clone(), sum)
        });
        totals.collect()
    }
}

/// Returns the fraction of the first span that lies within the second.
pub(super) fn overlap((start, end): Span, (window_start, window_end): Span) -> f64 {
    let Ok(common) = end.min(window_end).duration_since(start.max(window_start)) else {
        return 0.0;
    };
    let length = end.duration_since(start).unwrap_or_default();
    if length.is_zero() {
        1.0
    } else {
        common.div_duration_f64(length)
    }
}
