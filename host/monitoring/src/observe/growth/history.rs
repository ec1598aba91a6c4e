//! Extracts the resources that can leak from the record of a component.

use kperf_cluster::observe::Quantity;
use kperf_results::growth::Resource;

use crate::observe::recorder::Recorder;

const DEFAULT_GOGC: f64 = 100.0;
/// With the default `GOGC`, Go's collector never aims for a smaller heap.
const MIN_HEAP_GOAL: f64 = 4.0 * 1024.0 * 1024.0;
/// A heap goal above this share of `GOMEMLIMIT` may follow that limit instead of the live heap.
const MAX_LIMIT_SHARE: f64 = 0.75;

/// A time in seconds, and a value.
type Sample = (f64, f64);

/// The resources from one source of a component, summed over its instances.
#[derive(Debug)]
pub(in crate::observe) struct ResourceHistory {
    pub(in crate::observe) component: String,
    /// False after a restart, a change of the instances, or a gap that may hide either.
    pub(super) is_continuous: bool,
    /// Times are seconds since the Unix epoch.
    series: Vec<(Resource, Vec<Sample>)>,
}

impl ResourceHistory {
    pub(super) fn has(&self, resource: Resource) -> bool {
        self.samples(resource).next().is_some()
    }

    pub(super) fn samples(&self, resource: Resource) -> impl Iterator<Item = Sample> {
        let series = (self.series.iter()).filter(move |(own, _)| *own == resource);
        series.flat_map(|(_, samples)| samples).copied()
    }
}

impl Recorder {
    /// `origin` is the start of the period, in seconds since the Unix epoch.
    pub(in crate::observe) fn resource_history(&self, origin: f64) -> ResourceHistory {
        let series = Resource::ALL.map(|resource| {
            let samples = match resource {
                Resource::Goroutines => self.gauge(Quantity::Runtime("go_goroutines")),
                Resource::Heap => self.live_heap(),
                Resource::Memory if self.spec.has_usage() => self.gauge(Quantity::Memory),
                Resource::Memory => Vec::new(),
                Resource::Files => self.gauge(Quantity::Runtime("process_open_fds")),
            };
            let samples = samples.into_iter().map(|(at, value)| (origin + at, value));
            (resource, samples.collect())
        });
        ResourceHistory {
            component: self.spec.name.clone(),
            is_continuous: self.is_continuous(),
            series: series.into(),
        }
    }

    fn is_continuous(&self) -> bool {
        let mut records = self.instances.values();
        let last_round = records.clone().map(|record| record.last_round).max();
        records.all(|record| record.appeared.is_none() && Some(record.last_round) == last_round)
            && self.events.is_empty()
            && !self.gaps.is_at_boundary
            && !self.gaps.are_long(self.elapsed)
    }

    fn gauge(&self, quantity: Quantity) -> Vec<Sample> {
        let totals = self.totals.get(&quantity).into_iter();
        let points = totals.flat_map(|total| &total.samples.series.points);
        points.map(|point| (point.end, point.mean)).collect()
    }

    /// Returns one sample for each garbage collection, because the value changes only then.
    fn live_heap(&self) -> Vec<Sample> {
        let mut samples = self.gauge(Quantity::Runtime("go_gc_heap_live_bytes"));
        if samples.is_empty() {
            samples = self.live_heap_from_goal();
        }
        samples.dedup_by(|(_, later), (_, earlier)| (*later - *earlier).abs() < 1.0);
        // The first value is that of a collection at an unknown time before the period.
        samples.into_iter().skip(1).collect()
    }

    /// Go starts the next collection when the heap exceeds the live heap by `GOGC` percent.
    fn live_heap_from_goal(&self) -> Vec<Sample> {
        let instances = self.max_instances as f64;
        let setting = |name| self.totals.get(&Quantity::Runtime(name))?.samples.peak;
        let gogc = setting("go_gc_gogc_percent").map_or(DEFAULT_GOGC, |sum| sum / instances);
        let min_goal = MIN_HEAP_GOAL * instances * gogc / DEFAULT_GOGC;
        let max_goal = setting("go_gc_gomemlimit_bytes").unwrap_or(f64::INFINITY) * MAX_LIMIT_SHARE;
        let goals = self.gauge(Quantity::Runtime("go_memstats_next_gc_bytes"));
        goals
            .into_iter()
            .filter(|(_, goal)| gogc > 0.0 && *goal > min_goal && *goal < max_goal)
            .map(|(at, goal)| (at, goal / (1.0 + gogc / 100.0)))
            .collect()
    }
}
