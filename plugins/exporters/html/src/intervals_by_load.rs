//! Groups the intervals of a run into loads, each of which is one line in a chart.
//!
//! An interval has the measurements of about one second of a phase. A bulk operation is a phase in which a benchmark creates,
//! changes or deletes many objects.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::report::{Interval, Report, Series};

use crate::{chart::MAX_LINES, incident, stalls::Span};

/// Phases that overlap by less than this count as sequential.
const MAX_OVERLAP_SECONDS: f64 = 0.5;
/// A longer pause between two intervals interrupts a line.
const MAX_GAP_SECONDS: f64 = 0.5;
/// In a longer run, a point of the bulk operations covers several seconds.
const MAX_BULK_POINTS: f64 = 2_000.0;

/// Phases that ran one after another, or all bulk operations.
pub(crate) struct Load<'a> {
    /// The names of the phases, as in the user's file.
    names: Vec<&'a str>,
    /// Sorted by time.
    buckets: Vec<Bucket<'a>>,
}

/// The intervals of a load that cover the same time. There are several if the last responses of a phase arrive during
/// the next phase.
pub(crate) struct Bucket<'a> {
    span: Span,
    /// Successful requests per second. `None` for a short interval, such as the last of a phase, whose rate is not
    /// meaningful.
    throughput: Option<f64>,
    intervals: Vec<&'a Interval>,
}

/// Returns the loads, followed by the sum of the bulk operations.
pub(crate) fn from_report(report: &Report) -> Vec<Load<'_>> {
    let mut loads = without_bulks(report);
    loads.extend(sum_bulks(report));
    loads
}

/// Returns the intervals of the bulk operations and those of the loads, each sorted by time.
pub(crate) fn split_bulks(report: &Report) -> (Vec<&Interval>, Vec<&Interval>) {
    let phase_names = |is_bulk| {
        let phases = report
            .phases
            .iter()
            .filter(|phase| phase.is_bulk() == is_bulk);
        BTreeSet::from_iter(phases.map(|phase| &phase.name))
    };
    // An interval has only the name of its phase. A name that both kinds of phase have counts as a load.
    let (bulk_names, load_names) = (phase_names(true), phase_names(false));
    let bulks = &bulk_names - &load_names;
    let mut intervals = Vec::from_iter(&report.intervals);
    intervals.sort_by_key(|interval| interval.start_unix_us);
    intervals
        .into_iter()
        .partition(|interval| bulks.contains(&interval.phase))
}

/// A benchmark may have hundreds of short or concurrent bulk operations, so they share one line of equal periods. The
/// requests of an interval are divided among the periods that it overlaps, and its latencies belong to the middle one.
fn sum_bulks(report: &Report) -> Option<Load<'_>> {
    let (intervals, _) = split_bulks(report);
    let span_of =
        |interval: &Interval| Span::of(report, interval.start_unix_us, interval.length_ns);
    let first = *intervals.first()?;
    let origin = span_of(first).start;
    let end = intervals
        .iter()
        .map(|interval| span_of(interval).end)
        .fold(origin, f64::max);
    let usual_ns = median_lengths_ns(&intervals).into_values().max()?;
    // Rounded, because timers are not exact.
    let period = (usual_ns as f64 / 1e9)
        .max((end - origin) / MAX_BULK_POINTS)
        .round()
        .max(1.0);
    let index_of = |time: f64| ((time - origin) / period) as u32;
    let mut buckets: BTreeMap<u32, Bucket<'_>> = BTreeMap::new();
    for &interval in &intervals {
        let span = span_of(interval);
        for index in index_of(span.start)..=index_of(span.end) {
            let start = origin + f64::from(index) * period;
            let overlap = span.end.min(start + period) - span.start.max(start);
            let share = overlap / span.seconds();
            // An interval of length 0 has the share NaN.
            if share.is_nan() || share <= 0.0 {
                continue;
            }
            let bucket = buckets.entry(index).or_insert_with(|| Bucket {
                span: Span {
                    start,
                    end: end.min(start + period),
                },
                throughput: None,
                intervals: Vec::new(),
            });
            *bucket.throughput.get_or_insert(0.0) += succeeded(interval) * share / period;
            if index == index_of(span.midpoint()) {
                bucket.intervals.push(interval);
            }
        }
    }
    let has_one_name = intervals
        .iter()
        .all(|interval| interval.phase == first.phase);
    let name = if has_one_name {
        &first.phase
    } else {
        "bulk operations"
    };
    Some(Load {
        names: vec![name],
        buckets: buckets.into_values().collect(),
    })
}

fn succeeded(interval: &Interval) -> f64 {
    interval
        .series
        .iter()
        .map(|series| series.succeeded as f64)
        .sum()
}

/// Returns one load if all phases ran one after another, and otherwise one load for each name. If there are more names
/// than a chart has colours, sequential phases share a load.
pub(crate) fn without_bulks(report: &Report) -> Vec<Load<'_>> {
    let (_, intervals) = split_bulks(report);
    let mut by_name: BTreeMap<&str, Vec<&Interval>> = BTreeMap::new();
    let is_incident = incident::is_incident(report);
    for interval in intervals {
        let name = match is_incident {
            true => incident::load_name(&interval.phase),
            false => &interval.phase,
        };
        by_name.entry(name).or_default().push(interval);
    }
    let mut loads: Vec<Load<'_>> = by_name
        .into_iter()
        .map(|(name, intervals)| Load {
            names: vec![name],
            buckets: buckets(report, &intervals),
        })
        .collect();
    loads.sort_by(|a, b| a.span().start.total_cmp(&b.span().start));
    let is_sequential = loads.is_sorted_by(|load, next| load.ends_before(next));
    if is_sequential || loads.len() > MAX_LINES {
        join_sequential(loads)
    } else {
        loads
    }
}

