use Cause::{ApiServer, Cpu, Idle, RateLimit, Retries, Workers};
use Causes::{Candidates, Decided};

use super::*;
use crate::activity::ApiTime;

/// 100 objects in 20 s. Each takes four requests of 4 ms, and 20 ms of the only worker.
fn healthy() -> ControllerResults {
    let queue = Queue {
        name: "widget".to_owned(),
        is_selected: true,
        adds: 200.0,
        queued_seconds: 0.1,
        reconciles: 200.0,
        work_seconds: 2.0,
        failed_reconciles: Some(0.0),
        max_workers: Some(1.0),
        ..Queue::default()
    };
    let activity = Activity {
        seconds: 20.0,
        objects: 100.0,
        queues: vec![queue],
        cpu_seconds: Some(0.4),
        cores: Some(2.0),
        requests: Some(400.0),
        api_time: Some(ApiTime {
            seconds: 1.6,
            requests: 400.0,
            is_upper_bound: false,
        }),
        ..Activity::default()
    };
    ControllerResults {
        activity,
        delay: Delay::default(),
        step: None,
    }
    .delayed(0.015, 0.02, 0.04)
}

/// The worker spends 150 ms per object on something that no metric shows, and keeps up.
fn slow_reconciles() -> ControllerResults {
    let mut period = healthy().delayed(0.15, 0.16, 0.2);
    (
        period.activity.queues[0].work_seconds,
        period.activity.seconds,
    ) = (17.0, 40.0);
    period
}

/// The same reconciles, with a backlog.
fn saturated() -> ControllerResults {
    let mut period = slow_reconciles().delayed(0.15, 2.0, 4.0);
    (
        period.activity.queues[0].queued_seconds,
        period.activity.seconds,
    ) = (180.0, 20.0);
    period
}

impl ControllerResults {
    fn delayed(mut self, min: f64, median: f64, max: f64) -> Self {
        let mean = median.max(max / 20.0);
        self.delay = Delay {
            per_object: mean,
            min,
            median,
            mean,
            max,
            has_unfinished: false,
            has_unreached_goal: false,
            own_request: 0.004,
        };
        self
    }

    fn with(mut self, change: impl FnOnce(&mut Activity)) -> Self {
        change(&mut self.activity);
        self
    }

    fn api(self, seconds: f64, is_upper_bound: bool) -> Self {
        self.with(|activity| {
            activity.api_time = Some(ApiTime {
                seconds,
                requests: 400.0,
                is_upper_bound,
            });
        })
    }

    fn limiter(self, seconds: f64) -> Self {
        self.with(|activity| activity.limiter_seconds = Some(seconds))
    }

    fn cpu(self, seconds: f64) -> Self {
        self.with(|activity| activity.cpu_seconds = Some(seconds))
    }

    fn failing(self, reconciles: f64) -> Self {
        self.with(|activity| {
            let queue = &mut activity.queues[0];
            queue.reconciles += reconciles;
            queue.failed_reconciles = Some(reconciles);
        })
    }

    fn starved(self) -> Self {
        self.with(|activity| activity.machine_saturation = 0.8)
    }

    /// Adds a queue with 20 workers, whose items have nothing to do with the objects.
    fn with_other_queue(self, queued_seconds: f64, work_seconds: f64) -> Self {
        self.with(|activity| {
            activity.queues.push(Queue {
                name: "other".to_owned(),
                queued_seconds,
                work_seconds,
                max_workers: Some(20.0),
                ..activity.queues[0].clone()
            });
        })
    }
}

fn causes(slow: &[&ControllerResults], lighter: Option<&ControllerResults>) -> Option<Causes> {
    diagnose(slow, lighter).map(|diagnosis| diagnosis.bottleneck.causes)
}

#[test]
fn names_the_cause_of_a_backlog() {
    let (fast, slow) = (Some(healthy()), Some(slow_reconciles()));
    let (fast, slow) = (fast.as_ref(), slow.as_ref());
    let at_cpu_limit = saturated()
        .cpu(1.9)
        .with(|activity| activity.cores = Some(0.1));
    let unknown_api = saturated().with(|activity| activity.api_time = None);
    #[rustfmt::skip]
    let cases = [
        ("constant work", saturated(), slow, Workers),
        ("constant work, unknown API time", unknown_api, slow, Workers),
        ("idle limiter", saturated().limiter(0.01), None, Workers),
        ("fast round trips", saturated().api(11.0, false), None, Workers),
        ("growing work", saturated(), fast, RateLimit),
        ("growing work, bounded API time", saturated().api(4.0, true), fast, RateLimit),
        ("limiter's metric", saturated().limiter(15.0), None, RateLimit),
        ("limiter's metric, starved", saturated().limiter(15.0).starved(), None, RateLimit),
        ("failures use the worker", saturated().failing(400.0), fast, Retries),
        ("busy loop", saturated().cpu(15.0), slow, Cpu),
        ("CPU limit", at_cpu_limit, fast, Cpu),
        ("slow requests", saturated().with(|a| a.queues[0].work_seconds = 42.0).api(40.0, false), fast, ApiServer),
    ];
    for (case, period, lighter, expected) in cases {
        assert_eq!(
            causes(&[&period], lighter),
            Some(Decided(expected)),
            "{case}"
        );
    }
}

