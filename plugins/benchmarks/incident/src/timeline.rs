//! Runs the timeline: the measured loads run throughout, and the incident happens in the middle.

use kperf_sdk::benchmark::prelude::*;
use kperf_sdk::report::EndState;
use serde_json::Map;

use crate::{
    config::{Disruption, DisruptionKind, Incident, MeasuredLoad, Periods},
    names::code,
    provision_objects,
    slow_webhooks::ActiveWebhook,
};

const SECOND_NS: u64 = 1_000_000_000;

/// The phase names of a measured load, as they appear in the report.
const PERIOD_NAMES: [&str; 3] = ["before", DURING, "after"];
/// The period to which the thresholds of a measured load apply.
const DURING: &str = "during";
/// How long the first and the last scrape may take.
const SCRAPE_TIMEOUT_MS: u64 = 15_000;
/// The baseline's server metrics are scraped this many seconds before the incident, which may stall the server.
const BASELINE_SCRAPE_LEAD: u64 = 2;
/// How long the incident waits for a baseline that reports neither its end nor another interval.
const BASELINE_TIMEOUT_SECONDS: u64 = 2;
/// How far from the start of the incident a measured load may start its second phase.
const MAX_SKEW_SECONDS: u64 = BASELINE_TIMEOUT_SECONDS + 1;
const MAX_UNSENT_RATIO: f64 = 0.1;
const POLL_INTERVAL_MS: u64 = 10;
/// A checkpoint (a scrape of the servers' metrics) with this timeout continues in the background.
const NO_WAIT_MS: u64 = 0;
/// How long a command may still run after the end of the incident.
const COMMAND_EXIT_TIMEOUT_MS: u64 = 1_000;
/// Each load is sent once, not multiplied by a number of runners.
const RUNNERS: u32 = 1;
/// Commands are passed to the program as written: `$HOME` is not expanded.
const EXPAND_ENV_VARS: bool = false;

pub(crate) fn phase_names(load: &MeasuredLoad) -> [String; 3] {
    PERIOD_NAMES.map(|period| format!("{} {period}", load.name))
}

/// The timestamps of a finished run.
pub(crate) struct Timeline {
    /// When the incident started. All timestamps are in nanoseconds since the start of the run.
    pub(crate) start_ns: u64,
    /// When the loads and webhook delays of the incident were signalled to stop. The deletion of its objects, and the last
    /// responses of its loads, are already part of the recovery.
    pub(crate) stop_ns: u64,
    /// A message for each part of the incident that failed or had no effect.
    pub(crate) incomplete: Vec<String>,
}

