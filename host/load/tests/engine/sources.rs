//! Tests per-request headers, deadlines and arrival times, and the outcomes that sources receive.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
    time::Duration,
};

use http::{HeaderName, HeaderValue};
use kperf_load::{
    plan::{EngineConfig, Pace, PhasePlan},
    request::{Batch, HeaderColumn, Outcomes, Source, SourceError, SourceFactory, Template},
    result::{Ended, PhaseResult, counter},
};

use crate::{errors, plan, run_changed, run_with, server::Options, template};

/// A source that provides a single batch and records the outcomes.
struct Once {
    templates: Vec<Template>,
    batch: Batch,
    heard: Arc<Mutex<Vec<Outcomes>>>,
}

impl Source for Once {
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
        self.heard.lock().unwrap().push(outcomes);
        Ok(())
    }
}

fn once(templates: Vec<Template>, batch: Batch) -> (SourceFactory, Arc<Mutex<Vec<Outcomes>>>) {
    let heard = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&heard);
    let source: SourceFactory = Arc::new(move |_| {
        Ok(Box::new(Once {
            templates: templates.clone(),
            batch: Batch {
                done: true,
                ..batch.clone()
            },
            heard: Arc::clone(&shared),
        }) as Box<dyn Source>)
    });
    (source, heard)
}

#[test]
fn a_request_brings_its_header_and_a_failure_has_values() {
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
        let (source, heard) = once(vec![gone], batch);
        let (result, _) = run_with(options, 1, &plan(100, 1), &source);
        assert_eq!(errors(&result), [("http/410", 2)]);
        let heard = heard.lock().unwrap();
        let failures: Vec<&str> = heard.iter().flat_map(|o| o.failure.clone()).collect();
        assert_eq!(failures, ["http", "http"]);
        let captured = heard.iter().flat_map(|o| o.arena.clone()).collect();
        let captured = String::from_utf8(captured).unwrap();
        assert_eq!(captured, r#"["expired",null]["expired","mine"]"#);
    }
}

#[test]
fn a_request_is_given_up_at_its_own_deadline() {
    let batch = Batch {
        count: 2,
        template: vec![0, 1],
        deadline_ms: vec![50, 0],
        ..Batch::default()
    };
    let (source, heard) = once(vec![template("/stall"), template("/a")], batch);
    let (result, _) = run_with(Options::default(), 1, &plan(100, 1), &source);
    assert_eq!(
        errors(&result),
        [("connection/request deadline exceeded", 1)]
    );
    assert_eq!(result.series[1].succeeded, 1);
    let heard = heard.lock().unwrap();
    let failures: Vec<&str> = heard.iter().flat_map(|o| o.failure.clone()).collect();
    assert_eq!(failures, ["timeout", ""]);
    // The phase's deadline would be 30 seconds.
    let took = result.series[0].service_time.min();
    assert!((49_000_000..20_000_000_000).contains(&took), "{took}");
}

#[test]
fn a_request_that_never_left_has_no_service_time() {
    let options = Options {
        max_streams: Some(1),
        ..Options::default()
    };
    let batch = Batch {
        count: 2,
        deadline_ms: vec![0, 100],
        ..Batch::default()
    };
    let (source, heard) = once(vec![template("/stall")], batch);
    let short = |config: &mut EngineConfig| config.deadline = Some(Duration::from_secs(2));
    let (result, _) = run_changed(options, 1, short, &plan(100, 2), &source);
    let series = &result.series[0];
    assert_eq!((series.failed, series.response_time.len()), (2, 2));
    assert_eq!(series.service_time.len(), 1);
    assert_eq!(heard.lock().unwrap()[0].service_ns[0], 0);
}

const PAUSE_NS: u64 = 5_000_000;

/// A source that sends each request `THINK_TIME_NS` after the previous response.
struct Thinker {
    templates: Vec<Template>,
    left: u32,
    last_ns: u64,
    next_ns: Option<u64>,
    is_ready: bool,
}

