//! Tests a generator: compares the first requests of two instances with the same seed.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use kperf_engine::request::{Batch, Outcomes, Template, parse_path};
use kperf_runtime::{DataFiles, Generator, Limits, OpenContext, Plugin, PluginError};
use serde_json::Value;

use super::Checks;
use crate::load_driver::{phases::supports_sharding, workflow_sampling::complete_iterations};

const MAX_REQUESTS: u32 = 10_000;
const BATCH_SIZE: u32 = 256;
/// The number of arrival times to compare.
const MAX_ARRIVALS: usize = 4096;
/// Limits the test of a slow generator.
const MAX_DURATION: Duration = Duration::from_secs(10);
/// A generator that waits for responses may return empty batches for a while.
const MAX_EMPTY_BATCHES: u32 = 100;
const SEED: u64 = 1;

#[derive(Default)]
struct SampleStats {
    requests: u32,
    batches: u32,
    /// The requests that followed the first step of a workflow.
    later_steps: u64,
    is_deterministic: bool,
    /// The last batches were empty, but none was marked as `done`.
    never_finishes: bool,
    total_call_time: Duration,
    max_call_time: Duration,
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
        let pair = (open().map_err(error_text)?, open().map_err(error_text)?);
        let templates = pair.0.templates().len();
        opened = Some(pair);
        Ok(format!(
            "accepted, {}",
            kperf_text::count(templates, "template")
        ))
    });
    let Some((mut first, mut second)) = opened else {
        return;
    };
    let mut stats = SampleStats::default();
    let passed = checks.add("requests", || {
        stats = sample_requests(&mut first, &mut second)?;
        if stats.requests == 0 {
            return Err("the generator produces no requests".to_owned());
        }
        summarise(&stats)
    });
    if !passed {
        return;
    }
    checks.add("same seed", || {
        if stats.is_deterministic {
            return Ok("produces identical requests".to_owned());
        }
        Err(
            "two instances of the generator with the same seed produce different requests, so runs are not reproducible; derive every \
             random choice from the seed"
                .to_owned(),
        )
    });
    if first.owns_arrivals() && supports_sharding(plugin) {
        checks.add("shared times", || {
            let times =
                |shard, shards| first_arrivals(&mut open_as(shard, shards).map_err(error_text)?);
            compare_arrivals([times(0, 1)?, times(0, 2)?, times(1, 2)?])
        });
    }
}

/// Returns the first arrival times of an instance, and the time up to which the list is complete.
fn first_arrivals(source: &mut Generator) -> Result<(Vec<u64>, u64), String> {
    let mut times = Vec::new();
    while times.len() < MAX_ARRIVALS {
        let scheduled = source.schedule(BATCH_SIZE).map_err(error_text)?;
        if scheduled.is_empty() && source.wants_outcomes() {
            break;
        }
        if scheduled.is_empty() {
            return Ok((times, u64::MAX));
        }
        let batch = source.next(scheduled.len() as u32).map_err(error_text)?;
        if source.wants_outcomes() {
            source.observe(fake_outcomes(&batch)).map_err(error_text)?;
        }
        times.extend(scheduled);
        if batch.done {
            return Ok((times, u64::MAX));
        }
    }
    let end_ns = times.last().copied().unwrap_or(0);
    Ok((times, end_ns))
}

/// Compares request counts rather than times, because the times of two threads may differ randomly from those of one
/// thread.
fn compare_arrivals(parts: [(Vec<u64>, u64); 3]) -> Result<String, String> {
    let end_ns = parts.iter().map(|(_, end_ns)| *end_ns).min().unwrap_or(0);
    let [single, first, second] =
        parts.map(|(times, _)| times.partition_point(|time_ns| *time_ns < end_ns));
    let sharded = first + second;
    let observation = format!(
        "the generator sends {sharded} requests on two threads, but {single} on one thread"
    );
    if 2 * sharded <= 3 * single {
        return Ok(observation);
    }
    Err(format!(
        "{observation}; make the generator on each thread return only its share of the arrival times, or remove `x-shares-schedule` from the schema"
    ))
}

fn error_text(error: PluginError) -> String {
    error.to_string()
}

