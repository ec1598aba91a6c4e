//! Formats the plan of a load: requests, rate, duration and writes.

use std::time::Duration;

use kperf_cluster::run_preview::Intents;
use kperf_engine::config::{ArrivalProcess, Growth, Pacing};

use super::{request_sampling::Sample, truncated};
use crate::load_driver::phases::PreparedPhase;

const MAX_PHASES: usize = 20;
const MAX_ENTRIES: usize = 20;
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
    let is_scheduled = |sample: &&Sample| sample.last_arrival.is_some();
    let schedule = match samples.iter().find(is_scheduled) {
        Some(sample) => describe_self_scheduled(phase, sample),
        None => describe_paced(phase),
    };
    let mut lines = vec![format!("phase {}", phase.config.name)];
    let titles = ["requests", "rate", "duration"].into_iter();
    lines.extend(
        titles
            .zip(schedule)
            .map(|(title, text)| field(title, &text)),
    );
    lines.extend(
        phase
            .warm_up
            .map(|warm_up| field("warm-up", &seconds(warm_up))),
    );
    let clients = match phase.config.growth {
        Growth::Fixed => phase.config.clients.to_string(),
        _ => format!("on demand, at most {}", phase.config.clients),
    };
    lines.push(field("clients", &clients));
    let total_shares: f64 = phase
        .generators
        .iter()
        .map(|entry| f64::from(entry.shares))
        .sum();
    let mix = phase.generators.iter().zip(samples).map(|(entry, sample)| {
        let percent = 100.0 * f64::from(entry.shares) / total_shares;
        let requests = joined(sample.intents.describe(), "no resource requests");
        let name = entry.name.as_ref().unwrap_or(&entry.plugin.info().name);
        format!("{percent:.0}% {name}: {requests}")
    });
    for (index, text) in truncated(mix.collect(), MAX_ENTRIES).iter().enumerate() {
        lines.push(field(if index == 0 { "mix" } else { "" }, text));
    }
    let mut intents = Intents::default();
    for sample in samples {
        intents.merge(&sample.intents);
    }
    let writes = joined(intents.describe_writes(), "nothing");
    lines.push(field("writes", &writes));
    lines
}

/// Requests, rate and duration of a phase that the host paces.
fn describe_paced(phase: &PreparedPhase) -> [String; 3] {
    let config = &phase.config;
    let (about, arrivals) = match (config.arrivals, config.total) {
        (ArrivalProcess::Uniform, _) => ("", ""),
        (ArrivalProcess::Poisson { .. }, None) => ("about ", ", Poisson arrivals"),
        (ArrivalProcess::Poisson { .. }, Some(_)) => ("", ", Poisson arrivals"),
    };
    match &config.pacing {
        Pacing::Staged(stages) => [
            format!("{about}{:.0}", stages.count_by(stages.duration())),
            format!(
                "stages up to {} req/s, open loop{arrivals}",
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
                format!("{rate_per_sec} req/s, open loop{arrivals}"),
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
fn describe_self_scheduled(phase: &PreparedPhase, sample: &Sample) -> [String; 3] {
    let length = sample.last_arrival.unwrap_or_default();
    let mut rate = "scheduled by the generator".to_owned();
    if !length.is_zero() {
        let mean = sample.requests as f64 / length.as_secs_f64();
        rate.push_str(&format!(", {mean:.1} req/s on average"));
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

fn field(title: &str, text: &str) -> String {
    format!("  {title:<9} {text}")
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
