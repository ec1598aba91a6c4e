//! Tests a generator: compares the first requests of two instances with the same seed.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use kperf_load::request::{Batch, Outcomes, parse_path};
use kperf_runtime::{DataFiles, Generator, Limits, OpenContext, Plugin, PluginError};
use serde_json::Value;

use super::Checks;
use crate::load::phases::shares_times;

const REQUESTS: u32 = 10_000;
const BATCH: u32 = 256;
/// The number of arrival times to compare.
const TIMES: usize = 4096;
/// Limits the test of a slow generator.
const LONGEST: Duration = Duration::from_secs(10);
/// A generator that waits for responses may return empty batches for a while.
const MOST_EMPTY: u32 = 100;
const SEED: u64 = 1;

#[derive(Default)]
struct Drawn {
    requests: u32,
    batches: u32,
    is_same: bool,
    /// The last batches were empty, but none was marked as `done`.
    waits_for_nothing: bool,
    in_calls: Duration,
    longest: Duration,
}

pub(super) fn check(
    checks: &mut Checks,
    plugin: &Arc<Plugin>,
    config: &Value,
    files: &Arc<dyn DataFiles>,
) {
    let open_as = |shard, shards| {
        let context = OpenContext {
            seed: SEED,
            shard,
            shards,
            deadline: Duration::from_secs(60),
            labels: vec![("run-id", "test").into(), ("phase", "load").into()],
            files: Some(Arc::clone(files)),
            ..OpenContext::default()
        };
        plugin.open_generator(context, config)
    };
    let open = || open_as(0, 1);
    let mut opened = None;
    checks.add("configuration", || {
        let pair = (open().map_err(text)?, open().map_err(text)?);
        let templates = pair.0.templates().len();
        opened = Some(pair);
        Ok(format!(
            "accepted, {}",
            kperf_text::count(templates, "template")
        ))
    });
    let Some((mut one, mut other)) = opened else {
        return;
    };
    let mut drawn = Drawn::default();
    let passed = checks.add("requests", || {
        drawn = draw(&mut one, &mut other)?;
        if drawn.requests == 0 {
            return Err("the generator produces no requests".to_owned());
        }
        in_words(&drawn)
    });
    if !passed {
        return;
    }
    checks.add("same seed", || {
        if drawn.is_same {
            return Ok("produces identical requests".to_owned());
        }
        Err(
            "two instances with the same seed produce different requests, so runs are not reproducible; derive every \
             random choice from the seed"
                .to_owned(),
        )
    });
    if one.owns_arrivals() && shares_times(plugin) {
        checks.add("shared times", || {
            let times = |shard, shards| first_times(&mut open_as(shard, shards).map_err(text)?);
            compare_times([times(0, 1)?, times(0, 2)?, times(1, 2)?])
        });
    }
}

/// Returns the first arrival times of an instance, and the time up to which the list is complete.
fn first_times(source: &mut Generator) -> Result<(Vec<u64>, u64), String> {
    let mut times = Vec::new();
    while times.len() < TIMES {
        let more = source.schedule(BATCH).map_err(text)?;
        if more.is_empty() && source.wants_outcomes() {
            break;
        }
        if more.is_empty() {
            return Ok((times, u64::MAX));
        }
        let batch = source.next(more.len() as u32).map_err(text)?;
        if source.wants_outcomes() {
            source.observe(answers(&batch)).map_err(text)?;
        }
        times.extend(more);
        if batch.done {
            return Ok((times, u64::MAX));
        }
    }
    let end_ns = times.last().copied().unwrap_or(0);
    Ok((times, end_ns))
}

/// Compares request counts rather than times, because the times of two threads may differ randomly from those of one
/// thread.
fn compare_times(parts: [(Vec<u64>, u64); 3]) -> Result<String, String> {
    let end_ns = parts.iter().map(|(_, end_ns)| *end_ns).min().unwrap_or(0);
    let [one, first, second] = parts.map(|(times, _)| times.partition_point(|at| *at < end_ns));
    let two = first + second;
    let seen = format!("two threads send {two} requests while one thread sends {one}");
    if 2 * two <= 3 * one {
        return Ok(seen);
    }
    Err(format!(
        "{seen}; make each shard return only its share of the arrival times, or remove `x-shares-schedule` from the schema"
    ))
}

