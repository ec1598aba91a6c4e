//! Reads a report from the bytes of a file, and checks that it can be merged without loss.

use std::{borrow::Cow, io::Read as _};

use anyhow::{anyhow, bail, ensure};
use flate2::bufread::MultiGzDecoder;
use kperf_report::{Report, SCHEMA, Series};
use kperf_text::file::Kind;
use serde::{Deserialize, de::IgnoredAny};

use super::raw;
use crate::histogram::{self, Decoded};

const GZIP: [u8; 2] = [0x1f, 0x8b];
/// Any file may decompress to this size in bytes.
const UNPACKED: usize = Kind::REPORT.max_bytes() as usize;
/// Maximum compression ratio for files that decompress to more than [`BASE_SIZE_LIMIT`]. Reports have a ratio of about
/// 10, decompression bombs of about 1 000.
const GROWTH: usize = 100;

#[derive(Debug)]
pub(super) struct Checked {
    pub(super) report: Report,
    /// The decoded histograms of the report's phases and distributions.
    pub(super) decoded: Decoded,
}

/// Parses and validates a report in the format version that this program writes. The caller prefixes errors with the
/// name of the file.
pub(super) fn report(file: &[u8]) -> anyhow::Result<Checked> {
    let bytes = unpacked(file)?;
    let text = kperf_text::decode(&bytes)?;
    ensure!(
        !text.trim_ascii().is_empty(),
        "the report is empty; the run ended before writing it"
    );
    let report: Report = match serde_json::from_str(&text) {
        Ok(report) => report,
        Err(error) => {
            check_format(&text)?;
            bail!("truncated or corrupt report: {error}");
        }
    };
    check_version(&report.schema)?;
    check_sums(&report)?;
    let decoded = check_histograms(&report)?;
    for phase in &report.phases {
        if let Some(exchanges) = &phase.raw {
            raw::check(exchanges, phase.series.len())?;
        }
    }
    Ok(Checked { report, decoded })
}

fn unpacked(file: &[u8]) -> anyhow::Result<Cow<'_, [u8]>> {
    if !file.starts_with(&GZIP) {
        return Ok(Cow::Borrowed(file));
    }
    let limit = UNPACKED.max(file.len().saturating_mul(GROWTH));
    let mut text = Vec::new();
    let mut unpacked = MultiGzDecoder::new(file).take(limit as u64 + 1);
    unpacked.read_to_end(&mut text).map_err(|error| {
        let length = text.len();
        anyhow!("truncated or corrupt gzip data at decompressed byte {length}: {error}")
    })?;
    ensure!(
        text.len() <= limit,
        "the decompressed report exceeds the limit of {limit} bytes"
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
    const NEEDED: &str = "merging requires reports written by `--output json=FILE`";
    #[derive(Deserialize)]
    struct Head {
        schema: Option<String>,
        #[serde(rename = "perSpecResults", alias = "totalReceivedBytes")]
        of_kperf: Option<IgnoredAny>,
    }
    match serde_json::from_str(text) {
        Ok(Head {
            schema: Some(schema),
            ..
        }) => check_version(&schema),
        Ok(Head {
            of_kperf: Some(_), ..
        }) => {
            bail!("the file is in kperf's JSON format, which has no histograms to merge; {NEEDED}")
        }
        Ok(_) => bail!("not a kperf-host report (no `schema` field); {NEEDED}"),
        Err(_) => Ok(()),
    }
}

/// Checks that the totals equal the sums over all phases. Otherwise the report was truncated or edited.
fn check_sums(report: &Report) -> anyhow::Result<()> {
    type Count = fn(&Series) -> u64;
    let sent: Count = |one| one.sent;
    let failed: Count = |one| one.failed;
    for (what, count) in [("sent", sent), ("failed", failed)] {
        let series = report.phases.iter().flat_map(|phase| &phase.series);
        let of_phases = series.map(count).fold(0, u64::saturating_add);
        let of_whole = count(&report.overall);
        ensure!(
            of_phases == of_whole,
            "corrupt or edited report: the `{what}` counts of the phases sum to {of_phases}, but the overall count is {of_whole}"
        );
    }
    Ok(())
}

/// Validates all histograms, so that merging them cannot fail later.
fn check_histograms(report: &Report) -> anyhow::Result<Decoded> {
    let mut all = Vec::new();
    for phase in &report.phases {
        for one in &phase.series {
            let place = format!("phase `{}`, series `{}`", phase.name, one.name);
            all.push((format!("{place}, response time"), &one.response_time));
            all.push((format!("{place}, service time"), &one.service_time));
        }
    }
    for one in &report.distributions {
        all.push((format!("distribution `{}`", one.name), &one.times));
    }
    let needed = all.len();
    for one in &report.intervals {
        let place = format!("interval {} of `{}`", one.index, one.phase);
        for series in &one.series {
            all.push((place.clone(), &series.response_time));
            all.push((place.clone(), &series.service_time));
        }
    }
    let mut decoded = Decoded::default();
    for (at, (place, times)) in all.into_iter().enumerate() {
        if !times.hdr_v2_deflate_base64.is_empty() {
            let buckets = histogram::check(times).map_err(|why| anyhow!("{place}: {why}"))?;
            if at < needed {
                decoded.keep(times, buckets);
            }
        } else if at < needed && times.count > 0 {
            let count = times.count;
            bail!("{place}: `count` is {count}, but the histogram is missing");
        }
    }
    Ok(decoded)
}

#[cfg(test)]
mod tests;
