//! Loads a stored report: decompresses it, checks its format and revision, and migrates it.
//!
//! Every command loads reports through [`load`], so readers and exporters see only the current revision.

pub(crate) mod migration;

use std::{
    borrow::Cow,
    io::{self, Read as _},
};

use anyhow::{Context as _, anyhow, bail, ensure};
use flate2::bufread::MultiGzDecoder;
use kperf_report::{REVISION, Report, SCHEMA};
use kperf_text::file::Kind;
use serde::{Deserialize, de::IgnoredAny};

pub use self::migration::{migrate_measurements, revision_2::migrate as infer_facts};

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
/// Any file may decompress to this size in bytes.
const BASE_SIZE_LIMIT: usize = Kind::REPORT.max_bytes() as usize;
/// Maximum compression ratio for files that decompress to more than [`BASE_SIZE_LIMIT`]. Reports have a ratio of about
/// 10, decompression bombs of about 1 000.
const MAX_COMPRESSION_RATIO: usize = 100;
const HINT: &str = "`--output json=FILE` writes a report";

/// The content of a file that an earlier run wrote.
#[derive(Debug)]
pub enum SavedResults {
    Report(Box<Report>),
    /// The results file of a network benchmark. `has_tool` is true if the file names its measurement tool.
    Network {
        has_tool: bool,
    },
}

impl SavedResults {
    /// # Errors
    ///
    /// Fails for network results.
    pub fn into_report(self) -> anyhow::Result<Report> {
        match self {
            Self::Report(report) => Ok(*report),
            Self::Network { .. } => {
                bail!("the file contains network results, not a report; {HINT}")
            }
        }
    }
}

/// The top-level fields that identify the format of a JSON file.
#[derive(Deserialize)]
struct FormatProbe {
    schema: Option<String>,
    revision: Option<u32>,
    results: Option<Vec<IgnoredAny>>,
    benchmark: Option<IgnoredAny>,
    #[serde(rename = "perSpecResults")]
    per_spec_results: Option<IgnoredAny>,
    #[serde(rename = "totalReceivedBytes")]
    total_received_bytes: Option<IgnoredAny>,
    #[serde(rename = "loadSpec")]
    load_spec: Option<IgnoredAny>,
}

/// Parses the bytes of a file, plain or compressed with gzip. A report is migrated to the current revision.
///
/// # Errors
///
/// Fails if the file is corrupt, has another format, or has a later revision. The caller adds the name of the file.
pub fn load(file: &[u8]) -> anyhow::Result<SavedResults> {
    let bytes = decompress(file)?;
    let text = kperf_text::decode(&bytes)?;
    ensure!(
        !text.trim_ascii().is_empty(),
        "the report is empty; the run may have ended before writing it"
    );
    let mut report: Report = match serde_json::from_str(&text) {
        Ok(report) => report,
        Err(error) => return identify_other_format(&text, &error),
    };
    check_version(&report.schema, report.revision)?;
    migration::migrate(&mut report);
    Ok(SavedResults::Report(Box::new(report)))
}

fn decompress(file: &[u8]) -> anyhow::Result<Cow<'_, [u8]>> {
    if !file.starts_with(&GZIP_MAGIC) {
        return Ok(Cow::Borrowed(file));
    }
    let limit = BASE_SIZE_LIMIT.max(file.len().saturating_mul(MAX_COMPRESSION_RATIO));
    let decoder = || MultiGzDecoder::new(file).take(limit as u64 + 1);
    // The first pass stores nothing, so that a decompression bomb takes no memory.
    let length = io::copy(&mut decoder(), &mut io::sink())
        .map_err(|error| anyhow!("truncated or corrupt gzip data: {error}"))?;
    ensure!(
        length <= limit as u64,
        "the decompressed report exceeds the limit of {}",
        kperf_text::bytes(limit as u64)
    );
    let mut text = Vec::new();
    text.try_reserve_exact(length as usize)
        .with_context(|| format!("the report needs {} of memory", kperf_text::bytes(length)))?;
    decoder().read_to_end(&mut text)?;
    Ok(Cow::Owned(text))
}

fn check_version(schema: &str, revision: u32) -> anyhow::Result<()> {
    ensure!(
        schema == SCHEMA,
        "unsupported report schema `{schema}`: expected `{SCHEMA}`"
    );
    // A later revision may store facts that change the result, and this version would ignore them.
    ensure!(
        revision <= REVISION,
        "the report has revision {revision}, but this version of kperf-host reads revisions up to {REVISION}; upgrade kperf-host"
    );
    Ok(())
}

/// Recognises network results. For any other text, the error explains why the text is not a report.
fn identify_other_format(text: &str, error: &serde_json::Error) -> anyhow::Result<SavedResults> {
    ensure!(
        text.trim_start().starts_with('{'),
        "truncated or corrupt report: the file is not a JSON object; {HINT}"
    );
    let probe: FormatProbe = serde_json::from_str(text)
        .map_err(|error| anyhow!("truncated or corrupt report: {error}"))?;
    if let Some(schema) = probe.schema {
        check_version(&schema, probe.revision.unwrap_or(0))?;
        bail!("truncated or corrupt report: {error}");
    }
    if probe.results.is_some() {
        let has_tool = probe.benchmark.is_some();
        return Ok(SavedResults::Network { has_tool });
    }
    let kperf_marker = (probe.per_spec_results)
        .or(probe.total_received_bytes)
        .or(probe.load_spec);
    match kperf_marker {
        Some(_) => bail!("the file is in kperf's JSON format, which has no histograms; {HINT}"),
        None => bail!("not a kperf-host report (no `schema` field); {HINT}"),
    }
}

#[cfg(test)]
mod tests;
