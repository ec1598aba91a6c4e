//! Formats the plan of a load: requests, rate, duration and writes.

use std::time::Duration;

use kperf_cluster::run_preview::Intents;
use kperf_engine::config::{ArrivalProcess, Growth, Pacing};
use kperf_input::plugins::shorthands;
use kperf_run::preview::truncated;
use kperf_text::one_line;

use super::{request_sampling::Sample, workflow_intents::ExampleStep};
use crate::load::{
    generator_request_source::{WeightedGenerator, paced_shares},
    phases::PreparedPhase,
};

const MAX_PHASES: usize = 20;
const MAX_ENTRIES: usize = 20;
const MAX_STEPS: usize = 50;
const MAX_TEXT_BYTES: usize = 300;
const MIN_TITLE_WIDTH: usize = 9;
/// Maximum number of request kinds per line.
const MAX_REQUEST_KINDS: usize = 12;

/// Formats all phases. `samples` has one element for each entry of each phase.
pub(super) fn format_phases(phases: &[PreparedPhase], samples: &[Vec<Sample>]) -> Vec<String> {
    let listed = phases.iter().zip(samples).take(MAX_PHASES);
    let mut lines: Vec<String> = listed
        .flat_map(|(phase, samples)| format_phase(phase, samples))
        .collect();
    if phases.len() > MAX_PHASES {
        lines.push(format!(
            "and {}",
            kperf_text::count(phases.len() - MAX_PHASES, "more phase")
        ));
    }
    lines
}

fn format_phase(phase: &PreparedPhase, samples: &[Sample]) -> Vec<String> {
    let has_workflows = samples.iter().any(|sample| !sample.workflows.is_empty());
    let (counted, unit) = if has_workflows {
        ("iterations", "iterations/s")
    } else {
        ("requests", "req/s")
    };
    let is_scheduled = |sample: &&Sample| sample.last_arrival.is_some();
    let schedule = match samples.iter().find(is_scheduled) {
        Some(sample) => describe_self_scheduled(phase, sample, unit),
        None => describe_paced(phase, unit),
    };
    let kind = phase.own_connections.map_or("phase", |_| "concurrent load");
    let mut lines = vec![format!("{kind} {}", phase.config.name)];
    let width = counted.len().max(MIN_TITLE_WIDTH);
    let mut add_field = |title: &str, texts: &[String]| {
        for (index, text) in texts.iter().enumerate() {
            let title = if index == 0 { title } else { "" };
            lines.push(format!("  {title:<width$} {text}"));
        }
    };
    for (title, text) in [counted, "rate", "duration"].into_iter().zip(schedule) {
        add_field(title, &[text]);
    }
    add_field("warm-up", phase.warm_up.map(seconds).as_slice());
    let clients = match phase.config.growth {
        Growth::Fixed => phase.config.clients.to_string(),
        _ => format!("on demand, at most {}", phase.config.clients),
    };
    add_field("clients", &[clients]);
    add_field("mix", &format_mix(phase, samples));
    let mut intents = Intents::default();
    for sample in samples {
        intents.merge(&sample.intents);
    }
    let writes = intents.describe_writes();
    if has_workflows && !writes.is_empty() {
        add_field("writes", &truncated(writes, MAX_REQUEST_KINDS));
    } else {
        add_field("writes", &[joined(writes, "nothing")]);
    }
    lines
}

/// One line for each entry, followed by the steps of its workflows.
fn format_mix(phase: &PreparedPhase, samples: &[Sample]) -> Vec<String> {
    let entries = &phase.generators;
    let total_shares = paced_shares(entries);
    let mut lines = Vec::new();
    for (entry, sample) in entries.iter().zip(samples).take(MAX_ENTRIES) {
        let percent = 100.0 * f64::from(entry.shares) / total_shares;
        let mut prefix = match entry.only_holds_watches {
            true => "held".to_owned(),
            false => format!("{percent:.0}%"),
        };
        if sample.has_plain_requests || sample.workflows.len() != 1 {
            let requests = joined(sample.intents.describe(), "no resource requests");
            let name = one_line(entry_name(entry), MAX_TEXT_BYTES);
            lines.push(format!("{prefix} {name}: {requests}"));
            prefix = " ".to_owned();
        }
        for (name, steps) in sample.workflows.iter().take(MAX_ENTRIES) {
            lines.push(format!(
                "{prefix} workflow {}",
                one_line(name, MAX_TEXT_BYTES)
            ));
            lines.extend(format_steps(steps).iter().map(|step| format!("    {step}")));
        }
    }
    if entries.len() > MAX_ENTRIES {
        lines.push(format!("and {} more", entries.len() - MAX_ENTRIES));
    }
    lines
}

