use super::*;
use crate::{
    fake_request_source::{FixedSource, template},
    request::{Batch, Template},
};

struct ScriptedSource(
    Vec<Template>,
    Box<dyn FnMut(u32) -> Result<Batch, SourceError>>,
);

impl Source for ScriptedSource {
    fn templates(&self) -> &[Template] {
        &self.0
    }
    fn next(&mut self, limit: u32) -> Result<Batch, SourceError> {
        (self.1)(limit)
    }
}

fn scripted(next: impl FnMut(u32) -> Result<Batch, SourceError> + 'static) -> Feed {
    Feed::new(
        Box::new(ScriptedSource(vec![template("a")], Box::new(next))),
        "",
        u64::MAX,
    )
}

#[test]
fn slices_request_paths_and_bodies_from_batch_buffer() {
    let mut feed = scripted(|_| {
        Ok(Batch {
            count: 2,
            path_len: vec![2, 0],
            body_len: vec![3, 1],
            tag: vec![7, 8],
            arena: b"/xABCD".to_vec(),
            done: true,
            ..Batch::default()
        })
    });
    feed.refill().unwrap();
    let first = feed.pop().unwrap();
    assert_eq!(first.overrides.path.unwrap().as_str(), "/x");
    assert_eq!(
        (&first.overrides.body.unwrap()[..], first.tag),
        (&b"ABC"[..], 7)
    );
    let second = feed.pop().unwrap();
    assert!(second.overrides.path.is_none());
    assert_eq!(&second.overrides.body.unwrap()[..], b"D");
    assert!(feed.is_exhausted());
}

#[test]
fn limits_prefetched_bytes() {
    let mut feed = scripted(|_| {
        Ok(Batch {
            count: 1,
            body_len: vec![5 << 20],
            arena: vec![b'x'; 5 << 20],
            ..Batch::default()
        })
    });
    let mut calls = 0;
    while feed.needs_refill(512) {
        feed.refill().unwrap();
        calls += 1;
    }
    assert_eq!(calls, 4);
    let request = feed.pop().unwrap();
    assert!(feed.needs_refill(512));
    feed.push_front(request);
    assert!(!feed.needs_refill(512));
}

#[test]
fn source_panic_becomes_error() {
    let mut feed = scripted(|_| panic!("boom"));
    let error = feed.refill().unwrap_err();
    assert_eq!(error.code, "panic");
    assert!(error.message.contains("boom"));
}

#[test]
fn defers_source_error_until_prefetched_requests_are_sent() {
    let mut calls = 0;
    let mut feed = scripted(move |_| {
        calls += 1;
        assert_eq!(calls, 1, "trapped");
        Ok(Batch {
            count: 2,
            ..Batch::default()
        })
    });
    feed.refill().unwrap();
    feed.refill().unwrap();
    assert!(!feed.needs_refill(99) && !feed.is_exhausted());
    assert!(feed.pop().is_some() && feed.pop().is_some());
    assert!(!feed.is_exhausted());
    assert_eq!(feed.refill().unwrap_err().code, "panic");
}

#[test]
fn rejects_oversized_batch() {
    let mut feed = scripted(|_| {
        Ok(Batch {
            count: 1_000_000,
            ..Batch::default()
        })
    });
    let error = feed.refill().unwrap_err();
    assert_eq!(error.code, "malformed-batch");
    assert!(error.message.contains("at most 64"));
}

#[test]
fn does_not_prefetch_beyond_total() {
    let mut feed = Feed::new(
        Box::new(FixedSource::new(vec![template("a")], u64::MAX)),
        "",
        70,
    );
    feed.refill().unwrap();
    feed.refill().unwrap();
    assert_eq!(feed.len(), 70);
    feed.refill().unwrap();
    assert_eq!(feed.len(), 70);
    while feed.pop().is_some() {}
    assert!(feed.is_exhausted());
}

#[test]
fn polls_source_again_after_empty_batch_once_a_request_completes() {
    let mut feed = scripted(|_| Ok(Batch::default()));
    feed.refill().unwrap();
    assert!(feed.is_pending() && !feed.needs_refill(0) && !feed.is_exhausted());
    let outcome = StepOutcome {
        tag: 1,
        template: 0,
        status: 200,
        failure: "",
        service_ns: 5,
        size: 0,
        captured: b"",
    };
    feed.push_outcome(&outcome);
    assert!(feed.needs_refill(0));
}

#[test]
fn flushes_outcomes_when_captured_bytes_reach_limit() {
    let source = FixedSource::new(vec![template("a")], u64::MAX).reactive();
    let observed = source.observed();
    let mut feed = Feed::new(Box::new(source), "", u64::MAX);
    let outcome = StepOutcome {
        tag: 0,
        template: 0,
        status: 200,
        failure: "",
        service_ns: 5,
        size: 0,
        captured: &vec![b' '; 60_000],
    };
    for _ in 0..100 {
        feed.push_outcome(&outcome);
        feed.flush_outcomes_if_full().unwrap();
    }
    let observed = observed.borrow();
    assert!(observed.len() > 4);
    assert!(
        observed
            .iter()
            .all(|outcomes| outcomes.arena.len() < 2 << 20)
    );
}

#[test]
fn refill_delivers_request_outcomes_to_source_that_wants_them() {
    let source = FixedSource::new(vec![template("a")], u64::MAX).reactive();
    let observed = source.observed();
    let mut feed = Feed::new(Box::new(source), "", u64::MAX);
    feed.refill().unwrap();
    assert_eq!(feed.len(), REACTIVE_BATCH_SIZE as usize);
    let outcome = StepOutcome {
        tag: 9,
        template: 0,
        status: 201,
        failure: "",
        service_ns: 5,
        size: 3,
        captured: b"[1]",
    };
    feed.push_outcome(&outcome);
    feed.refill().unwrap();
    assert_eq!(observed.borrow()[0].tag, [9]);
    assert_eq!(observed.borrow()[0].capture_len, [3]);
}