fn summarise(stats: &SampleStats) -> Result<String, String> {
    if stats.never_finishes {
        return Err(format!(
            "after {} the generator returns only empty batches; set `done` in the last batch (`finish` in Rust)",
            kperf_text::count(stats.requests, "request")
        ));
    }
    let each_ns = stats.total_call_time.as_nanos() as u64 / u64::from(stats.requests);
    let mut summary = format!(
        "{} requests generated in {}, {} per request, slowest batch {}",
        stats.requests,
        kperf_text::count_as(stats.batches, "batch", "batches"),
        kperf_text::time(each_ns),
        kperf_text::time(stats.max_call_time.as_nanos() as u64)
    );
    if stats.later_steps > 0 {
        let steps = kperf_text::count(stats.later_steps, "later step");
        summary.push_str(&format!("; {steps} of workflows after simulated responses"));
    }
    let warn_after = Limits::default().slow_call_warning;
    if stats.max_call_time > warn_after {
        summary.push_str(&format!(
            "; batches slower than {} ms delay the load",
            warn_after.as_millis()
        ));
    }
    Ok(summary)
}

fn sample_requests(first: &mut Generator, second: &mut Generator) -> Result<SampleStats, String> {
    let started = Instant::now();
    let mut stats = SampleStats {
        is_deterministic: true,
        ..SampleStats::default()
    };
    let mut empty = 0;
    while stats.requests < MAX_REQUESTS
        && started.elapsed() < MAX_DURATION
        && empty < MAX_EMPTY_BATCHES
    {
        // Start as a low-rate run does, which fetches one request at a time.
        let limit = if stats.batches == 0 { 1 } else { BATCH_SIZE };
        if first.owns_arrivals() {
            stats.is_deterministic &= first.schedule(limit).map_err(error_text)?
                == second.schedule(limit).map_err(error_text)?;
        }
        let called = Instant::now();
        let batch = first.next(limit).map_err(error_text)?;
        let elapsed = called.elapsed();
        let arena = Bytes::copy_from_slice(&batch.arena);
        for row in batch.rows().filter(|row| !row.path.is_empty()) {
            parse_path(&row, &arena).map_err(|error| error.to_string())?;
        }
        stats.is_deterministic &= batch == second.next(limit).map_err(error_text)?;
        let steps = later_steps(first, &batch)?;
        stats.is_deterministic = stats.is_deterministic && steps == later_steps(second, &batch)?;
        stats.later_steps += steps.len() as u64;
        stats.total_call_time += elapsed;
        stats.max_call_time = stats.max_call_time.max(elapsed);
        stats.batches += 1;
        stats.requests += batch.count;
        empty = if batch.count == 0 { empty + 1 } else { 0 };
        // A generator that observes outcomes may be waiting for an outcome that this test does not produce.
        stats.never_finishes = empty == MAX_EMPTY_BATCHES && !first.wants_outcomes();
        if first.wants_outcomes() {
            first.observe(fake_outcomes(&batch)).map_err(error_text)?;
            second.observe(fake_outcomes(&batch)).map_err(error_text)?;
        }
        if batch.done {
            break;
        }
    }
    Ok(stats)
}

/// Completes the workflows that a batch starts, and returns the template index and the path of each later step.
fn later_steps(generator: &mut Generator, batch: &Batch) -> Result<Vec<(usize, String)>, String> {
    let mut steps = Vec::new();
    let on_step =
        &mut |index: usize, _: &Template, path: &str| steps.push((index, path.to_owned()));
    complete_iterations(generator, batch, on_step).map_err(|error| error.message)?;
    Ok(steps)
}

/// Simulates the outcomes of a batch. Every third request times out.
fn fake_outcomes(batch: &Batch) -> Outcomes {
    let count = batch.count as usize;
    let times_out = |index: usize| index % 3 == 2;
    let column = |values: &[u64]| match values {
        [] => vec![0; count],
        values => values.to_vec(),
    };
    let indexes = 0..count;
    Outcomes {
        count: batch.count,
        tag: column(&batch.tag),
        template: match batch.template.as_slice() {
            [] => vec![0; count],
            templates => templates.to_vec(),
        },
        status: indexes
            .clone()
            .map(|index| if times_out(index) { 0 } else { 200 })
            .collect(),
        failure: indexes
            .map(|index| if times_out(index) { "timeout" } else { "" })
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
    fn error_for_endless_generator_suggests_calling_finish() {
        let stats = SampleStats {
            requests: 20,
            never_finishes: true,
            ..SampleStats::default()
        };
        let error = summarise(&stats).unwrap_err();
        assert!(
            error.contains("after 20 requests") && error.contains("`finish`"),
            "{error}"
        );
    }
}
