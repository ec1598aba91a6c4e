//! Tests how often the engine polls a source that has no requests. A busy machine only lowers the counts.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::{Duration, Instant},
};

use kperf_engine::request::{Batch, Outcomes, Source, SourceError, SourceFactory, Template};

use crate::{closed_loop, misbehaving_server::Options, run_with, template};

const IDLE_TIME: Duration = Duration::from_secs(1);
/// Polling starts up to 200 ms before an arrival if a call was slow, which a busy machine can cause.
const EARLY_PERIOD: Duration = Duration::from_millis(700);

#[derive(Clone, Copy, PartialEq)]
enum Behaviour {
    /// Returns one request when the clock says so.
    ReadsClock,
    /// The same, and announces the time of the request.
    ReadsClockWithSchedule,
    /// Returns one request for a later time at once, and then waits for its outcome, as `kubelets` does.
    AwaitsOutcome,
}

struct IdleSource {
    templates: Vec<Template>,
    behaviour: Behaviour,
    ready_at: Option<Instant>,
    time_ns: Option<u64>,
    count_until: Instant,
    empty_polls: Arc<AtomicU32>,
}

impl Source for IdleSource {
    fn templates(&self) -> &[Template] {
        &self.templates
    }
    fn next(&mut self, _: u32) -> Result<Batch, SourceError> {
        let is_ready = self.ready_at.take_if(|at| *at <= Instant::now()).is_some();
        if !is_ready && Instant::now() < self.count_until {
            self.empty_polls.fetch_add(1, Ordering::Relaxed);
        }
        Ok(Batch {
            count: u32::from(is_ready),
            ..Batch::default()
        })
    }
    fn wants_outcomes(&self) -> bool {
        self.behaviour == Behaviour::AwaitsOutcome
    }
    fn observe(&mut self, _: Outcomes) -> Result<(), SourceError> {
        self.ready_at = Some(Instant::now());
        self.time_ns = Some(IDLE_TIME.as_nanos() as u64);
        Ok(())
    }
    fn owns_arrivals(&self) -> bool {
        self.behaviour != Behaviour::ReadsClock
    }
    fn schedule(&mut self, _: u32) -> Result<Vec<u64>, SourceError> {
        Ok(self.time_ns.take().into_iter().collect())
    }
}

/// Sends `total` requests. Returns the number of polls in the [`EARLY_PERIOD`] that found no request.
fn count_early_polls(behaviour: Behaviour, total: u64) -> u32 {
    let empty_polls = Arc::new(AtomicU32::new(0));
    let shared = Arc::clone(&empty_polls);
    let source: SourceFactory = Arc::new(move |_| {
        let delay = match behaviour {
            Behaviour::AwaitsOutcome => Duration::ZERO,
            Behaviour::ReadsClock | Behaviour::ReadsClockWithSchedule => IDLE_TIME,
        };
        Ok(Box::new(IdleSource {
            templates: vec![template("/a")],
            behaviour,
            ready_at: Some(Instant::now() + delay),
            time_ns: Some(IDLE_TIME.as_nanos() as u64),
            count_until: Instant::now() + EARLY_PERIOD,
            empty_polls: Arc::clone(&shared),
        }) as Box<dyn Source>)
    });
    let (result, _) = run_with(Options::default(), 1, &closed_loop(total, 1), &source);
    assert_eq!(result.series[0].succeeded, total);
    empty_polls.load(Ordering::Relaxed)
}

#[test]
fn source_that_reads_a_clock_is_polled_with_backoff() {
    // One poll per millisecond would be 700 polls.
    let polls = count_early_polls(Behaviour::ReadsClock, 1);
    assert!(polls < 70, "{polls}");
}

#[test]
fn source_with_a_schedule_is_not_polled_until_its_next_arrival() {
    for (behaviour, total) in [
        (Behaviour::ReadsClockWithSchedule, 1),
        (Behaviour::AwaitsOutcome, 2),
    ] {
        // Backoff alone would poll about 50 times.
        let polls = count_early_polls(behaviour, total);
        assert!(polls <= 5, "{polls}");
    }
}
