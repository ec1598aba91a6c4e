//! Raw samples: one record per request of a run. Reports omit them by default, because there may be millions.

use kperf_report::{Exchanges, FailedExchange, Report};

#[cfg(target_arch = "wasm32")]
use crate::bindings::kperf::report::samples as host;
#[cfg(not(target_arch = "wasm32"))]
use crate::testing::host_samples as host;

/// Loads the raw samples into [`Phase::raw`](kperf_report::Phase::raw) of every phase of `report`, if the user enabled
/// raw data.
///
/// `report_index` is the index of the report among those that the exporter received, or 0 if there is only one.
pub fn load(report_index: u32, report: &mut Report) {
    for (phase_index, phase) in (0..).zip(&mut report.phases) {
        let mut exchanges: Option<Exchanges> = None;
        while let Some(page) = host::read(report_index, phase_index, count(exchanges.as_ref())) {
            let exchanges = exchanges.get_or_insert_with(|| with_capacity(phase.overall.sent));
            if page.series.is_empty() {
                exchanges.failures = failures(report_index, phase_index);
                break;
            }
            exchanges.series.extend(page.series);
            exchanges.intended_unix_us.extend(page.intended_unix_us);
            exchanges.response_ns.extend(page.response_ns);
            exchanges.service_ns.extend(page.service_ns);
            exchanges.failure.extend(page.failure);
        }
        if exchanges.is_some() {
            phase.raw = exchanges;
        }
    }
}

/// Preallocates the columns, because growing them by doubling could take twice the memory.
fn with_capacity(exchanges: u64) -> Exchanges {
    let capacity = usize::try_from(exchanges).unwrap_or_default();
    Exchanges {
        series: Vec::with_capacity(capacity),
        intended_unix_us: Vec::with_capacity(capacity),
        response_ns: Vec::with_capacity(capacity),
        service_ns: Vec::with_capacity(capacity),
        failure: Vec::with_capacity(capacity),
        failures: Vec::new(),
    }
}

fn count(exchanges: Option<&Exchanges>) -> u64 {
    exchanges.map_or(0, |exchanges| exchanges.series.len() as u64)
}

fn failures(report: u32, phase: u32) -> Vec<FailedExchange> {
    let failures = host::failures(report, phase)
        .into_iter()
        .map(|failure| FailedExchange {
            class: failure.class,
            status: failure.status,
            message: failure.message,
        });
    failures.collect()
}
