//! Reads a report from the bytes of a file, and checks that it can be merged without loss.

use anyhow::{anyhow, bail, ensure};
use kperf_report::{Report, Series};
use run_result::{experiment::Table, is_comparison, rates::measured};

use super::raw_samples;
use crate::{
    histogram::{self, DecodeCache},
    stored_report,
};

#[derive(Debug)]
pub(super) struct ValidatedReport {
    pub(super) report: Report,
    /// The decoded histograms of the report's phases and distributions.
    pub(super) decoded: DecodeCache,
}

/// Loads and validates a report. The caller prefixes errors with the name of the file.
pub(super) fn parse_report(file: &[u8]) -> anyhow::Result<ValidatedReport> {
    let report = stored_report::load(file)?.into_report()?;
    ensure!(
        !is_comparison(&report) && Table::from_report(&report).is_none(),
        "the file is a table or a comparison, not the report of a run; merge the reports of its runs instead"
    );
    check_sums(&report)?;
    let decoded = check_histograms(&report)?;
    for phase in &report.phases {
        if let Some(exchanges) = &phase.raw {
            raw_samples::check(exchanges, phase.series.len())?;
        }
    }
    Ok(ValidatedReport { report, decoded })
}

/// Checks that the totals equal the sums over the measured phases. Otherwise the report was truncated or edited.
fn check_sums(report: &Report) -> anyhow::Result<()> {
    type Count = fn(&Series) -> u64;
    let sent: Count = |series| series.sent;
    let failed: Count = |series| series.failed;
    for (label, count) in [("sent", sent), ("failed", failed)] {
        let series = measured::phases(&report.phases).flat_map(|phase| &phase.series);
        let phase_total = series.map(count).fold(0, u64::saturating_add);
        let overall_total = count(&report.overall);
        ensure!(
            phase_total == overall_total,
            "corrupt or edited report: the `{label}` counts of the phases sum to {phase_total}, but the overall count is {overall_total}"
        );
    }
    Ok(())
}

/// Validates all histograms, so that merging them cannot fail later.
fn check_histograms(report: &Report) -> anyhow::Result<DecodeCache> {
    let mut histograms = Vec::new();
    for phase in &report.phases {
        for series in &phase.series {
            let location = format!("phase `{}`, series `{}`", phase.name, series.name);
            histograms.push((format!("{location}, response time"), &series.response_time));
            histograms.push((format!("{location}, service time"), &series.service_time));
        }
    }
    for distribution in &report.distributions {
        histograms.push((
            format!("distribution `{}`", distribution.name),
            &distribution.times,
        ));
    }
    // The histograms so far must have buckets, and are cached. Those of intervals are validated only if they have buckets.
    let required_count = histograms.len();
    for interval in &report.intervals {
        let location = format!("interval {} of `{}`", interval.index, interval.phase);
        for series in &interval.series {
            histograms.push((location.clone(), &series.response_time));
            histograms.push((location.clone(), &series.service_time));
        }
    }
    let mut decoded = DecodeCache::default();
    for (index, (location, times)) in histograms.into_iter().enumerate() {
        if !times.hdr_v2_deflate_base64.is_empty() {
            let buckets = histogram::decode_validated(times)
                .map_err(|error| anyhow!("{location}: {error}"))?;
            if index < required_count {
                decoded.insert(times, buckets);
            }
        } else if index < required_count && times.count > 0 {
            let count = times.count;
            bail!("{location}: `count` is {count}, but the histogram is missing");
        }
    }
    Ok(decoded)
}
