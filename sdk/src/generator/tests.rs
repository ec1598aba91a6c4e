use std::time::Duration;

use super::prelude::*;
use crate::testing;

struct Two(TemplateId);

impl Generator for Two {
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
fn what_a_request_does_not_bring_is_its_templates() {
    let opened = testing::open::<Two>(json!({})).unwrap();
    let (requests, done) = opened.next(5).unwrap();
    assert!(done);
    let seen: Vec<_> = requests
        .iter()
        .map(|r| (r.method.as_str(), r.path.as_str(), r.body.as_str()))
        .collect();
    assert_eq!(seen, [("POST", "/b", "{}"), ("POST", "/c", "[]")]);
    assert_eq!(opened.next(1).unwrap_err().code, "batch-overflow");
}

/// Retries a request half a second after it timed out, or after a response with the header `x-again: yes`.
struct Again {
    get: TemplateId,
    next_ns: Option<u64>,
}

impl Generator for Again {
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

impl ReactiveGenerator for Again {
    fn observe(&mut self, outcomes: &Outcomes) -> Result<(), Failure> {
        for outcome in outcomes.iter() {
            let is_wanted = outcome.failure == Some("timeout") || outcome.value(0) == "yes";
            let ended = Duration::from_nanos(outcome.tag) + outcome.service;
            let next_ns = ended.as_nanos() as u64 + 500_000_000;
            self.next_ns = is_wanted.then_some(next_ns);
        }
        Ok(())
    }
}

impl ReplayGenerator for Again {
    fn schedule(&mut self, _: u32) -> Result<Vec<u64>, Failure> {
        Ok(self.next_ns.into_iter().collect())
    }
}

crate::export_generator!(Again: ReactiveGenerator + ReplayGenerator);

#[test]
fn what_comes_back_may_decide_about_the_next_request_and_its_time() {
    let opened = testing::open::<Again>(json!({})).unwrap();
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
fn unknown_keys_are_refused() {
    let failure = testing::open::<Two>(json!({"a": 1})).err().unwrap();
    assert_eq!(failure.code, "invalid-config");
}

#[test]
fn shards_entries_and_phases_choose_differently() {
    let draw = |shard, pairs: &[(&str, &str)]| {
        let context = OpenContext {
            shard,
            labels: pairs.iter().map(|pair| (*pair).into()).collect(),
            ..testing::context()
        };
        context.random().next_u64()
    };
    let all = [
        draw(0, &[]),
        draw(1, &[]),
        draw(0, &[("entry", "1")]),
        draw(0, &[("phase", "1")]),
    ];
    let distinct: std::collections::BTreeSet<_> = all.iter().collect();
    assert_eq!(distinct.len(), all.len());
    assert_eq!(draw(1, &[("run-id", "x")]), all[1]);
}
