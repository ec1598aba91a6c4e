//! Parses the output of `-json -`.

use std::collections::BTreeMap;

use net_tool::number_parser::go_duration_seconds;
use net_tool::{ToolError, json_extraction::Scan};
use serde::{Deserialize, de::IgnoredAny};

use crate::Protocol;
use crate::run_result::{RequestedLength, Run};

/// The fields that distinguish a result from a log line.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Probe {
    run_type: Option<String>,
    duration_histogram: Option<IgnoredAny>,
    /// Only HTTP results have `Sizes` and `URL`.
    sizes: Option<IgnoredAny>,
    #[serde(rename = "URL")]
    url: Option<IgnoredAny>,
}

impl Probe {
    /// The protocol of the run; `None` if the object is not a result. Versions before April 2018 write no `RunType`,
    /// and support only HTTP and gRPC.
    fn into_run_type(self) -> Option<String> {
        let is_http = self.sizes.is_some() || self.url.is_some();
        let inferred = if is_http { "HTTP" } else { "gRPC" };
        self.run_type
            .or_else(|| self.duration_histogram.map(|_| inferred.to_owned()))
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Document {
    /// Absent in the earliest versions.
    #[serde(default)]
    requested_duration: String,
    #[serde(rename = "ActualQPS")]
    actual_qps: f64,
    /// Nanoseconds.
    actual_duration: u64,
    duration_histogram: Histogram,
    #[serde(default)]
    exactly: u64,
    /// Number of calls by return code.
    ret_codes: BTreeMap<String, u64>,
    socket_count: Option<u64>,
    bytes_sent: Option<u64>,
    bytes_received: Option<u64>,
}

/// Latencies in seconds.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Histogram {
    count: u64,
    min: f64,
    max: f64,
    avg: f64,
    std_dev: f64,
    /// Absent if there are no data.
    #[serde(default)]
    percentiles: Option<Vec<Percentile>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Percentile {
    percentile: f64,
    value: f64,
}

/// Parses the single result among the scanned objects; `None` if there is no result.
pub(crate) fn parse_result(scanned: &Scan<'_>) -> Result<Option<Run>, ToolError> {
    let mut results = Vec::new();
    for object in &scanned.objects {
        let probe = serde_json::from_str::<Probe>(object).ok();
        if let Some(run_type) = probe.and_then(Probe::into_run_type) {
            results.push((run_type, object));
        }
    }
    scanned.check_complete()?;
    let (run_type, object) = match results.as_slice() {
        [] => return Ok(None),
        [(run_type, object)] => (run_type.as_str(), object),
        _ => {
            return Err(ToolError::malformed(
                "the output contains more than one fortio run; expected one",
            ));
        }
    };
    let kind = match run_type {
        "TCP" => Protocol::Tcp,
        "HTTP" => Protocol::Http,
        other => {
            return Err(ToolError::malformed(format!(
                "fortio reported unsupported run type {other}, expected TCP or HTTP"
            )));
        }
    };
    let document: Document = serde_json::from_str(object)
        .map_err(|error| ToolError::malformed(format!("invalid fortio result: {error}")))?;
    document.into_run(kind).map(Some)
}

impl Document {
    fn into_run(self, kind: Protocol) -> Result<Run, ToolError> {
        let Self {
            requested_duration,
            duration_histogram: calls,
            ..
        } = self;
        let requested = if requested_duration.contains("interrupted") {
            RequestedLength::Interrupted(requested_duration)
        } else if self.exactly > 0 {
            RequestedLength::Calls(self.exactly)
        } else {
            match go_duration_seconds(&requested_duration) {
                Some(seconds) => RequestedLength::Seconds(seconds),
                None => RequestedLength::Unknown,
            }
        };
        let percentiles = calls.percentiles.unwrap_or_default();
        #[expect(
            clippy::cast_precision_loss,
            reason = "runs are shorter than 2^53 ns, which is 104 days"
        )]
        let duration_seconds = self.actual_duration as f64 / 1e9;
        Ok(Run {
            kind,
            requested,
            duration_seconds,
            calls: calls.count,
            calls_per_second: self.actual_qps,
            min_seconds: calls.min,
            mean_seconds: calls.avg,
            max_seconds: calls.max,
            stddev_seconds: calls.std_dev,
            percentiles: percentiles
                .iter()
                .map(|entry| (entry.percentile, entry.value))
                .collect(),
            return_codes: self.ret_codes.into_iter().collect(),
            sent_bytes: self.bytes_sent,
            received_bytes: self.bytes_received,
            connections: self.socket_count,
        })
    }
}