/// The `name` of an entry, which may also be nested under `request`, or else the name of its plugin.
fn entry_name(entry: &WeightedGenerator) -> &str {
    let plugin = &entry.plugin.manifest().name;
    let nested = entry.config["name"]
        .as_str()
        .filter(|_| plugin == shorthands::REQUEST);
    entry.name.as_deref().or(nested).unwrap_or(plugin)
}

fn format_steps(steps: &[ExampleStep]) -> Vec<String> {
    let lines = steps.iter().zip(1_usize..).map(|(step, number)| {
        let name = one_line(&step.name, MAX_TEXT_BYTES);
        format!(
            "{number}. {name}: {}",
            one_line(&step.request, MAX_TEXT_BYTES)
        )
    });
    truncated(lines.collect(), MAX_STEPS)
}

/// Requests, rate and duration of a phase that the host paces.
fn describe_paced(phase: &PreparedPhase, unit: &str) -> [String; 3] {
    let config = &phase.config;
    let (about, arrivals) = match (config.arrivals, config.total) {
        (ArrivalProcess::Uniform | ArrivalProcess::Interleaved { .. }, _) => ("", ""),
        (ArrivalProcess::Poisson { .. }, None) => ("about ", ", Poisson arrivals"),
        (ArrivalProcess::Poisson { .. }, Some(_)) => ("", ", Poisson arrivals"),
    };
    match &config.pacing {
        Pacing::Staged(stages) => [
            format!("{about}{:.0}", stages.count_by(stages.duration())),
            format!(
                "stages up to {} {unit}, open loop{arrivals}",
                stages.peak_rate()
            ),
            seconds(stages.duration()),
        ],
        Pacing::OpenLoop { rate_per_sec } => {
            let by_time = config
                .duration
                .map(|limit| limit.as_secs_f64() * rate_per_sec);
            let by_total = config.total.map(|total| total as f64);
            let requests = by_time.into_iter().chain(by_total).reduce(f64::min);
            let unlimited = || "unlimited".to_owned();
            [
                requests.map_or_else(unlimited, |requests| {
                    format!("{about}{:.0}", requests.ceil())
                }),
                format!("{rate_per_sec} {unit}, open loop{arrivals}"),
                requests.map_or_else(unlimited, |requests| {
                    kperf_text::seconds(requests / rate_per_sec)
                }),
            ]
        }
        Pacing::ClosedLoop => {
            let [requests, duration] = describe_limits(phase, "as many as the server handles");
            [requests, "unlimited, closed loop".to_owned(), duration]
        }
    }
}

/// Requests, rate and duration of a phase whose generator has its own schedule.
fn describe_self_scheduled(phase: &PreparedPhase, sample: &Sample, unit: &str) -> [String; 3] {
    let length = sample.last_arrival.unwrap_or_default();
    let mut rate = "scheduled by the generator".to_owned();
    if !length.is_zero() {
        let mean = sample.requests as f64 / length.as_secs_f64();
        rate.push_str(&format!(", {mean:.1} {unit} on average"));
    }
    if sample.is_complete {
        return [sample.requests.to_string(), rate, seconds(length)];
    }
    let examined = kperf_text::count(sample.requests, "request");
    rate.push_str(&format!(" in the first {examined}"));
    let [requests, duration] = describe_limits(phase, "as many as the generator schedules");
    [requests, rate, duration]
}

/// Requests and duration of a phase whose rate is not known in advance.
fn describe_limits(phase: &PreparedPhase, without_total: &str) -> [String; 2] {
    match (phase.config.total, phase.config.duration) {
        (Some(total), Some(duration)) => [
            format!("at most {total}"),
            format!("at most {}", seconds(duration)),
        ],
        (None, Some(duration)) => [without_total.to_owned(), seconds(duration)],
        (Some(total), None) => [total.to_string(), "until all requests are sent".to_owned()],
        (None, None) => [
            without_total.to_owned(),
            "until the generator ends, or Ctrl-C".to_owned(),
        ],
    }
}

fn seconds(duration: Duration) -> String {
    kperf_text::seconds(duration.as_secs_f64())
}

fn joined(items: Vec<String>, if_empty: &str) -> String {
    if items.is_empty() {
        return if_empty.to_owned();
    }
    truncated(items, MAX_REQUEST_KINDS).join("; ")
}
