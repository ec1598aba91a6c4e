//! The watches that a phase holds open from their start until its end, such as `watchers`. The phase needs a client for
//! each of them, and is inconclusive if it does not hold them all.

use std::collections::BTreeSet;

use kperf_engine::{
    config::PhaseConfig,
    phase_result::{EndReason, PhaseResult, counter},
    request::Source,
};
use kperf_generator::SharedInstances;
use kperf_report::Finding;
use kperf_results::names::code;
use tracing::subscriber::NoSubscriber;

use super::{
    PreparedPhase,
    watch_stream_usage::{BATCH_SIZE, MAX_REQUESTS, open_sample},
};
use crate::load::generator_request_source::WeightedGenerator;

/// The part of a phase in which all of its held watches should start.
const MAX_START_RATIO: f64 = 0.2;
/// The part of a phase for which its watches may wait to be reopened.
const MAX_DOWNTIME_RATIO: f64 = 0.5;

/// The held watches that the generators of a phase plan.
pub(super) struct HeldWatches<'a> {
    phase: &'a PreparedPhase,
    entries: Vec<WatchGenerator>,
    /// The names of the series of the generators in `entries`.
    series: BTreeSet<String>,
}

/// A generator that has only held watches.
struct WatchGenerator {
    shares: u32,
    watches: u32,
}

impl PreparedPhase {
    /// Returns the lowest number of watches that one of the generators holds, if any holds watches.
    pub fn min_held_watches(&self) -> Option<u32> {
        let entries = HeldWatches::new(self).entries;
        entries.into_iter().map(|entry| entry.watches).min()
    }
}

impl<'a> HeldWatches<'a> {
    pub(super) fn new(phase: &'a PreparedPhase) -> Self {
        let mut instances = SharedInstances::default();
        let mut series = BTreeSet::new();
        let count = |entry: &WeightedGenerator| {
            // The generator's messages would repeat those of the run.
            tracing::subscriber::with_default(NoSubscriber::new(), || {
                let mut source = open_sample(entry, &mut instances)?;
                let watches = count_requests(&mut *source)?;
                let templates = source.templates().iter();
                series.extend(templates.map(|template| template.series.clone()));
                Some(WatchGenerator {
                    shares: entry.shares,
                    watches,
                })
            })
        };
        let generators = phase.generators.iter();
        let entries = generators.filter(|entry| entry.only_holds_watches);
        let entries = entries.filter_map(count).collect();
        Self {
            phase,
            entries,
            series,
        }
    }

    fn count(&self) -> u32 {
        self.entries.iter().map(|entry| entry.watches).sum()
    }

    /// Returns the phase's configuration with a client for each watch. If the watches would take all clients of a mixed
    /// load, the configured clients are left to its other requests.
    pub(super) fn with_clients(&self, conns: u32, shards: u32) -> PhaseConfig {
        let mut config = self.phase.config.clone();
        let is_mixed = self.entries.len() < self.phase.generators.len();
        if is_mixed && config.clients <= self.count() {
            config.clients += self.count();
        }
        // Generators divide their watches evenly among the shards, but clients follow their connections: client `n` uses
        // connection `n % conns`, and connection `c` belongs to shard `c % shards`.
        for shard in 0..shards.min(conns) {
            let share = |watches: u32| watches / shards + u32::from(shard < watches % shards);
            let watches: u32 = self.entries.iter().map(|entry| share(entry.watches)).sum();
            if watches > 0 {
                let mut clients = (0..u32::MAX).filter(|client| client % conns % shards == shard);
                // A mixed load needs one more client in the shard, for its other requests.
                let needed = watches + u32::from(is_mixed);
                let last = clients.nth((needed - 1) as usize);
                config.clients = config.clients.max(last.map_or(0, |client| client + 1));
            }
        }
        config
    }

