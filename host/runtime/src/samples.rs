//! Data for exporters at the end of a run: reports as JSON, and raw per-request samples, which are read in pages
//! (`kperf:report/samples`).

use kperf_report::{Exchanges, Report};

use crate::{
    guest::Guest,
    v0_1::kperf::report::samples::{self, FailedExchange, Page},
};

const PAGE: usize = 65_536;

#[derive(Debug, Default)]
pub struct Reports {
    /// The reports as JSON, without raw samples.
    pub(crate) documents: Vec<String>,
    /// Raw samples, indexed by report and phase.
    raw: Vec<Vec<Option<Exchanges>>>,
}

impl Reports {
    /// Takes one report, or several to compare.
    pub fn new(reports: Vec<Report>) -> serde_json::Result<Self> {
        let mut all = Self::default();
        for mut report in reports {
            let phases = report.phases.iter_mut();
            all.raw.push(phases.map(|phase| phase.raw.take()).collect());
            all.documents.push(serde_json::to_string(&report)?);
        }
        Ok(all)
    }

    /// The first report, including its raw samples.
    #[must_use]
    pub fn first(&self) -> Option<Report> {
        let mut report: Report = serde_json::from_str(self.documents.first()?).ok()?;
        for (phase, raw) in report.phases.iter_mut().zip(self.raw.first()?) {
            phase.raw.clone_from(raw);
        }
        Some(report)
    }

    fn exchanges(&self, report: u32, phase: u32) -> Option<&Exchanges> {
        self.raw.get(report as usize)?.get(phase as usize)?.as_ref()
    }
}

impl samples::Host for Guest {
    fn read(&mut self, report: u32, phase: u32, first: u64) -> wasmtime::Result<Option<Page>> {
        let all = self.reports.as_ref();
        let all = all.and_then(|reports| reports.exchanges(report, phase));
        Ok(all.map(|all| {
            let first = usize::try_from(first).unwrap_or(usize::MAX);
            Page {
                series: page(&all.series, first),
                intended_unix_us: page(&all.intended_unix_us, first),
                response_ns: page(&all.response_ns, first),
                service_ns: page(&all.service_ns, first),
                failure: page(&all.failure, first),
            }
        }))
    }

    fn failures(&mut self, report: u32, phase: u32) -> wasmtime::Result<Vec<FailedExchange>> {
        let all = self.reports.as_ref();
        let all = all.and_then(|reports| reports.exchanges(report, phase));
        let failures = all.into_iter().flat_map(|all| &all.failures);
        let failures = failures.map(|one| FailedExchange {
            class: one.class.clone(),
            status: one.status,
            message: one.message.clone(),
        });
        Ok(failures.collect())
    }
}

fn page<T: Copy>(column: &[T], first: usize) -> Vec<T> {
    let rest = column.get(first..).unwrap_or_default();
    rest.iter().take(PAGE).copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_is_read_in_pages() {
        let column: Vec<usize> = (0..PAGE + 2).collect();
        assert_eq!(page(&column, 0).len(), PAGE);
        assert_eq!(page(&column, PAGE), [PAGE, PAGE + 1]);
        assert!(page(&column, PAGE + 2).is_empty());
        assert!(page(&column, usize::MAX).is_empty());
    }
}
