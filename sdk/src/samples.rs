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
pub fn load(number: u32, report: &mut Report) {
    for (phase, into) in (0..).zip(&mut report.phases) {
        let mut all: Option<Exchanges> = None;
        while let Some(page) = host::read(number, phase, count(all.as_ref())) {
            let all = all.get_or_insert_with(|| room_for(into.overall.sent));
            if page.series.is_empty() {
                all.failures = failures(number, phase);
                break;
            }
            all.series.extend(page.series);
            all.intended_unix_us.extend(page.intended_unix_us);
            all.response_ns.extend(page.response_ns);
            all.service_ns.extend(page.service_ns);
            all.failure.extend(page.failure);
        }
        if all.is_some() {
            into.raw = all;
        }
    }
}

/// Preallocates the columns, because growing them by doubling could take twice the memory.
fn room_for(exchanges: u64) -> Exchanges {
    let room = usize::try_from(exchanges).unwrap_or_default();
    Exchanges {
        series: Vec::with_capacity(room),
        intended_unix_us: Vec::with_capacity(room),
        response_ns: Vec::with_capacity(room),
        service_ns: Vec::with_capacity(room),
        failure: Vec::with_capacity(room),
        failures: Vec::new(),
    }
}

fn count(all: Option<&Exchanges>) -> u64 {
    all.map_or(0, |all| all.series.len() as u64)
}

fn failures(report: u32, phase: u32) -> Vec<FailedExchange> {
    let failures = host::failures(report, phase).into_iter();
    let failures = failures.map(|one| FailedExchange {
        class: one.class,
        status: one.status,
        message: one.message,
    });
    failures.collect()
}
