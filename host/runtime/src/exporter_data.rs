//! Data for exporters at the end of a run: reports as JSON, and raw per-request samples, which are read in pages
//! (`kperf:report/samples`).

use kperf_report::{Exchanges, Report};

use crate::{
    bindings_v0_1::kperf::report::samples::{self, FailedExchange, Page},
    instance_state::Guest,
};

const PAGE_SIZE: usize = 65_536;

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
        let mut result = Self::default();
        for mut report in reports {
            let phases = report.phases.iter_mut();
            result
                .raw
                .push(phases.map(|phase| phase.raw.take()).collect());
            result.documents.push(serde_json::to_string(&report)?);
        }
        Ok(result)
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

    /// Returns a copy whose first report is edited. `edit` does not see the raw samples.
    #[must_use]
    pub fn with_edited_first(&self, edit: impl FnOnce(&mut Report)) -> Option<Self> {
        let mut documents = self.documents.clone();
        let first = documents.first_mut()?;
        let mut report = serde_json::from_str(first).ok()?;
        edit(&mut report);
        *first = serde_json::to_string(&report).ok()?;
        let raw = self.raw.clone();
        Some(Self { documents, raw })
    }

    fn exchanges(&self, report: u32, phase: u32) -> Option<&Exchanges> {
        self.raw.get(report as usize)?.get(phase as usize)?.as_ref()
    }
}

impl samples::Host for Guest {
    fn read(&mut self, report: u32, phase: u32, first: u64) -> wasmtime::Result<Option<Page>> {
        let reports = self.reports.as_ref();
        let exchanges = reports.and_then(|reports| reports.exchanges(report, phase));
        Ok(exchanges.map(|exchanges| {
            let first = usize::try_from(first).unwrap_or(usize::MAX);
            Page {
                series: page(&exchanges.series, first),
                intended_unix_us: page(&exchanges.intended_unix_us, first),
                response_ns: page(&exchanges.response_ns, first),
                service_ns: page(&exchanges.service_ns, first),
                failure: page(&exchanges.failure, first),
            }
        }))
    }

    fn failures(&mut self, report: u32, phase: u32) -> wasmtime::Result<Vec<FailedExchange>> {
        let reports = self.reports.as_ref();
        let exchanges = reports.and_then(|reports| reports.exchanges(report, phase));
        let failures = exchanges
            .into_iter()
            .flat_map(|exchanges| &exchanges.failures)
            .map(|failure| FailedExchange {
                class: failure.class.clone(),
                status: failure.status,
                message: failure.message.clone(),
            });
        Ok(failures.collect())
    }
}

fn page<T: Copy>(column: &[T], first: usize) -> Vec<T> {
    let rest = column.get(first..).unwrap_or_default();
    rest.iter().take(PAGE_SIZE).copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paginates_sample_columns() {
        let column: Vec<usize> = (0..PAGE_SIZE + 2).collect();
        assert_eq!(page(&column, 0).len(), PAGE_SIZE);
        assert_eq!(page(&column, PAGE_SIZE), [PAGE_SIZE, PAGE_SIZE + 1]);
        assert!(page(&column, PAGE_SIZE + 2).is_empty());
        assert!(page(&column, usize::MAX).is_empty());
    }
}