fn text(error: PluginError) -> String {
    error.to_string()
}

fn in_words(drawn: &Drawn) -> Result<String, String> {
    if drawn.waits_for_nothing {
        return Err(format!(
            "after {} the generator returns only empty batches; set `done` in the last batch (`finish` in Rust)",
            kperf_text::count(drawn.requests, "request")
        ));
    }
    let each_ns = drawn.in_calls.as_nanos() as u64 / u64::from(drawn.requests);
    let mut words = format!(
        "{} in {}, {} per request, slowest batch {}",
        drawn.requests,
        kperf_text::count_as(drawn.batches, "batch", "batches"),
        kperf_text::time(each_ns),
        kperf_text::time(drawn.longest.as_nanos() as u64)
    );
    let most = Limits::default().next_warn;
    if drawn.longest > most {
        words.push_str(&format!(
            "; batches slower than {} ms delay the load",
            most.as_millis()
        ));
    }
    Ok(words)
}

fn draw(one: &mut Generator, other: &mut Generator) -> Result<Drawn, String> {
    let begin = Instant::now();
    let mut drawn = Drawn {
        is_same: true,
        ..Drawn::default()
    };
    let mut empty = 0;
    while drawn.requests < REQUESTS && begin.elapsed() < LONGEST && empty < MOST_EMPTY {
        // Start as a low-rate run does, which fetches one request at a time.
        let limit = if drawn.batches == 0 { 1 } else { BATCH };
        if one.owns_arrivals() {
            drawn.is_same &=
                one.schedule(limit).map_err(text)? == other.schedule(limit).map_err(text)?;
        }
        let called = Instant::now();
        let batch = one.next(limit).map_err(text)?;
        let took = called.elapsed();
        let arena = Bytes::copy_from_slice(&batch.arena);
        for row in batch.rows().filter(|row| !row.path.is_empty()) {
            parse_path(&row, &arena).map_err(|error| error.to_string())?;
        }
        drawn.is_same &= batch == other.next(limit).map_err(text)?;
        drawn.in_calls += took;
        drawn.longest = drawn.longest.max(took);
        drawn.batches += 1;
        drawn.requests += batch.count;
        empty = if batch.count == 0 { empty + 1 } else { 0 };
        // A generator that observes outcomes may be waiting for an outcome that this test does not produce.
        drawn.waits_for_nothing = empty == MOST_EMPTY && !one.wants_outcomes();
        if one.wants_outcomes() {
            one.observe(answers(&batch)).map_err(text)?;
            other.observe(answers(&batch)).map_err(text)?;
        }
        if batch.done {
            break;
        }
    }
    Ok(drawn)
}

/// Simulates the outcomes of a batch. Every third request times out.
fn answers(batch: &Batch) -> Outcomes {
    let count = batch.count as usize;
    let is_lost = |number: usize| number % 3 == 2;
    let column = |values: &[u64]| match values {
        [] => vec![0; count],
        values => values.to_vec(),
    };
    let numbers = 0..count;
    Outcomes {
        count: batch.count,
        tag: column(&batch.tag),
        template: match batch.template.as_slice() {
            [] => vec![0; count],
            templates => templates.to_vec(),
        },
        status: numbers
            .clone()
            .map(|number| if is_lost(number) { 0 } else { 200 })
            .collect(),
        failure: numbers
            .map(|number| if is_lost(number) { "timeout" } else { "" })
            .collect(),
        service_ns: vec![1_000_000; count],
        size: vec![0; count],
        capture_len: vec![0; count],
        arena: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_generator_that_never_ends_is_told_how() {
        let drawn = Drawn {
            requests: 20,
            waits_for_nothing: true,
            ..Drawn::default()
        };
        let why = in_words(&drawn).unwrap_err();
        assert!(
            why.contains("after 20 requests") && why.contains("`finish`"),
            "{why}"
        );
    }
}
