//! Reads a report from the bytes of a file, and checks that it can be merged without loss.

use std::{borrow::Cow, io::Read as _};

use anyhow::{anyhow, bail, ensure};
use flate2::bufread::MultiGzDecoder;
use kperf_report::{Report, SCHEMA, Series};
use kperf_text::file::Kind;
use run_result::{experiment::Table, is_comparison, rates::measured};
use serde::{Deserialize, de::IgnoredAny};

use super::raw_samples;
use crate::histogram::{self, DecodeCache};

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
/// Any file may decompress to this size in bytes.
const BASE_SIZE_LIMIT: usize = Kind::REPORT.max_bytes() as usize;
/// Maximum compression ratio for files that decompress to more than [`BASE_SIZE_LIMIT`]. Reports have a ratio of about
/// 10, decompression bombs of about 1 000.
const MAX_COMPRESSION_RATIO: usize = 100;

#[derive(Debug)]
pub(super) struct ValidatedReport {
    pub(super) report: Report,
    /// The decoded histograms of the report's phases and distributions.
    pub(super) decoded: DecodeCache,
}

/// Parses and validates a report in the format version that this program writes. The caller prefixes errors with the
/// name of the file.
pub(super) fn parse_report(file: &[u8]) -> anyhow::Result<ValidatedReport> {
    let bytes = decompress(file)?;
    let text = kperf_text::decode(&bytes)?;
    ensure!(
        !text.trim_ascii().is_empty(),
        "the report is empty; the run may have ended before writing it"
    );
    let report: Report = match serde_json::from_str(&text) {
        Ok(report) => report,
        Err(error) => {
            check_format(&text)?;
            bail!("truncated or corrupt report: {error}");
        }
    };
    check_version(&report.schema)?;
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

fn decompress(file: &[u8]) -> anyhow::Result<Cow<'_, [u8]>> {
    if !file.starts_with(&GZIP_MAGIC) {
        return Ok(Cow::Borrowed(file));
    }
    let limit = BASE_SIZE_LIMIT.max(file.len().saturating_mul(MAX_COMPRESSION_RATIO));
    let mut text = Vec::new();
    let mut decoder = MultiGzDecoder::new(file).take(limit as u64 + 1);
    decoder.read_to_end(&mut text).map_err(|error| {
        let length = text.len();
        anyhow!("truncated or corrupt gzip data at decompressed byte {length}: {error}")
    })?;
    ensure!(
        text.len() <= limit,
        "the decompressed report exceeds the limit of {}",
        kperf_text::bytes(limit as u64)
    );
    Ok(Cow::Owned(text))
}

fn check_version(schema: &str) -> anyhow::Result<()> {
    ensure!(
        schema == SCHEMA,
        "unsupported report schema `{schema}`: expected `{SCHEMA}`"
    );
    Ok(())
}

/// Fails if the JSON is clearly not a report in the supported version.
fn check_format(text: &str) -> anyhow::Result<()> {
    const HINT: &str = "merging requires reports written by `--output json=FILE`";
    #[derive(Deserialize)]
    struct FormatProbe {
        schema: Option<String>,
        #[serde(rename = "perSpecResults", alias = "totalReceivedBytes")]
        kperf_marker: Option<IgnoredAny>,
    }
    match serde_json::from_str(text) {
        Ok(FormatProbe {
            schema: Some(schema),
            ..
        }) => check_version(&schema),
        Ok(FormatProbe {
            kperf_marker: Some(_),
            ..
        }) => bail!("the file is in kperf's JSON format, which has no histograms to merge; {HINT}"),
        Ok(_) => bail!("not a kperf-host report (no `schema` field); {HINT}"),
        Err(_) => Ok(()),
    }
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

#[cfg(test)]
mod tests;
