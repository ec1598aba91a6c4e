//! Runs the timeline: the quiet loads run throughout, and the incident happens in the middle.

use causes::{
    MEASURED,
    judge::{judge, measures},
};
use kperf_sdk::benchmark::prelude::*;
use kperf_sdk::report::EndState;
use serde_json::Map;

use crate::{
    file::{Happening, Incident, Quiet, Times, What},
    scene,
    webhook::Called,
};

const SECOND_NS: u64 = 1_000_000_000;

/// The phase names of a quiet load, as they appear in the report.
pub(crate) const PARTS: [&str; 3] = ["before", "during", "after"];

/// The timestamps and server metrics of a finished run.
pub(crate) struct Course {
    /// When the incident started. All timestamps are in nanoseconds since the start of the run.
    pub(crate) begin_ns: u64,
    /// When the loads and webhook delays of the incident were signalled to stop.
    pub(crate) last_ns: u64,
    /// When the incident was over, including the deletion of its objects.
    pub(crate) end_ns: u64,
    pub(crate) before: Servers,
    pub(crate) during: Servers,
    /// A message for each part of the incident that failed or had no effect.
    pub(crate) undone: Vec<String>,
}

/// The metrics of the API servers for one period.
pub(crate) struct Servers {
    pub(crate) numbers: Vec<Option<f64>>,
    /// All server metrics, with labels such as the priority level or the webhook. `values` has only those in
    /// [`METRIC_EXPRESSIONS`], in that order.
    pub(crate) measures: Vec<servers::Measure>,
    /// The reason why the metrics could not be scraped.
    pub(crate) unread: Option<String>,
}

impl Servers {
    fn since(reading: &Result<servers::Reading, Failure>) -> Result<Self, Failure> {
        let judged = judge("", &[], &MEASURED, reading)?;
        Ok(Self {
            numbers: judged.numbers,
            measures: measures(reading),
            unread: judged.unread,
        })
    }
}

/// An active part of the incident, which must be stopped or deleted at the end.
enum Running<'a> {
    Load(&'a str, load::Phase),
    Command(run::Program),
    /// Created objects and their count.
    Objects(&'a Happening, u64),
}

pub(crate) fn run(incident: &Incident, webhooks: &[Called<'_>]) -> Result<Course, Failure> {
    let times = incident.times;
    let start = |load: &Quiet| load::Phase::start(&load.name, &quiet(load, times).to_string(), 1);
    let quiet = incident.quiet.iter().map(start);
    let quiet: Vec<load::Phase> = quiet.collect::<Result<_, _>>()?;
    let begin_ns = run::now_ns();
    let reading = servers::Reading::start();
    wait_until("before the incident", begin_ns, times.before - 1)?;
    // Creating the objects of an incident may take as long as the incident itself, so scrape the baseline metrics
    // first.
    let before = Servers::since(&reading)?;
    let reading = servers::Reading::start();
    wait_until("before the incident", begin_ns, times.before)?;
    incident.quiet.iter().try_for_each(check)?;

    let during_ns = run::now_ns();
    let calls: Vec<u64> = webhooks.iter().map(Called::slow_down).collect();
    let mut undone = Vec::new();
    let running = begin(incident, &mut undone)?;
    wait_until(&incident.title, during_ns, times.during)?;
    let last_ns = run::now_ns();
    // Remove the webhook delays first, so that the loads stop sooner.
    let called = webhooks.iter().zip(calls);
    undone.extend(called.filter_map(|(webhook, calls)| webhook.speed_up(calls).err()));
    end(running, &mut undone)?;
    // A busy server may take seconds to serve its metrics, so scrape them only after the incident has ended.
    let end_ns = run::now_ns();
    let during = Servers::since(&reading)?;
    let measured = times.before + times.during + times.after;
    if end_ns > begin_ns + measured * SECOND_NS {
        let message = "the incident outlasted the quiet loads, so the recovery time is unknown: lower the counts and rates of \
                       the incident, or raise `times.after`";
        findings::warning("late-end", message);
    }

    wait_until("after the incident", end_ns, times.after)?;
    for load in quiet {
        let outcome = load.wait()?;
        if !outcome.is_completed() {
            let message = format!("a quiet load {}: {}", outcome.ended, outcome.reason);
            return Err(Failure::new("load", message));
        }
    }
    Ok(Course {
        begin_ns: during_ns,
        last_ns,
        end_ns,
        before,
        during,
        undone,
    })
}

/// Fails if a quiet load has no usable baseline, because the impact of the incident could not be measured.
fn check(load: &Quiet) -> Result<(), Failure> {
    let name = &load.name;
    let [before, ..] = PARTS;
    let seconds = run::seconds(&format!("{name} {before}"));
    if let [first, .., last] = &*seconds {
        let length_ns = (last.begin_ns - first.begin_ns) / (seconds.len() as u64 - 1);
        if length_ns.abs_diff(SECOND_NS) > SECOND_NS / 2 {
            let message = "an incident needs measurements at 1 s intervals: remove --interval";
            return Err(Failure::new("load", message));
        }
    }
    if seconds.iter().any(|second| second.succeeded > 0) {
        return Ok(());
    }
    let why = if seconds.is_empty() {
        "an incident can only measure loads that this process sends: remove --local and --runner-image"
    } else {
        "no baseline: no request succeeded before the incident; see the errors of this load"
    };
    let message = format!("{name}: {why}");
    Err(Failure::new("load", message))
}

/// Starts the incident. Adds a message to `incomplete` for each part that fails.
fn begin<'a>(
    incident: &'a Incident,
    undone: &mut Vec<String>,
) -> Result<Vec<Running<'a>>, Failure> {
    let seconds = incident.times.during;
    let mut happens: Vec<&Happening> = incident.happens.iter().collect();
    // Loads must connect before a command can stop the server. Objects come last, because creating them at their rate
    // blocks.
    happens.sort_by_key(|one| match one.what {
        What::Webhook(_) | What::Load(_) => 0,
        What::Command(_) => 1,
        What::Objects(_) => 2,
    });
    let mut running = Vec::new();
    for one in happens {
        let name = &one.name;
        match &one.what {
            What::Load(spec) => {
                let profile = incident_load(spec, incident.times);
                let load = load::Phase::start(name, &profile.to_string(), 1)?;
                running.push(Running::Load(name, load));
            }
            // Webhooks are registered before the quiet loads start.
            What::Webhook(_) => {}
            What::Command(command) => {
                running.push(Running::Command(run::Program::start(command, false)?));
            }
            What::Objects(objects) => {
                let count = objects.count(seconds);
                let created = scene::create(name, objects, count)?;
                // Outside the incident's namespace, a failed create may mean that the user owns an object of that name,
                // so do not delete by name. The final cleanup deletes the objects of the run.
                let is_own = objects.manifest["metadata"]["namespace"] == *incident.namespace;
                if created.failed == 0 || is_own {
                    running.push(Running::Objects(one, count));
                }
                if created.failed > 0 {
                    let why = created.messages.first().map_or("", String::as_str);
                    let failed = created.failed;
                    undone.push(format!(
                        "{name}: cannot create {failed} of {count} objects: {why}"
                    ));
                }
            }
        }
    }
    Ok(running)
}