    /// The warnings before a run with this result of [`Self::with_clients`].
    pub(super) fn warnings(&self, config: &PhaseConfig) -> impl Iterator<Item = String> {
        let configured = self.phase.config.clients;
        let added_clients = (config.clients > configured).then(|| {
            format!(
                "{}: using {} clients instead of {configured}, because each held watch occupies a client",
                config.name, config.clients
            )
        });
        added_clients.into_iter().chain(self.late_start_warning())
    }

    /// Predicts whether watches start too late, because they only get their share of the rate.
    fn late_start_warning(&self) -> Option<String> {
        let PreparedPhase {
            config, generators, ..
        } = self.phase;
        if generators.len() < 2 || !config.pacing.is_open_loop() {
            return None;
        }
        let seconds_of = |index: f64| Some(config.pacing.time_of_ns(index)? as f64 / 1e9);
        let by_total = config.total.and_then(|total| seconds_of(total as f64));
        let by_duration = config.duration.map(|duration| duration.as_secs_f64());
        let length = by_total.into_iter().chain(by_duration).reduce(f64::min)?;
        let total_shares: f64 = generators.iter().map(|entry| f64::from(entry.shares)).sum();
        // With 1 of 10 shares, a generator gets every tenth request, so its 100th watch is request 990.
        let WatchGenerator { watches, .. } = self.entries.iter().find(|entry| {
            seconds_of(f64::from(entry.watches - 1) * total_shares / f64::from(entry.shares))
                .is_none_or(|last_start| last_start > length * MAX_START_RATIO)
        })?;
        Some(format!(
            "{}: its {watches} held watches start at their share of the rate, so many will be missing for much of the load; \
             raise their `shares`, which stop counting once all have started",
            config.name
        ))
    }

    /// Returns a finding if the phase did not hold all its watches.
    pub(super) fn finding(&self, result: &PhaseResult) -> Option<Finding> {
        let planned = u64::from(self.count());
        let watches = (result.series.iter()).filter(|series| self.series.contains(&series.name));
        let has_errors = watches.clone().any(|series| series.failed > 0);
        let has_waited = watches
            .clone()
            .any(|series| series.counters.get(counter::STREAM_WAITS) > Some(&0));
        let lacked_streams = result.streams().is_exhausted_by_watches || has_waited && !has_errors;
        let duration = match result.end_reason {
            _ if planned == 0 => return None,
            EndReason::Completed => self.phase.config.duration,
            // A benchmark stops some loads on purpose. Their watches are missing only if more time would not have helped.
            EndReason::Interrupted if has_errors || lacked_streams => None,
            // An early end has a finding of its own.
            _ => return None,
        };
        let usage = || result.shards.iter().map(|shard| shard.held_watches);
        let opened: u64 = usage().map(|usage| usage.opened).sum();
        let downtime: f64 = usage().map(|usage| usage.downtime.as_secs_f64()).sum();
        let length = duration.unwrap_or(result.active_period());
        let downtime_ratio = downtime / planned as f64 / length.as_secs_f64();
        let name = &result.name;
        let message = if opened < planned {
            let remedy = if lacked_streams {
                "raise --conns, because the watches occupied all HTTP/2 streams"
            } else if has_errors {
                "check the errors of the watches, and their `shares`"
            } else {
                "raise their `shares`, the rate or the length of the load"
            };
            format!("{name}: only {opened} of {planned} watches were opened; {remedy}")
        } else if downtime_ratio > MAX_DOWNTIME_RATIO {
            format!(
                "{name}: the watches were closed for {:.0}% of the load, because reopening them failed or was followed by \
                 another close; check their errors, and any proxy in front of the server",
                downtime_ratio.min(1.0) * 100.0
            )
        } else {
            return None;
        };
        Some(Finding::error(code::LOAD_WATCHES_NOT_HELD, message))
    }
}

/// Returns `None` unless the source has a limited number of requests.
fn count_requests(source: &mut dyn Source) -> Option<u32> {
    let mut count = 0;
    while u64::from(count) < MAX_REQUESTS {
        let batch = source.next(BATCH_SIZE).ok()?;
        count += batch.count;
        if batch.done || batch.count == 0 {
            return (batch.done && count > 0).then_some(count);
        }
    }
    None
}