impl Source for Thinker {
    fn templates(&self) -> &[Template] {
        &self.templates
    }
    fn next(&mut self, _: u32) -> Result<Batch, SourceError> {
        let count = u32::from(std::mem::take(&mut self.is_ready));
        self.left -= count;
        Ok(Batch {
            count,
            done: self.left == 0,
            ..Batch::default()
        })
    }
    fn wants_outcomes(&self) -> bool {
        true
    }
    fn observe(&mut self, outcomes: Outcomes) -> Result<(), SourceError> {
        assert_eq!(outcomes.count, 1);
        self.last_ns += outcomes.service_ns[0] + PAUSE_NS;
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
fn the_next_time_may_depend_on_an_answer() {
    let source: SourceFactory = Arc::new(|_| {
        Ok(Box::new(Thinker {
            templates: vec![template("/a")],
            left: 5,
            last_ns: 0,
            next_ns: Some(0),
            is_ready: true,
        }) as Box<dyn Source>)
    });
    let raw = |config: &mut EngineConfig| config.raw = true;
    let (result, _) = run_changed(Options::default(), 1, raw, &plan(100, 1), &source);
    assert_eq!(errors(&result), []);
    let intended = result.raw.unwrap().intended;
    assert_eq!(intended.len(), 5);
    for pair in intended.windows(2) {
        let pause = pair[1].duration_since(pair[0]).unwrap();
        assert!(pause >= Duration::from_nanos(PAUSE_NS), "{pause:?}");
    }
}

/// A source with a fixed number of requests and, optionally, their arrival times.
#[derive(Clone, Default)]
struct Trace {
    templates: Vec<Template>,
    requests: u32,
    /// The error to return when the requests are exhausted.
    failure: Option<SourceError>,
    times_ns: VecDeque<u64>,
    /// If true, each outcome makes one more arrival time available.
    is_reactive: bool,
    has_heard: bool,
}

impl Source for Trace {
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
        self.has_heard = true;
        Ok(())
    }
    fn owns_arrivals(&self) -> bool {
        self.failure.is_none()
    }
    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, SourceError> {
        let limit = if self.is_reactive {
            usize::from(std::mem::take(&mut self.has_heard))
        } else {
            limit as usize
        };
        let count = limit.min(self.times_ns.len());
        Ok(self.times_ns.drain(..count).collect())
    }
}

impl Trace {
    fn factory(self) -> SourceFactory {
        Arc::new(move |_| Ok(Box::new(self.clone()) as Box<dyn Source>))
    }

    fn run(self, plan: &PhasePlan) -> PhaseResult {
        run_with(Options::default(), 1, plan, &self.factory()).0
    }
}

#[test]
fn a_source_that_fails_between_two_arrivals_ends_the_phase() {
    let trap = SourceError {
        code: "trap".to_owned(),
        message: "unreachable".to_owned(),
    };
    let source = Trace {
        templates: vec![template("/a")],
        requests: 5,
        failure: Some(trap.clone()),
        ..Trace::default()
    };
    let result = source.run(&PhasePlan {
        pace: Pace::Open {
            rate_per_sec: 100.0,
        },
        ..plan(1000, 4)
    });
    assert_eq!(result.ended, Ended::Failed(trap));
    assert_eq!(result.series[0].succeeded, 5);
}

#[test]
fn the_next_time_may_depend_on_an_answer_when_all_requests_are_there() {
    // There are more requests than arrival times, so the phase ends with the last response.
    let source = Trace {
        templates: vec![template("/a")],
        requests: 8,
        times_ns: (0..5).collect(),
        is_reactive: true,
        has_heard: true,
        ..Trace::default()
    };
    let result = source.run(&plan(100, 2));
    assert_eq!(result.ended, Ended::Completed);
    assert_eq!(result.series[0].succeeded, 5);
}

/// A source that reacts to outcomes, takes 2 ms per call, and sends bursts of 400 requests one second apart.
struct SlowBursts {
    templates: Vec<Template>,
    times_ns: VecDeque<u64>,
}

impl Source for SlowBursts {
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
fn the_requests_of_a_burst_are_fetched_before_it_is_due() {
    let starved = |requests: u64| {
        let factory: SourceFactory = Arc::new(move |_| {
            Ok(Box::new(SlowBursts {
                templates: vec![template("/a")],
                times_ns: (0..requests).map(|at| at / 400 * 1_000_000_000).collect(),
            }) as Box<dyn Source>)
        });
        let (result, _) = run_with(Options::default(), 1, &plan(requests, 400), &factory);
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
fn all_arrivals_of_a_replay_count_that_were_due() {
    let source = Trace {
        templates: vec![template("/slow")],
        requests: u32::MAX,
        times_ns: (0..20_000).map(|number| number * 10_000).collect(),
        ..Trace::default()
    };
    let result = source.run(&PhasePlan {
        duration: Some(Duration::from_millis(300)),
        total: None,
        ..plan(1, 1)
    });
    assert_eq!(result.counters[counter::INTENDED], 20_000);
    let sent = result.series[0].sent;
    assert_eq!(result.counters[counter::DROPPED], 20_000 - sent);
}

#[test]
fn what_came_of_an_answer_before_its_deadline_counts() {
    let source = Trace {
        templates: vec![template("/watch-open")],
        requests: 1,
        times_ns: VecDeque::from([0]),
        ..Trace::default()
    };
    let second = |config: &mut EngineConfig| config.deadline = Some(Duration::from_secs(1));
    let source = source.factory();
    let (result, _) = run_changed(Options::default(), 1, second, &plan(1, 1), &source);
    assert_eq!(
        errors(&result),
        [("connection/request deadline exceeded", 1)]
    );
    assert!(result.series[0].received_bytes > 0);
}