/// An active part of the incident, which must be stopped or deleted at the end.
enum ActiveDisruption<'a> {
    Load(&'a str, load::Phase),
    Command(run::Program),
    /// Created objects and their count.
    Objects(&'a Disruption, u64),
}

pub(crate) fn run(
    incident: &Incident,
    webhooks: &[ActiveWebhook<'_>],
) -> Result<Timeline, Failure> {
    let periods = incident.periods;
    let start = |load: &MeasuredLoad| {
        load::Phase::start(
            &load.name,
            &measured_profile(load, periods).to_string(),
            RUNNERS,
        )
    };
    servers::checkpoint(SCRAPE_TIMEOUT_MS)?;
    let checkpoint_ns = run::now_ns();
    let loads: Vec<load::Phase> = incident.loads.iter().map(start).collect::<Result<_, _>>()?;
    let run_start_ns = run::now_ns();
    // The server was idle while runners started, which would lower its CPU usage in the baseline.
    if run_start_ns - checkpoint_ns > SECOND_NS {
        servers::checkpoint(NO_WAIT_MS)?;
    }
    wait_until(
        "before the incident",
        run_start_ns,
        periods.before.saturating_sub(BASELINE_SCRAPE_LEAD),
    )?;
    servers::checkpoint(NO_WAIT_MS)?;
    wait_until("before the incident", run_start_ns, periods.before)?;
    // A load starts its next phase only after the last response of the baseline, which a stall can delay.
    wait_for_phases(incident, |[before, ..]| before, BASELINE_TIMEOUT_SECONDS)?;
    incident.loads.iter().try_for_each(check_baseline)?;

    let incident_start_ns = run::now_ns();
    let calls: Vec<u64> = webhooks.iter().map(ActiveWebhook::enable_delay).collect();
    let mut incomplete = Vec::new();
    let running = start_incident(incident, &mut incomplete)?;
    wait_until(&incident.title, incident_start_ns, periods.during)?;
    let stop_ns = run::now_ns();
    // Remove the webhook delays first, so that the loads stop sooner.
    let call_counts = webhooks.iter().zip(calls);
    incomplete
        .extend(call_counts.filter_map(|(webhook, calls)| webhook.disable_delay(calls).err()));
    stop_incident(running, &mut incomplete)?;
    let end_ns = run::now_ns();
    // The server counts a request when it ends, so scrape only after the last response of the period.
    wait_for_phases(incident, |[_, during, _]| during, periods.after)?;
    servers::checkpoint(NO_WAIT_MS)?;
    let after_ns = incident_start_ns + periods.during * SECOND_NS;
    if end_ns > after_ns + periods.after * SECOND_NS {
        let message = "the incident outlasted the measured loads, so the recovery time is unknown: lower the counts and rates of \
                       the incident, or raise `periods.after`";
        findings::warning(code::LATE_END, message);
    }

    wait_until("after the incident", after_ns, periods.after)?;
    for load in loads {
        let outcome = load.wait()?;
        if !outcome.is_completed() {
            let message = format!(
                "a measured load ended early ({}): {}",
                outcome.ended, outcome.reason
            );
            return Err(Failure::new("load", message));
        }
    }
    servers::checkpoint(SCRAPE_TIMEOUT_MS)?;
    let measured_loads = incident.loads.iter();
    incomplete.extend(measured_loads.filter_map(|load| describe_skew(load, incident_start_ns)));
    Ok(Timeline {
        start_ns: incident_start_ns,
        stop_ns,
        incomplete,
    })
}

/// Waits until one phase of each measured load has ended. The timeout restarts with each interval of that phase, so it
/// applies only to runners whose messages arrive late.
fn wait_for_phases(
    incident: &Incident,
    select: fn([String; 3]) -> String,
    timeout_seconds: u64,
) -> Result<(), Failure> {
    let start_ns = run::now_ns();
    for phase in incident.loads.iter().map(phase_names).map(select) {
        let deadline_ns = || {
            let latest = run::seconds(&phase).pop();
            let reported_ns = latest.map_or(0, |interval| interval.begin_ns + SECOND_NS);
            reported_ns.max(start_ns) + timeout_seconds * SECOND_NS
        };
        // `impact` fails until the phase has ended. For an ended phase of a runner group, it fails with `pending` until
        // the whole load ends.
        while run::impact(&phase, &phase).is_err_and(|failure| failure.code != "pending")
            && run::now_ns() < deadline_ns()
        {
            run::sleep(POLL_INTERVAL_MS)?;
        }
    }
    Ok(())
}

/// Returns a message if a load's second phase missed the start of the incident, as when only another load has stalled.
fn describe_skew(load: &MeasuredLoad, incident_start_ns: u64) -> Option<String> {
    let [_, during, _] = phase_names(load);
    let skew_ns = run::seconds(&during)
        .first()?
        .begin_ns
        .abs_diff(incident_start_ns);
    (skew_ns > MAX_SKEW_SECONDS * SECOND_NS).then(|| {
        let seconds = skew_ns / SECOND_NS;
        format!("the phase `{during}` missed the start of the incident by {seconds} s, because a baseline ended late")
    })
}

/// Fails if a measured load has no usable baseline, because the impact of the incident could not be measured.
fn check_baseline(load: &MeasuredLoad) -> Result<(), Failure> {
    let name = &load.name;
    let [before, ..] = phase_names(load);
    let intervals = run::seconds(&before);
    if let [first, .., last] = &*intervals {
        let length_ns = (last.begin_ns - first.begin_ns) / (intervals.len() as u64 - 1);
        if length_ns.abs_diff(SECOND_NS) > SECOND_NS / 2 {
            let message = "an incident needs measurements at 1 s intervals: remove --interval";
            return Err(Failure::new("load", message));
        }
    }
    // The intervals of a large runner group arrive late.
    if intervals.is_empty() || intervals.iter().any(|interval| interval.succeeded > 0) {
        return Ok(());
    }
    let message = format!(
        "{name}: no baseline: no request succeeded before the incident; see the errors of this load in the report"
    );
    Err(Failure::new("load", message))
}

/// Starts the incident. Adds a message to `incomplete` for each part that fails.
fn start_incident<'a>(
    incident: &'a Incident,
    incomplete: &mut Vec<String>,
) -> Result<Vec<ActiveDisruption<'a>>, Failure> {
    let seconds = incident.periods.during;
    let mut disruptions: Vec<&Disruption> = incident.disruptions.iter().collect();
    // Loads must connect before a command can stop the server. Objects come last, because creating them at their rate
    // blocks.
    disruptions.sort_by_key(|disruption| match disruption.kind {
        DisruptionKind::Webhook(_) | DisruptionKind::Load(_) => 0,
        DisruptionKind::Command(_) => 1,
        DisruptionKind::Objects(_) => 2,
    });
    let mut running = Vec::new();
    for disruption in disruptions {
        let name = &disruption.name;
        match &disruption.kind {
            DisruptionKind::Load(spec) => {
                let profile = disruption_profile(spec, incident.periods);
                let load = load::Phase::start(name, &profile.to_string(), RUNNERS)?;
                running.push(ActiveDisruption::Load(name, load));
            }
            // Webhooks are registered before the measured loads start.
            DisruptionKind::Webhook(_) => {}
            DisruptionKind::Command(command) => {
                running.push(ActiveDisruption::Command(run::Program::start(
                    command,
                    EXPAND_ENV_VARS,
                )?));
            }
            DisruptionKind::Objects(objects) => {
                let count = objects.count(seconds);
                let created = provision_objects::create(name, objects, count)?;
                // Outside the incident's namespace, a failed create may mean that the user owns an object of that name,
                // so do not delete by name. The final cleanup deletes the objects of the run.
                let is_in_own_namespace = incident.is_new_namespace
                    && objects.manifest["metadata"]["namespace"] == *incident.namespace;
                if created.failed == 0 || is_in_own_namespace {
                    running.push(ActiveDisruption::Objects(disruption, count));
                }
                if created.failed > 0 {
                    let reason = created.messages.first().map_or("", String::as_str);
                    let failed = created.failed;
                    incomplete.push(format!(
                        "{name}: cannot create {failed} of {count} objects: {reason}"
                    ));
                }
            }
        }
    }
    Ok(running)
}

