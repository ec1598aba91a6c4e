//! Tests a generator without responses: compares the first requests of two instances with the same seed.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use kperf_engine::request::parse_path;
use kperf_generator::{Generator, SharedInstances};
use kperf_process::exit_code::ExitError;
use kperf_runtime::{Limits, OpenContext, PluginError};
use kperf_workloads::load::{
    generator_request_source::WeightedGenerator, phases::supports_sharding,
};

use super::{
    Checks,
    simulation::{PreparedLoad, SEED},
};

const MAX_REQUESTS: u32 = 10_000;
const BATCH_SIZE: u32 = 256;
/// The number of arrival times to compare.
const MAX_ARRIVALS: usize = 4096;
/// Limits the test of a slow generator.
const MAX_DURATION: Duration = Duration::from_secs(10);
/// A generator that waits for responses may return empty batches for a while.
const MAX_EMPTY_BATCHES: u32 = 100;

#[derive(Default)]
struct SampleStats {
    requests: u32,
    batches: u32,
    is_deterministic: bool,
    /// The last batches were empty, but none was marked as `done`.
    never_finishes: bool,
    total_call_time: Duration,
    max_call_time: Duration,
}

/// Returns the prepared load, unless the generator cannot produce requests.
pub(super) fn check(
    checks: &mut Checks,
    prepare: impl FnOnce() -> Result<PreparedLoad, ExitError>,
) -> Option<PreparedLoad> {
    let mut opened = None;
    checks.add("configuration", || {
        let load = prepare().map_err(|error| error.to_string())?;
        let mut entries = load.phases.iter().flat_map(|phase| &phase.generators);
        let entry = entries.next().ok_or("the load has no generator")?.clone();
        let (shard, shards) = (0, 1);
        let pair = (open(&entry, shard, shards)?, open(&entry, shard, shards)?);
        let templates = kperf_text::count(pair.0.templates().len(), "template");
        opened = Some((load, entry, pair));
        Ok::<_, String>(format!("accepted, {templates}"))
    });
    let (load, entry, (mut first, mut second)) = opened?;
    let mut stats = SampleStats::default();
    let passed = checks.add("requests", || {
        stats = sample_requests(&mut first, &mut second)?;
        if stats.requests == 0 {
            return Err("the generator produces no requests".to_owned());
        }
        summarise(&stats)
    });
    if !passed {
        return None;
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
    if first.owns_arrivals() && supports_sharding(&entry.plugin) {
        checks.add("shared times", || {
            let times = |shard, shards| first_arrivals(&mut open(&entry, shard, shards)?);
            compare_arrivals([times(0, 1)?, times(0, 2)?, times(1, 2)?])
        });
    }
    Some(load)
}

fn open(entry: &WeightedGenerator, shard: u32, shards: u32) -> Result<Generator, String> {
    let context = OpenContext {
        seed: SEED,
        shard,
        shards,
        deadline: Duration::from_secs(60),
        labels: vec![("run-id", "test").into(), ("phase", "load").into()],
        files: Some(Arc::clone(&entry.files)),
        ..OpenContext::default()
    };
    let opened = entry.open(context, &mut SharedInstances::default());
    opened.map_err(error_text)
}

/// The first arrival times of an instance.
struct Arrivals {
    times: Vec<u64>,
    /// The time up to which `times` is complete.
    end_ns: u64,
}

impl Arrivals {
    fn complete(times: Vec<u64>) -> Self {
        Self {
            times,
            end_ns: u64::MAX,
        }
    }
}

fn first_arrivals(source: &mut Generator) -> Result<Arrivals, String> {
    let mut times = Vec::new();
    while times.len() < MAX_ARRIVALS {
        let scheduled = source.schedule(BATCH_SIZE).map_err(error_text)?;
        if scheduled.is_empty() && source.wants_outcomes() {
            break;
        }
        if scheduled.is_empty() {
            return Ok(Arrivals::complete(times));
        }
        let batch = source.next(scheduled.len() as u32).map_err(error_text)?;
        times.extend(scheduled);
        if batch.done {
            return Ok(Arrivals::complete(times));
        }
    }
    let end_ns = times.last().copied().unwrap_or(0);
    Ok(Arrivals { times, end_ns })
}

/// Compares request counts rather than times, because the times of two threads may differ randomly from those of one
/// thread. `parts` has the arrivals of a single shard, and then those of two shards.
fn compare_arrivals(parts: [Arrivals; 3]) -> Result<String, String> {
    let end_ns = parts.iter().map(|part| part.end_ns).min().unwrap_or(0);
    let [single, first, second] =
        parts.map(|part| part.times.partition_point(|time_ns| *time_ns < end_ns));
    let sharded = first + second;
    let observation = format!(
        "the generator sends {sharded} requests on two threads, but {single} on one thread"
    );
    // Shards that each send the whole schedule double the count. Accept up to 1.5 times the count.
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
    let mut templates = first.templates().iter();
    let awaits_responses =
        templates.any(|template| template.workflow.is_some()) || first.wants_outcomes();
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
        stats.total_call_time += elapsed;
        stats.max_call_time = stats.max_call_time.max(elapsed);
        stats.batches += 1;
        stats.requests += batch.count;
        empty = if batch.count == 0 { empty + 1 } else { 0 };
        stats.never_finishes = empty == MAX_EMPTY_BATCHES && !awaits_responses;
        if batch.done {
            break;
        }
    }
    Ok(stats)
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
