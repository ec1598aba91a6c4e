//! Explains why an open loop had no idle client: there were too few clients, or the server slowed down.

use std::time::Duration;

use crate::{
    config::{Growth, PhaseConfig},
    phase_result::{Interval, PhaseResult, Series, counter},
};

/// Requests queue in an overloaded server, so its median service time exceeds this multiple of the minimum.
const MAX_FLAT_RATIO: f64 = 1.5;
/// A running phase warns once this many seconds of arrivals wait for a client.
const MIN_BACKLOG_SECONDS: f64 = 0.25;

/// How long an iteration occupies a client, in seconds.
#[derive(Clone, Copy, Debug)]
struct ServiceTime {
    min: f64,
    median: f64,
    max: f64,
}

impl ServiceTime {
    /// Averages over the series, so that a mix of fast and slow requests does not look like a slowdown.
    fn from_series(requests: &[Series], workflows: &[Series]) -> Option<Self> {
        let series = if workflows.is_empty() {
            requests
        } else {
            workflows
        };
        let histograms = || series.iter().map(|series| &series.service_time);
        let count: u64 = histograms().map(|times| times.len()).sum();
        let [min, median, max] = [0.0, 0.5, 1.0].map(|q| {
            let sum_ns: f64 = histograms()
                .filter_map(|times| Some(times.quantile(q)? as f64 * times.len() as f64))
                .sum();
            sum_ns / count as f64 / 1e9
        });
        (count > 0).then_some(Self { min, median, max })
    }

    /// By Little's law, a rate needs rate × service time clients. A single client never queues behind itself.
    fn needs_more_clients(self, clients: u32, rate: f64) -> bool {
        rate * self.median > f64::from(clients)
            && (clients == 1 || self.median <= self.min * MAX_FLAT_RATIO)
    }
}

/// Returns the reason why all clients of a finished phase were busy, and the fix.
pub(super) fn explain(result: &PhaseResult, phase: &PhaseConfig) -> String {
    let scheduled = result.counters.get(counter::SCHEDULED).copied();
    let mean_rate = scheduled.unwrap_or(0) as f64 / result.length.as_secs_f64();
    let service = ServiceTime::from_series(&result.series, &result.workflows);
    describe(service, phase, mean_rate.max(phase.pacing.peak_rate()))
}

fn describe(service: Option<ServiceTime>, phase: &PhaseConfig, rate: f64) -> String {
    let clients = phase.clients;
    let fix = match phase.growth {
        Growth::Fixed => "use --client auto (`client: auto` in a profile)".to_owned(),
        Growth::Clients | Growth::ClientsAndConnections => format!(
            "set --client above the automatic limit of {clients}, with enough connections (--conns)"
        ),
    };
    let duration = |seconds| Duration::try_from_secs_f64(seconds).unwrap_or_default();
    match service {
        Some(service) if service.needs_more_clients(clients, rate) => format!(
            "the number of clients ({clients}) is the bottleneck: at a service time of {:.1?}, the target rate needs at \
                 least {:.0} clients; {fix}",
            duration(service.median),
            (rate * service.median).ceil()
        ),
        Some(service) if rate * service.max > f64::from(clients) => format!(
            "all clients were busy while the server's service time varied from {:.1?} to {:.1?}; lower the rate, or {fix} \
                 to apply the full load",
            duration(service.min),
            duration(service.max)
        ),
        _ => format!("all clients were busy; {fix} to apply the full load"),
    }
}

/// Detects too few clients while a phase runs.
#[derive(Debug, Default)]
pub struct ClientShortageDetector {
    /// Arrivals that wait for a client, or were dropped.
    unsent: u64,
    /// The lowest service time so far. Within a later interval, that of an overloaded server is flat too.
    min_service: Option<f64>,
}

impl ClientShortageDetector {
    /// Returns a warning if the interval shows a shortage.
    pub fn on_interval(&mut self, phase: &PhaseConfig, interval: &Interval) -> Option<String> {
        let count = |name| interval.counters.get(name).copied().unwrap_or(0);
        let scheduled = count(counter::SCHEDULED);
        let started = count(counter::SENT).saturating_sub(count(counter::FOLLOW_UP_STEPS));
        self.unsent = self
            .unsent
            .saturating_add(scheduled)
            .saturating_sub(started);
        let mut service = ServiceTime::from_series(&interval.series, &interval.workflows)?;
        service.min = service.min.min(self.min_service.unwrap_or(f64::INFINITY));
        self.min_service = Some(service.min);
        let rate = scheduled as f64 / interval.length.as_secs_f64();
        let is_short = interval.in_flight >= u64::from(phase.clients)
            && count(counter::STREAM_WAITS) == 0
            && self.unsent as f64 > (rate * MIN_BACKLOG_SECONDS).max(1.0)
            && service.needs_more_clients(phase.clients, rate);
        is_short.then(|| describe(Some(service), phase, rate))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_the_bottleneck_only_if_the_server_did_not_slow_down() {
        for (clients, median, expected) in [
            (1, 0.05, true),
            (3, 0.021, true),
            (3, 0.06, false),
            (10, 0.021, false),
        ] {
            let service = ServiceTime {
                min: 0.02,
                median,
                max: 2.0,
            };
            assert_eq!(service.needs_more_clients(clients, 200.0), expected);
        }
    }
}