/// Appends each load to the first load that has ended before it starts.
fn join_sequential(loads: Vec<Load<'_>>) -> Vec<Load<'_>> {
    let mut joined: Vec<Load<'_>> = Vec::new();
    for load in loads {
        match joined.iter_mut().find(|earlier| earlier.ends_before(&load)) {
            Some(earlier) => {
                earlier.names.extend(load.names);
                earlier.buckets.extend(load.buckets);
            }
            None => joined.push(load),
        }
    }
    joined
}

/// Gives each interval a bucket, unless its midpoint lies in the previous bucket, which has only intervals of other phases.
fn buckets<'a>(report: &Report, intervals: &[&'a Interval]) -> Vec<Bucket<'a>> {
    let median_lengths_ns = median_lengths_ns(intervals);
    let mut buckets: Vec<Bucket<'a>> = Vec::new();
    for &interval in intervals {
        let span = Span::of(report, interval.start_unix_us, interval.length_ns);
        let median_ns = median_lengths_ns.get(interval.phase.as_str());
        let is_partial = median_ns.is_some_and(|median_ns| interval.length_ns <= median_ns / 2);
        let is_other_phase = |bucket: &Bucket<'_>| {
            let mut intervals = bucket.intervals.iter();
            intervals.all(|other| other.phase != interval.phase)
        };
        match buckets.last_mut() {
            Some(last) if span.midpoint() < last.span.end && is_other_phase(last) => {
                if let Some(throughput) = &mut last.throughput {
                    *throughput += succeeded(interval) / last.span.seconds();
                }
                last.intervals.push(interval);
            }
            _ => buckets.push(Bucket {
                span,
                throughput: (!is_partial).then(|| succeeded(interval) / span.seconds()),
                intervals: vec![interval],
            }),
        }
    }
    buckets
}

/// Returns the median interval length of each phase. Of two middle values, it takes the larger, so that a phase of one
/// full and one short interval has the full length.
fn median_lengths_ns<'a>(intervals: &[&'a Interval]) -> BTreeMap<&'a str, u64> {
    let mut by_phase: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for &interval in intervals {
        let lengths = by_phase.entry(&interval.phase).or_default();
        lengths.push(interval.length_ns);
    }
    by_phase
        .into_iter()
        .filter_map(|(phase, mut lengths)| {
            lengths.sort_unstable();
            Some((phase, *lengths.get(lengths.len() / 2)?))
        })
        .collect()
}

impl<'a> Load<'a> {
    pub(crate) fn name(&self) -> String {
        match self.names.as_slice() {
            [first, _, _, ..] => format!("{first} and {} more", self.names.len() - 1),
            names => names.join(", "),
        }
    }

    pub(crate) fn span(&self) -> Span {
        Span {
            start: self.buckets.first().map_or(0.0, |first| first.span.start),
            end: self.buckets.last().map_or(0.0, |last| last.span.end),
        }
    }

    fn ends_before(&self, other: &Self) -> bool {
        self.span().end < other.span().start + MAX_OVERLAP_SECONDS
    }

    pub(crate) fn series(&self) -> impl Iterator<Item = &'a Series> + '_ {
        self.buckets.iter().flat_map(Bucket::series)
    }

    /// Returns the successful requests per second.
    pub(crate) fn throughput(&self) -> Vec<(f64, f64)> {
        let buckets = self
            .buckets
            .iter()
            .filter(|bucket| bucket.throughput.is_some());
        points(buckets, |bucket| bucket.throughput)
    }

    /// Returns the fraction of the finished requests that failed.
    pub(crate) fn error_ratio(&self) -> Vec<(f64, f64)> {
        points(self.buckets.iter(), |bucket| {
            let failed = bucket.sum(|series| series.failed);
            Some(failed / (failed + bucket.sum(|series| series.succeeded)))
        })
    }

    /// Returns a quantile of the response time in seconds, for one request type or for the slowest. Intervals contain
    /// only percentiles, which cannot be merged.
    pub(crate) fn latency(&self, request_type: Option<&str>, q: f64) -> Vec<(f64, f64)> {
        points(self.buckets.iter(), |bucket| {
            let series = bucket.series();
            let series =
                series.filter(|series| request_type.is_none_or(|name| series.name == name));
            let latencies = series.filter_map(|series| series.response_time.quantile_ns(q));
            Some(latencies.max()? as f64 / 1e9)
        })
    }
}

impl<'a> Bucket<'a> {
    fn series(&self) -> impl Iterator<Item = &'a Series> + '_ {
        let intervals = self.intervals.iter().copied();
        intervals.flat_map(|interval| &interval.series)
    }

    fn sum(&self, count: fn(&Series) -> u64) -> f64 {
        self.series().map(|series| count(series) as f64).sum()
    }
}

/// Returns a point for each bucket. NaN marks a missing value or a pause.
fn points<'b, 'a: 'b>(
    buckets: impl Iterator<Item = &'b Bucket<'a>>,
    value: impl Fn(&Bucket<'a>) -> Option<f64>,
) -> Vec<(f64, f64)> {
    let mut points = Vec::new();
    let mut previous_end = f64::INFINITY;
    for bucket in buckets {
        if bucket.span.start > previous_end + MAX_GAP_SECONDS {
            points.push((previous_end, f64::NAN));
        }
        points.push((bucket.span.midpoint(), value(bucket).unwrap_or(f64::NAN)));
        previous_end = bucket.span.end;
    }
    points
}
