//! Predicts whether the held watches of a phase occupy all HTTP/2 streams, so that other requests have to wait.
//!
//! Only generators know how many watches they hold, so a second instance of each generates requests that are never sent.

use std::{
    cmp::Reverse,
    collections::{BinaryHeap, VecDeque},
    time::{Duration, Instant},
};

use kperf_engine::{
    config::{Growth, PhaseConfig},
    request::{ExchangeKind, Source},
    weighted_mix::Mix,
};
use kperf_generator::SharedInstances;
use kperf_runtime::OpenContext;
use tracing::subscriber::NoSubscriber;

use super::PreparedPhase;
use crate::load::{
    generator_request_source::{SAMPLE_LABEL, WeightedGenerator},
    workflow_sampling::simulate_successes,
};

/// Limits of the prediction. If watches exhaust the streams only later, the self-check reports it after the run.
pub(super) const MAX_REQUESTS: u64 = 100_000;
const MAX_TIME: Duration = Duration::from_secs(2);
pub(super) const BATCH_SIZE: u32 = 256;

/// Returns a warning if a request of the phase will be scheduled while held watches occupy all streams.
pub(super) fn warning(phase: &PreparedPhase, conns: u32, max_streams: u32) -> Option<String> {
    let streams = u64::from(conns) * u64::from(max_streams);
    let adds_connections = phase.config.growth == Growth::ClientsAndConnections;
    // A client uses one stream at most.
    if adds_connections || max_streams == 0 || u64::from(phase.config.clients) <= streams {
        return None;
    }
    // The generators' messages would repeat those of the run.
    let demand = tracing::subscriber::with_default(NoSubscriber::new(), || {
        Some(peak_stream_demand(&mut open(phase)?, &phase.config))
    })?;
    (demand > streams).then(|| {
        format!(
            "{}: long-running watches will occupy all HTTP/2 streams (the server allows {max_streams} per connection, and \
             --conns is {conns}), so other requests will wait for a stream; use --conns {} to give every client a stream",
            phase.config.name,
            phase.config.clients.div_ceil(max_streams),
        )
    })
}

/// The generator gets no files, because reading a log twice is too expensive.
pub(super) fn open_sample(
    entry: &WeightedGenerator,
    instances: &mut SharedInstances,
) -> Option<Box<dyn Source>> {
    let context = OpenContext {
        shards: 1,
        labels: vec![SAMPLE_LABEL.into()],
        ..OpenContext::default()
    };
    Some(Box::new(entry.open(context, instances).ok()?))
}

/// Opens the generators of a phase. `None` if they hold no watches.
fn open(phase: &PreparedPhase) -> Option<Mix> {
    let mut instances = SharedInstances::default();
    let generators = phase.generators.iter();
    let sources = generators.map(|entry| Some((entry.shares, open_sample(entry, &mut instances)?)));
    let mix = Mix::new(sources.collect::<Option<_>>()?, 0, 0).ok()?;
    let mut kinds = mix.templates().iter().map(|template| template.kind);
    kinds
        .any(|kind| matches!(kind, ExchangeKind::Watch { .. }))
        .then_some(mix)
}

/// The highest number of streams needed at once, if the server responded instantly: the held watches, and one more request.
fn peak_stream_demand(source: &mut dyn Source, phase: &PhaseConfig) -> u64 {
    let started = Instant::now();
    let total = phase.total.unwrap_or(u64::MAX).min(MAX_REQUESTS);
    let end_ns = phase
        .duration
        .map_or(u128::MAX, |duration| duration.as_nanos());
    let (mut watch_ends_ns, mut arrivals_ns) = (BinaryHeap::new(), VecDeque::new());
    let (mut index, mut peak) = (0, 0);
    while started.elapsed() < MAX_TIME
        && let Ok(batch) = source.next(BATCH_SIZE)
    {
        for row in batch.rows() {
            let scheduled_ns = if source.owns_arrivals() {
                next_arrival(source, &mut arrivals_ns)
            } else if phase.pacing.is_open_loop() {
                phase.pacing.time_of_ns(index as f64)
            } else {
                Some(0)
            };
            let scheduled_ns = scheduled_ns.map_or(u128::MAX, u128::from);
            if scheduled_ns >= end_ns || index >= total || peak >= u64::from(phase.clients) {
                return peak;
            }
            index += 1;
            while watch_ends_ns
                .peek()
                .is_some_and(|Reverse(end_ns)| *end_ns <= scheduled_ns)
            {
                watch_ends_ns.pop();
            }
            peak = peak.max(watch_ends_ns.len() as u64 + 1);
            let template = source.templates().get(row.template as usize);
            if let Some(ExchangeKind::Watch { hold }) = template.map(|template| template.kind) {
                let row_hold_ms = batch.hold_ms.get(row.index).filter(|ms| **ms > 0);
                let hold = row_hold_ms.map_or(hold, |ms| Duration::from_millis(*ms));
                watch_ends_ns.push(Reverse(scheduled_ns + hold.as_nanos()));
            }
        }
        if batch.done || batch.count == 0 {
            break;
        }
        // A watch may start only after the response to a list.
        if source.wants_outcomes() {
            let outcomes = simulate_successes(source, &batch);
            if source.observe(outcomes).is_err() {
                break;
            }
        }
    }
    peak
}

fn next_arrival(source: &mut dyn Source, times_ns: &mut VecDeque<u64>) -> Option<u64> {
    if times_ns.is_empty() {
        times_ns.extend(source.schedule(BATCH_SIZE).ok()?);
    }
    times_ns.pop_front()
}