fn end(running: Vec<Running<'_>>, undone: &mut Vec<String>) -> Result<(), Failure> {
    for one in running {
        match one {
            Running::Load(name, load) => {
                let outcome = load.stop()?;
                if outcome.succeeded == 0 || outcome.end_state() == Some(EndState::Failed) {
                    undone.push(format!(
                        "{name}: {} of {} requests succeeded. {}",
                        outcome.succeeded, outcome.sent, outcome.reason
                    ));
                }
            }
            Running::Command(program) => {
                let end = program.wait(SECOND_NS / 1_000_000)?;
                let last_line = end.output.trim().lines().last().unwrap_or_default();
                if end.exit_code > 0 {
                    let code = end.exit_code;
                    undone.push(format!("a command exited with code {code}: {last_line}"));
                } else if end.exit_code < 0 {
                    let message = format!(
                        "a command was still running at the end of the incident and was terminated: {last_line}"
                    );
                    findings::warning("command-ended", &message);
                }
            }
            Running::Objects(one, count) => {
                if let What::Objects(objects) = &one.what {
                    scene::delete(&one.name, objects, count)?;
                }
            }
        }
    }
    Ok(())
}

/// Builds the profile of a quiet load. Its three phases share the same connections.
pub(crate) fn quiet(load: &Quiet, times: Times) -> Value {
    let seconds = [times.before, times.during, times.after];
    let specs = PARTS.iter().zip(seconds);
    let specs = specs.map(|(name, seconds)| part(&load.spec, Some(name), seconds));
    json!({"version": 1, "specs": specs.collect::<Vec<_>>()})
}

/// Builds the profile of a load that is part of the incident.
pub(crate) fn incident_load(spec: &Map<String, Value>, times: Times) -> Value {
    json!({"version": 1, "specs": [part(spec, None, times.during)]})
}

fn part(spec: &Map<String, Value>, name: Option<&str>, seconds: u64) -> Value {
    let mut spec = spec.clone();
    // Only the first spec of a profile has defaults.
    for (key, default) in [
        ("client", json!(1)),
        ("conns", json!(1)),
        ("contentType", json!("json")),
    ] {
        spec.entry(key).or_insert(default);
    }
    if let Some(name) = name {
        spec.insert("name".to_owned(), name.into());
    }
    spec.insert("duration".to_owned(), seconds.into());
    spec.into()
}

/// Waits until `seconds` after `start_ns`, and reports progress under `label`.
fn wait_until(what: &str, begin_ns: u64, seconds: u64) -> Result<(), Failure> {
    let end_ns = begin_ns + seconds * SECOND_NS;
    loop {
        let left_ns = end_ns.saturating_sub(run::now_ns());
        run::progress(what, seconds - (left_ns / SECOND_NS).min(seconds), seconds);
        if left_ns == 0 {
            return Ok(());
        }
        run::sleep(left_ns.min(SECOND_NS).div_ceil(1_000_000))?;
    }
}

#[cfg(test)]
mod tests;
