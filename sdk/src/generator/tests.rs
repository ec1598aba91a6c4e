use std::time::Duration;

use super::prelude::*;
use crate::testing;

struct TwoRequests(TemplateId);

impl Generator for TwoRequests {
    type Config = NoConfig;

    fn open(_: &OpenContext, _: NoConfig, templates: &mut Templates) -> Result<Self, Failure> {
        templates.add(Template::get("a", "/a"));
        Ok(Self(
            templates.add(Template::new("b", "POST", "/b").body("{}")),
        ))
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        batch.request(self.0);
        batch.request(self.0).path("/c").body("[]");
        batch.finish();
        Ok(())
    }
}

#[test]
fn requests_inherit_unset_fields_from_template() {
    let opened = testing::open::<TwoRequests>(json!({})).unwrap();
    let (requests, done) = opened.next(5).unwrap();
    assert!(done);
    let actual: Vec<_> = requests
        .iter()
        .map(|r| (r.method.as_str(), r.path.as_str(), r.body.as_str()))
        .collect();
    assert_eq!(actual, [("POST", "/b", "{}"), ("POST", "/c", "[]")]);
    assert_eq!(opened.next(1).unwrap_err().code, "batch-overflow");
}

/// Retries a request half a second after it timed out, or after a response with the header `x-again: yes`.
struct RetryGenerator {
    get: TemplateId,
    next_ns: Option<u64>,
}

impl Generator for RetryGenerator {
    type Config = NoConfig;

    fn open(_: &OpenContext, _: NoConfig, templates: &mut Templates) -> Result<Self, Failure> {
        let get = templates.add(Template::get("a", "/a").capture("header:x-again"));
        let next_ns = Some(0);
        Ok(Self { get, next_ns })
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        if let Some(next_ns) = self.next_ns {
            let request = batch.request(self.get).tag(next_ns);
            request
                .header("x-try", next_ns)
                .deadline(Duration::from_secs(1));
        }
        Ok(())
    }
}

impl ReactiveGenerator for RetryGenerator {
    fn observe(&mut self, outcomes: &Outcomes) -> Result<(), Failure> {
        for outcome in outcomes.iter() {
            let should_retry = outcome.failure == Some("timeout") || outcome.value(0) == "yes";
            let ended = Duration::from_nanos(outcome.tag) + outcome.service;
            let next_ns = ended.as_nanos() as u64 + 500_000_000;
            self.next_ns = should_retry.then_some(next_ns);
        }
        Ok(())
    }
}

impl ReplayGenerator for RetryGenerator {
    fn schedule(&mut self, _: u32) -> Result<Vec<u64>, Failure> {
        Ok(self.next_ns.into_iter().collect())
    }
}

crate::export_generator!(RetryGenerator: ReactiveGenerator + ReplayGenerator);

#[test]
fn generator_can_schedule_retries_from_request_outcomes() {
    let opened = testing::open::<RetryGenerator>(json!({})).unwrap();
    let next = || opened.next(1).unwrap().0.pop();
    let first = next().unwrap();
    assert_eq!(first.headers, [("x-try".to_owned(), "0".to_owned())]);
    assert_eq!(first.deadline, Some(Duration::from_secs(1)));
    opened
        .observe(&[first.answered(503).header("x-again", "yes")])
        .unwrap();
    assert_eq!(opened.schedule(1).unwrap(), [501_000_000]);
    let second = next().unwrap();
    assert_eq!(second.headers[0].1, "501000000");
    opened.observe(&[second.failed("timeout")]).unwrap();
    assert_eq!(opened.schedule(1).unwrap(), [1_002_000_000]);
    opened.observe(&[next().unwrap().answered(200)]).unwrap();
    assert_eq!(next(), None);
    assert!(opened.schedule(1).unwrap().is_empty());
}

#[test]
fn rejects_unknown_config_keys() {
    let failure = testing::open::<TwoRequests>(json!({"a": 1})).err().unwrap();
    assert_eq!(failure.code, "invalid-config");
}

#[test]
fn random_sequence_differs_by_shard_request_spec_and_phase() {
    let first_value = |shard, pairs: &[(&str, &str)]| {
        let context = OpenContext {
            shard,
            labels: pairs.iter().map(|pair| (*pair).into()).collect(),
            ..testing::context()
        };
        context.random().next_u64()
    };
    let values = [
        first_value(0, &[]),
        first_value(1, &[]),
        first_value(0, &[("entry", "1")]),
        first_value(0, &[("phase", "1")]),
    ];
    let distinct: std::collections::BTreeSet<_> = values.iter().collect();
    assert_eq!(distinct.len(), values.len());
    assert_eq!(first_value(1, &[("run-id", "x")]), values[1]);
}
