//! Tests workflows and expected statuses.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use kperf_engine::{
    Engine, StopSignal,
    config::{PhaseConfig, Protocol},
    phase_result::{EndReason, PhaseResult, counter},
    request::{
        Batch, ExpectedStatuses, NextStep, Source, SourceError, SourceFactory, StepOutcome,
        Template,
    },
    weighted_mix::Mix,
};

use crate::{
    closed_loop, config, count, errors,
    misbehaving_server::{Options, Server},
    repeat, run_with, run_with_config, template,
};

/// Sends its templates in order, and fails an iteration at its first failed step.
#[derive(Clone)]
struct Steps {
    templates: Vec<Template>,
    think_time: Duration,
    next_tag: u64,
    /// The tag and template of each finished step.
    finished: Arc<Mutex<Vec<(u64, u32)>>>,
}

impl Steps {
    fn new(paths: &[&'static str], think_time: Duration) -> Self {
        let step = |path: &&'static str| Template {
            workflow: Some("flow".to_owned()),
            ..template(path)
        };
        Self {
            templates: paths.iter().map(step).collect(),
            think_time,
            next_tag: 0,
            finished: Arc::default(),
        }
    }

    fn factory(&self) -> SourceFactory {
        let steps = self.clone();
        Arc::new(move |_| Ok(Box::new(steps.clone())))
    }
}

impl Source for Steps {
    fn templates(&self) -> &[Template] {
        &self.templates
    }

    fn next(&mut self, limit: u32) -> Result<Batch, SourceError> {
        let first = self.next_tag;
        self.next_tag += u64::from(limit);
        Ok(Batch {
            count: limit,
            tag: (first..self.next_tag).collect(),
            ..Batch::default()
        })
    }

    fn advance(&mut self, outcome: &StepOutcome<'_>) -> Result<NextStep, SourceError> {
        self.finished
            .lock()
            .unwrap()
            .push((outcome.tag, outcome.template));
        let next = outcome.template + 1;
        Ok(if !outcome.failure.is_empty() {
            NextStep::Fail(outcome.failure.to_owned())
        } else if next as usize == self.templates.len() {
            NextStep::Succeed
        } else {
            let request = Batch {
                count: 1,
                template: vec![next],
                tag: vec![outcome.tag],
                ..Batch::default()
            };
            NextStep::Send {
                request,
                delay: self.think_time,
            }
        })
    }
}

/// The numbers of started, succeeded and failed iterations.
fn iterations(result: &PhaseResult) -> (u64, u64, u64) {
    let workflow = &result.workflows[0];
    (workflow.sent, workflow.succeeded, workflow.failed)
}

#[test]
fn client_finishes_an_iteration_before_it_starts_the_next() {
    let steps = Steps::new(&["/a", "/b", "/c"], Duration::ZERO);
    let (result, _) = run_with(Options::default(), 1, &closed_loop(2, 1), &steps.factory());
    assert_eq!(
        *steps.finished.lock().unwrap(),
        [(0, 0), (0, 1), (0, 2), (1, 0), (1, 1), (1, 2)]
    );
    assert_eq!(iterations(&result), (2, 2, 0));
    assert_eq!(count(&result, counter::SENT), 6);
    assert_eq!(count(&result, counter::FOLLOW_UP_STEPS), 4);
}

#[test]
fn think_time_counts_towards_the_workflow_latency() {
    let think_time = Duration::from_millis(50);
    let steps = Steps::new(&["/a", "/b"], think_time);
    let (result, _) = run_with(Options::default(), 2, &closed_loop(8, 4), &steps.factory());
    assert_eq!(iterations(&result), (8, 8, 0));
    assert!(Duration::from_nanos(result.workflows[0].service_time.min()) >= think_time);
}

#[test]
fn only_timeouts_among_failed_iterations_have_a_latency() {
    for (path, reason, latencies) in [("/missing", "http", 0), ("/stall", "timeout", 2)] {
        let steps = Steps::new(&[path, "/a"], Duration::ZERO);
        let deadline = Duration::from_millis(if latencies > 0 { 50 } else { 30_000 });
        let (result, _) = run_with_config(
            Options::default(),
            1,
            |config| config.deadline = Some(deadline),
            &closed_loop(2, 2),
            &steps.factory(),
        );
        assert_eq!(iterations(&result), (2, 0, 2));
        assert_eq!(result.workflows[0].errors[reason], 2);
        assert_eq!(result.workflows[0].response_time.len(), latencies);
    }
}

#[test]
fn interruption_cuts_a_think_time_short() {
    let steps = Steps::new(&["/a", "/b"], Duration::from_secs(3600));
    let server = Server::start(Options::default());
    let mut engine = Engine::connect(server.target(), config(1, Protocol::Http2)).unwrap();
    let stop = StopSignal::new();
    let result = engine.run(&closed_loop(10, 1), &steps.factory(), &stop, &mut |_| {
        if !steps.finished.lock().unwrap().is_empty() {
            stop.stop();
        }
    });
    assert_eq!(result.end_reason, EndReason::Interrupted);
    assert_eq!(iterations(&result), (1, 0, 0));
    assert_eq!(count(&result, counter::SENT), 1);
}

#[test]
fn think_time_beyond_the_end_of_the_phase_occupies_its_client_until_the_end() {
    let steps = Steps::new(&["/a", "/b"], Duration::from_secs(3600));
    let phase = PhaseConfig {
        total: None,
        duration: Some(Duration::from_secs(1)),
        ..closed_loop(0, 2)
    };
    let (result, _) = run_with(Options::default(), 1, &phase, &steps.factory());
    assert_eq!(iterations(&result), (2, 0, 0));
    assert_eq!(count(&result, counter::SENT), 2);
}

#[test]
fn steps_of_a_mix_stay_in_their_own_source() {
    let (plain, steps) = (
        repeat(vec![template("/a")]),
        Steps::new(&["/b", "/c"], Duration::ZERO).factory(),
    );
    let mix: SourceFactory = Arc::new(move |shard| {
        let sources = vec![(1, plain(shard)?), (1, steps(shard)?)];
        Ok(Box::new(Mix::new(sources, 7, shard.shard)?))
    });
    let (result, _) = run_with(Options::default(), 2, &closed_loop(100, 4), &mix);
    let (started, succeeded, _) = iterations(&result);
    assert!(started > 0 && started == succeeded);
    let sent: Vec<u64> = result.series.iter().map(|series| series.sent).collect();
    assert_eq!(sent, [100 - started, started, started]);
}

#[test]
fn only_expected_statuses_are_successes_and_are_not_retried() {
    let expecting = |path| Template {
        expect: Some(ExpectedStatuses::new([404, 429]).unwrap()),
        ..template(path)
    };
    let source = repeat(vec![
        expecting("/missing"),
        expecting("/busy"),
        expecting("/a"),
    ]);
    let phase = PhaseConfig {
        max_retries: 3,
        ..closed_loop(6, 1)
    };
    let (result, _) = run_with(Options::default(), 1, &phase, &source);
    assert_eq!(errors(&result), [("http/200", 2)]);
    assert_eq!(count(&result, counter::RETRIES), 0);
    for (series, status) in result.series.iter().zip([404, 429]) {
        assert_eq!(series.counters[counter::status(status)], 2);
        assert_eq!(series.response_time.len(), 2);
    }
}
