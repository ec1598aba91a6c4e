//! Tests per-request headers, deadlines and arrival times, and the outcomes that sources receive.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
    time::Duration,
};

use http::{HeaderName, HeaderValue};
use kperf_engine::{
    config::{EngineConfig, Pacing, PhaseConfig},
    phase_result::{EndReason, PhaseResult, counter},
    request::{Batch, HeaderColumn, Outcomes, Source, SourceError, SourceFactory, Template},
};

use crate::{
    closed_loop, errors, misbehaving_server::Options, run_with, run_with_config, template,
};

/// A source that provides a single batch and records the outcomes.
struct SingleBatchSource {
    templates: Vec<Template>,
    batch: Batch,
    observed: Arc<Mutex<Vec<Outcomes>>>,
}

impl Source for SingleBatchSource {
    fn templates(&self) -> &[Template] {
        &self.templates
    }
    fn next(&mut self, _: u32) -> Result<Batch, SourceError> {
        Ok(std::mem::take(&mut self.batch))
    }
    fn wants_outcomes(&self) -> bool {
        true
    }
    fn observe(&mut self, outcomes: Outcomes) -> Result<(), SourceError> {
        self.observed.lock().unwrap().push(outcomes);
        Ok(())
    }
}

fn single_batch(
    templates: Vec<Template>,
    batch: Batch,
) -> (SourceFactory, Arc<Mutex<Vec<Outcomes>>>) {
    let observed = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&observed);
    let source: SourceFactory = Arc::new(move |_| {
        Ok(Box::new(SingleBatchSource {
            templates: templates.clone(),
            batch: Batch {
                done: true,
                ..batch.clone()
            },
            observed: Arc::clone(&shared),
        }) as Box<dyn Source>)
    });
    (source, observed)
}