fn stop_incident(
    running: Vec<ActiveDisruption<'_>>,
    incomplete: &mut Vec<String>,
) -> Result<(), Failure> {
    for active in running {
        match active {
            ActiveDisruption::Load(name, load) => {
                let outcome = load.stop()?;
                if outcome.succeeded == 0 || outcome.end_state() == Some(EndState::Failed) {
                    let message = format!(
                        "{name}: the disruptive load failed: {} of {} requests succeeded. {}",
                        outcome.succeeded, outcome.sent, outcome.reason
                    );
                    // The reason may be empty, and the conclusion adds its own full stop.
                    incomplete.push(message.trim_end_matches(['.', ' ']).to_owned());
                } else {
                    incomplete.extend(describe_unsent(name)?);
                }
            }
            ActiveDisruption::Command(program) => {
                let exit = program.wait(COMMAND_EXIT_TIMEOUT_MS)?;
                let last_line = exit.output.trim().lines().last().unwrap_or_default();
                if exit.exit_code > 0 {
                    let code = exit.exit_code;
                    let message =
                        format!("a command in `disruptions` exited with code {code}: {last_line}");
                    incomplete.push(message.trim_end_matches([':', '.', ' ']).to_owned());
                } else if exit.exit_code < 0 {
                    let message = format!(
                        "a command in `disruptions` was still running at the end of the incident and was terminated; last output: {last_line}"
                    );
                    findings::warning(code::COMMAND_ENDED, &message);
                }
            }
            ActiveDisruption::Objects(disruption, count) => {
                if let DisruptionKind::Objects(objects) = &disruption.kind {
                    provision_objects::delete(&disruption.name, objects, count)?;
                }
            }
        }
    }
    Ok(())
}

/// Returns a message if a disruptive load has not delivered its rate.
fn describe_unsent(name: &str) -> Result<Option<String>, Failure> {
    let run::RequestStats {
        scheduled,
        never_sent,
        ..
    } = run::impact(name, name)?.measured;
    let is_undelivered = never_sent as f64 > MAX_UNSENT_RATIO * scheduled as f64;
    Ok(is_undelivered.then(|| {
        format!("{name}: {never_sent} of {scheduled} requests were never sent; remove or raise a fixed `client`, lower the rate, or use a closed-loop load")
    }))
}

/// Builds the profile of a measured load. Its three phases share the same connections.
pub(crate) fn measured_profile(load: &MeasuredLoad, periods: Periods) -> Value {
    let seconds = [periods.before, periods.during, periods.after];
    let specs = PERIOD_NAMES
        .iter()
        .zip(seconds)
        .map(|(name, seconds)| phase_spec(&load.spec, Some(name), seconds));
    json!({"version": 1, "specs": specs.collect::<Vec<_>>()})
}

/// Builds the profile of a load that is part of the incident.
pub(crate) fn disruption_profile(spec: &Map<String, Value>, periods: Periods) -> Value {
    json!({"version": 1, "specs": [phase_spec(spec, None, periods.during)]})
}

fn phase_spec(spec: &Map<String, Value>, name: Option<&str>, seconds: u64) -> Value {
    let mut spec = spec.clone();
    if let Some(name) = name {
        spec.insert("name".to_owned(), name.into());
        if name != DURING {
            spec.remove("thresholds");
        }
    }
    let has_stages = spec.get("stages").is_some_and(|stages| !stages.is_null());
    let length_key = if has_stages {
        "maxDuration"
    } else {
        "duration"
    };
    spec.insert(length_key.to_owned(), seconds.into());
    spec.into()
}

/// Waits until `seconds` after `start_ns`, and reports progress under `label`.
fn wait_until(label: &str, start_ns: u64, seconds: u64) -> Result<(), Failure> {
    let end_ns = start_ns + seconds * SECOND_NS;
    loop {
        let remaining_ns = end_ns.saturating_sub(run::now_ns());
        run::progress(
            label,
            seconds - (remaining_ns / SECOND_NS).min(seconds),
            seconds,
        );
        if remaining_ns == 0 {
            return Ok(());
        }
        run::sleep(remaining_ns.min(SECOND_NS).div_ceil(1_000_000))?;
    }
}

#[cfg(test)]
mod tests;