#[test]
fn names_the_candidates_if_the_data_do_not_decide() {
    let (fast, slow, overloaded) = (
        healthy(),
        slow_reconciles(),
        saturated().delayed(0.1, 0.5, 1.0),
    );
    let (fast, slow) = (Some(&fast), Some(&slow));
    let overloaded = overloaded.with(|activity| activity.queues[0].queued_seconds = 30.0);
    let behind_url = saturated()
        .cpu(2.0)
        .with(|activity| activity.may_have_cpu_limit = true);
    let unknown_api = saturated().with(|activity| activity.api_time = None);
    #[rustfmt::skip]
    let cases: [(_, _, _, &[Cause]); 11] = [
        ("many failures", saturated().failing(150.0), slow, &[Workers, Retries]),
        ("CPU limit reached only in the creates", saturated().cpu(2.0).with(|a| a.cores = Some(0.2)), fast, &[RateLimit, Cpu]),
        ("starved, conflicts", saturated().failing(400.0).starved(), fast, &[Retries]),
        ("one period", saturated(), None, &[Workers, RateLimit]),
        ("lighter period with a backlog", saturated(), Some(&overloaded), &[Workers, RateLimit]),
        ("starved, growing work", saturated().starved(), fast, &[RateLimit]),
        ("starved, constant work", saturated().starved(), slow, &[Workers]),
        ("unknown CPU limit", behind_url, fast, &[RateLimit, Cpu]),
        ("unknown API time", unknown_api, fast, &[RateLimit, ApiServer]),
        ("lock contention", saturated().limiter(0.0), fast, &[Workers]),
        ("another queue is throttled", saturated().with_other_queue(0.0, 30.0).limiter(28.0), slow, &[Workers, RateLimit]),
    ];
    for (case, period, lighter, expected) in cases {
        assert_eq!(
            causes(&[&period], lighter),
            Some(Candidates(expected.to_vec())),
            "{case}"
        );
    }
}

#[test]
fn explains_a_delay_outside_the_queues() {
    let (uniform, rising) = (
        healthy().delayed(2.0, 2.0, 2.1),
        healthy().delayed(0.02, 2.0, 4.0),
    );
    let tail = healthy().delayed(0.015, 0.05, 5.0);
    let mut slow_writes = uniform.clone();
    slow_writes.delay.own_request = 1.9;
    #[rustfmt::skip]
    let cases = [
        ("RequeueAfter", uniform.clone().with(|a| a.queues[0].retries = 100.0), Decided(Idle)),
        ("quota", rising.clone().limiter(0.0), Decided(Idle)),
        ("quota or a throttled scheduler", rising, Candidates(vec![RateLimit, Idle])),
        ("random failures", tail.clone().failing(230.0), Decided(Retries)),
        ("every object fails nine times", uniform.clone().failing(900.0), Decided(Retries)),
        ("harmless conflicts", uniform.clone().failing(150.0), Candidates(vec![Retries, Idle])),
        ("starved", uniform.starved(), Candidates(vec![Idle])),
        ("slow admission of the objects", slow_writes, Decided(ApiServer)),
    ];
    for (case, period, expected) in cases {
        assert_eq!(causes(&[&period], None), Some(expected), "{case}");
    }
}

#[test]
fn goal_that_no_object_reaches_has_no_speculative_causes() {
    let mut period = healthy().delayed(25.0, 25.0, 25.0);
    period.delay.has_unreached_goal = true;
    assert_eq!(causes(&[&period], None), Some(Decided(Idle)));
    assert_eq!(causes(&[&period.failing(190.0)], None), None);
}

#[test]
fn suggests_the_limiters_metric_only_if_it_is_missing() {
    let needs_metric = |period| diagnose(&[&period], None).unwrap().needs_limiter_metric();
    assert!(needs_metric(saturated()));
    assert!(!needs_metric(saturated().limiter(6.0)));
    assert!(!needs_metric(saturated().starved()));
}

#[test]
fn names_nothing_without_a_bottleneck() {
    let hung = healthy()
        .delayed(0.02, 0.02, 60.0)
        .with(|activity| activity.queues[0].unfinished_seconds = 59.0);
    for (case, period) in [
        ("healthy", healthy()),
        ("starved", healthy().starved()),
        ("conflicts", healthy().failing(100.0)),
        ("slow reconciles that keep up", slow_reconciles()),
        (
            "unrelated backlog",
            healthy().with_other_queue(900.0, 380.0).limiter(370.0),
        ),
        ("hung reconcile", hung),
    ] {
        assert_eq!(causes(&[&period], None), None, "{case}");
    }
}

#[test]
fn periods_that_decide_must_agree() {
    let (throttled, burning) = (saturated().limiter(15.0), saturated().cpu(15.0));
    assert_eq!(
        causes(&[&saturated(), &throttled], None),
        Some(Decided(RateLimit))
    );
    assert_eq!(
        causes(&[&burning, &throttled], None),
        Some(Candidates(vec![RateLimit, Cpu]))
    );
}

#[test]
fn names_the_step_of_its_evidence_unless_the_context_does() {
    let (mut faint, mut clear) = (saturated(), saturated().limiter(15.0));
    (faint.step, clear.step) = (Some("7/s".to_owned()), Some("10/s".to_owned()));
    let diagnosis = diagnose(&[&faint, &clear], None).unwrap();
    let text = |step| diagnosis.clone().in_context_of(step).to_string();
    assert!(text("7/s").contains("): in the step 10/s, items were queued"));
    assert!(text("10/s").contains("): items were queued"));
}
