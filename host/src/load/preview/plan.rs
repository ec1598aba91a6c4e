//! Formats the plan of a load: requests, rate, duration and writes.

use std::time::Duration;

use kperf_cluster::preview::Intents;
use kperf_load::plan::Pace;

use super::{sample::Sample, truncated};
use crate::load::phases::PhaseSpec;

const MAX_PHASES: usize = 20;
const MAX_ENTRIES: usize = 20;
/// Maximum number of request kinds per line.
const MAX_REQUEST_KINDS: usize = 12;

/// Formats all phases. `samples` has one element for each entry of each phase.
pub(super) fn lines(specs: &[PhaseSpec], samples: &[Vec<Sample>]) -> Vec<String> {
    let phases = specs.iter().zip(samples).take(MAX_PHASES);
    let mut lines: Vec<String> = phases
        .flat_map(|(spec, samples)| phase(spec, samples))
        .collect();
    if specs.len() > MAX_PHASES {
        lines.push(format!(
            "and {}",
            kperf_text::count(specs.len() - MAX_PHASES, "more phase")
        ));
    }
    lines
}

fn phase(spec: &PhaseSpec, samples: &[Sample]) -> Vec<String> {
    let is_scheduled = |sample: &&Sample| sample.last_arrival.is_some();
    let schedule = match samples.iter().find(is_scheduled) {
        Some(sample) => of_generator(spec, sample),
        None => of_plan(spec),
    };
    let mut lines = vec![format!("phase {}", spec.plan.name)];
    let titles = ["requests", "rate", "duration"].into_iter();
    lines.extend(
        titles
            .zip(schedule)
            .map(|(title, text)| field(title, &text)),
    );
    lines.extend(
        spec.warm_up
            .map(|warm_up| field("warm-up", &seconds(warm_up))),
    );
    lines.push(field("clients", &spec.plan.clients.to_string()));
    let all_shares: f64 = spec
        .entries
        .iter()
        .map(|entry| f64::from(entry.shares))
        .sum();
    let mix = spec.entries.iter().zip(samples).map(|(entry, sample)| {
        let percent = 100.0 * f64::from(entry.shares) / all_shares;
        let requests = joined(sample.intents.describe(), "no resource requests");
        format!("{percent:.0}% {}: {requests}", entry.plugin.info().name)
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
fn of_plan(spec: &PhaseSpec) -> [String; 3] {
    let plan = &spec.plan;
    match plan.pace {
        Pace::Open { rate_per_sec } => {
            let by_time = plan
                .duration
                .map(|limit| limit.as_secs_f64() * rate_per_sec);
            let by_total = plan.total.map(|total| total as f64);
            let requests = by_time.into_iter().chain(by_total).reduce(f64::min);
            let unlimited = || "unlimited".to_owned();
            [
                requests.map_or_else(unlimited, |requests| format!("{:.0}", requests.ceil())),
                format!("{rate_per_sec} req/s, open loop"),
                requests.map_or_else(unlimited, |requests| {
                    kperf_text::seconds(requests / rate_per_sec)
                }),
            ]
        }
        Pace::Closed => {
            let [requests, duration] = limits(spec, "as many as the server handles");
            [requests, "unlimited, closed loop".to_owned(), duration]
        }
    }
}

/// Requests, rate and duration of a phase whose generator has its own schedule.
fn of_generator(spec: &PhaseSpec, sample: &Sample) -> [String; 3] {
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
    let [requests, duration] = limits(spec, "as many as the generator schedules");
    [requests, rate, duration]
}

/// Requests and duration of a phase whose rate is not known in advance.
fn limits(spec: &PhaseSpec, without_total: &str) -> [String; 2] {
    match (spec.plan.total, spec.plan.duration) {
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