#[test]
fn sends_per_request_headers_and_captures_from_error_responses() {
    for http1 in [false, true] {
        let options = Options {
            http1,
            ..Options::default()
        };
        let mut gone = template("/gone");
        gone.capture = ["header:x-why", "/metadata/continue"]
            .map(String::from)
            .to_vec();
        let values = ["", "mine"].map(HeaderValue::from_static).to_vec();
        let batch = Batch {
            count: 2,
            headers: vec![HeaderColumn {
                name: HeaderName::from_static("x-own"),
                values,
            }],
            ..Batch::default()
        };
        let (source, observed) = single_batch(vec![gone], batch);
        let (result, _) = run_with(options, 1, &closed_loop(100, 1), &source);
        assert_eq!(errors(&result), [("http/410", 2)]);
        let observed = observed.lock().unwrap();
        let failures: Vec<&str> = observed
            .iter()
            .flat_map(|outcomes| outcomes.failure.clone())
            .collect();
        assert_eq!(failures, ["http", "http"]);
        let captured = observed
            .iter()
            .flat_map(|outcomes| outcomes.arena.clone())
            .collect();
        let captured = String::from_utf8(captured).unwrap();
        assert_eq!(captured, r#"["expired",null]["expired","mine"]"#);
    }
}

#[test]
fn per_request_deadline_overrides_phase_deadline() {
    let batch = Batch {
        count: 2,
        template: vec![0, 1],
        deadline_ms: vec![50, 0],
        ..Batch::default()
    };
    let (source, observed) = single_batch(vec![template("/stall"), template("/a")], batch);
    let (result, _) = run_with(Options::default(), 1, &closed_loop(100, 1), &source);
    assert_eq!(
        errors(&result),
        [("connection/request deadline exceeded", 1)]
    );
    assert_eq!(result.series[1].succeeded, 1);
    let observed = observed.lock().unwrap();
    let failures: Vec<&str> = observed
        .iter()
        .flat_map(|outcomes| outcomes.failure.clone())
        .collect();
    assert_eq!(failures, ["timeout", ""]);
    // The phase's deadline would be 30 seconds.
    let service_ns = result.series[0].service_time.min();
    assert!(
        (49_000_000..20_000_000_000).contains(&service_ns),
        "{service_ns}"
    );
}

#[test]
fn unsent_request_has_no_service_time() {
    let options = Options {
        max_streams: Some(1),
        ..Options::default()
    };
    let batch = Batch {
        count: 2,
        deadline_ms: vec![0, 100],
        ..Batch::default()
    };
    let (source, observed) = single_batch(vec![template("/stall")], batch);
    let set_deadline = |config: &mut EngineConfig| config.deadline = Some(Duration::from_secs(2));
    let (result, _) = run_with_config(options, 1, set_deadline, &closed_loop(100, 2), &source);
    let series = &result.series[0];
    assert_eq!((series.failed, series.response_time.len()), (2, 2));
    assert_eq!(series.service_time.len(), 1);
    assert_eq!(observed.lock().unwrap()[0].service_ns[0], 0);
}

const THINK_TIME_NS: u64 = 5_000_000;

/// A source that sends each request `THINK_TIME_NS` after the previous response.
struct ThinkTimeSource {
    templates: Vec<Template>,
    remaining: u32,
    last_ns: u64,
    next_ns: Option<u64>,
    is_ready: bool,
}

impl Source for ThinkTimeSource {
    fn templates(&self) -> &[Template] {
        &self.templates
    }
    fn next(&mut self, _: u32) -> Result<Batch, SourceError> {
        let count = u32::from(std::mem::take(&mut self.is_ready));
        self.remaining -= count;
        Ok(Batch {
            count,
            done: self.remaining == 0,
            ..Batch::default()
        })
    }
    fn wants_outcomes(&self) -> bool {
        true
    }
    fn observe(&mut self, outcomes: Outcomes) -> Result<(), SourceError> {
        assert_eq!(outcomes.count, 1);
        self.last_ns += outcomes.service_ns[0] + THINK_TIME_NS;
        self.next_ns = Some(self.last_ns);
        self.is_ready = true;
        Ok(())
    }
    fn owns_arrivals(&self) -> bool {
        true
    }
    fn schedule(&mut self, _: u32) -> Result<Vec<u64>, SourceError> {
        Ok(self.next_ns.take().into_iter().collect())
    }
}

#[test]
fn scheduled_send_time_can_depend_on_previous_response() {
    let source: SourceFactory = Arc::new(|_| {
        Ok(Box::new(ThinkTimeSource {
            templates: vec![template("/a")],
            remaining: 5,
            last_ns: 0,
            next_ns: Some(0),
            is_ready: true,
        }) as Box<dyn Source>)
    });
    let raw = |config: &mut EngineConfig| config.raw = true;
    let (result, _) = run_with_config(Options::default(), 1, raw, &closed_loop(100, 1), &source);
    assert_eq!(errors(&result), []);
    let scheduled = result.raw.unwrap().scheduled;
    assert_eq!(scheduled.len(), 5);
    for pair in scheduled.windows(2) {
        let gap = pair[1].duration_since(pair[0]).unwrap();
        assert!(gap >= Duration::from_nanos(THINK_TIME_NS), "{gap:?}");
    }
}

/// A source with a fixed number of requests and, optionally, their arrival times.
#[derive(Clone, Default)]
struct TraceSource {
    templates: Vec<Template>,
    requests: u32,
    /// The error to return when the requests are exhausted.
    failure: Option<SourceError>,
    times_ns: VecDeque<u64>,
    /// If true, each outcome makes one more arrival time available.
    is_reactive: bool,
    has_observed: bool,
}

impl Source for TraceSource {
    fn templates(&self) -> &[Template] {
        &self.templates
    }
    fn next(&mut self, limit: u32) -> Result<Batch, SourceError> {
        let count = limit.min(self.requests);
        self.requests -= count;
        match &self.failure {
            Some(failure) if count == 0 => Err(failure.clone()),
            failure => Ok(Batch {
                count,
                done: self.requests == 0 && failure.is_none(),
                ..Batch::default()
            }),
        }
    }
    fn wants_outcomes(&self) -> bool {
        self.is_reactive
    }
    fn observe(&mut self, _: Outcomes) -> Result<(), SourceError> {
        self.has_observed = true;
        Ok(())
    }
    fn owns_arrivals(&self) -> bool {
        self.failure.is_none()
    }
    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, SourceError> {
        let limit = if self.is_reactive {
            usize::from(std::mem::take(&mut self.has_observed))
        } else {
            limit as usize
        };
        let count = limit.min(self.times_ns.len());
        Ok(self.times_ns.drain(..count).collect())
    }
}

impl TraceSource {
    fn factory(self) -> SourceFactory {
        Arc::new(move |_| Ok(Box::new(self.clone()) as Box<dyn Source>))
    }

    fn run(self, phase: &PhaseConfig) -> PhaseResult {
        run_with(Options::default(), 1, phase, &self.factory()).0
    }
}

#[test]
fn source_failure_between_scheduled_sends_fails_phase() {
    let trap = SourceError {
        code: "trap".to_owned(),
        message: "unreachable".to_owned(),
    };
    let source = TraceSource {
        templates: vec![template("/a")],
        requests: 5,
        failure: Some(trap.clone()),
        ..TraceSource::default()
    };
    let result = source.run(&PhaseConfig {
        pacing: Pacing::OpenLoop {
            rate_per_sec: 100.0,
        },
        ..closed_loop(1000, 4)
    });
    assert_eq!(result.end_reason, EndReason::Failed(trap));
    assert_eq!(result.series[0].succeeded, 5);
}

#[test]
fn still_polls_source_for_send_times_after_prefetching_all_requests() {
    // There are more requests than arrival times, so the phase ends with the last response.
    let source = TraceSource {
        templates: vec![template("/a")],
        requests: 8,
        times_ns: (0..5).collect(),
        is_reactive: true,
        has_observed: true,
        ..TraceSource::default()
    };
    let result = source.run(&closed_loop(100, 2));
    assert_eq!(result.end_reason, EndReason::Completed);
    assert_eq!(result.series[0].succeeded, 5);
}

/// A source that reacts to outcomes, takes 2 ms per call, and sends bursts of 400 requests one second apart.
struct SlowBurstSource {
    templates: Vec<Template>,
    times_ns: VecDeque<u64>,
}

impl Source for SlowBurstSource {
    fn templates(&self) -> &[Template] {
        &self.templates
    }
    fn next(&mut self, count: u32) -> Result<Batch, SourceError> {
        std::thread::sleep(Duration::from_millis(2));
        Ok(Batch {
            count,
            ..Batch::default()
        })
    }
    fn wants_outcomes(&self) -> bool {
        true
    }
    fn observe(&mut self, _: Outcomes) -> Result<(), SourceError> {
        Ok(())
    }
    fn owns_arrivals(&self) -> bool {
        true
    }
    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, SourceError> {
        let count = self.times_ns.len().min(limit as usize);
        Ok(self.times_ns.drain(..count).collect())
    }
}

#[test]
fn prefetches_requests_before_a_burst() {
    let starved = |requests: u64| {
        let factory: SourceFactory = Arc::new(move |_| {
            Ok(Box::new(SlowBurstSource {
                templates: vec![template("/a")],
                times_ns: (0..requests)
                    .map(|index| index / 400 * 1_000_000_000)
                    .collect(),
            }) as Box<dyn Source>)
        });
        let (result, _) = run_with(Options::default(), 1, &closed_loop(requests, 400), &factory);
        assert_eq!(result.series[0].succeeded, requests);
        result.counters[counter::FEED_STARVED]
    };
    assert_eq!(
        starved(400),
        0,
        "the burst at the start of the phase must be prefetched"
    );
    // Without prefetching, a burst waits for 24 calls. A busy machine may not complete all prefetch calls in time.
    assert!((0..10).any(|_| starved(800) < 20));
}

#[test]
fn counts_unsent_replay_requests_as_dropped() {
    let source = TraceSource {
        templates: vec![template("/slow")],
        requests: u32::MAX,
        times_ns: (0..20_000).map(|number| number * 10_000).collect(),
        ..TraceSource::default()
    };
    let result = source.run(&PhaseConfig {
        duration: Some(Duration::from_millis(300)),
        total: None,
        ..closed_loop(1, 1)
    });
    assert_eq!(result.counters[counter::SCHEDULED], 20_000);
    let sent = result.series[0].sent;
    assert_eq!(result.counters[counter::DROPPED], 20_000 - sent);
}

#[test]
fn counts_bytes_received_by_request_that_times_out() {
    let source = TraceSource {
        templates: vec![template("/watch-open")],
        requests: 1,
        times_ns: VecDeque::from([0]),
        ..TraceSource::default()
    };
    let set_deadline = |config: &mut EngineConfig| config.deadline = Some(Duration::from_secs(1));
    let source = source.factory();
    let (result, _) = run_with_config(
        Options::default(),
        1,
        set_deadline,
        &closed_loop(1, 1),
        &source,
    );
    assert_eq!(
        errors(&result),
        [("connection/request deadline exceeded", 1)]
    );
    assert!(result.series[0].received_bytes > 0);
}
