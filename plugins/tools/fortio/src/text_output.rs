//! Parses the human-readable output on stderr: a line for each step, a histogram, and the return codes of the calls.

use net_tool::number_parser::{decimal, go_duration_seconds};
use net_tool::{ErrorClass, Output, ToolError};

use crate::Protocol;
use crate::run_result::{RequestedLength, Run, to_f64};

/// The last line prints the rate rounded to one decimal.
const RATE_ROUNDING: f64 = 0.05;
/// Below this rate, rounding changes the derived duration by more than 5%.
const MIN_QUIET_RATE: f64 = 1.0;

struct Totals {
    duration_seconds: f64,
    calls: u64,
    calls_per_second: f64,
}

struct Latencies {
    calls: u64,
    mean_seconds: f64,
    stddev_seconds: f64,
    min_seconds: f64,
    max_seconds: f64,
}

#[derive(Default)]
struct ParsedLines<'a> {
    requested_seconds: Option<f64>,
    /// True if there is a `Starting at …` line of the kind that `-quiet` omits. `-quiet` also omits `Ended after …`.
    has_start: bool,
    /// The line `Ended after …`.
    ended: Option<Totals>,
    /// The line `Aggregated Function Time …`.
    latencies: Option<Latencies>,
    percentiles: Vec<(f64, f64)>,
    kind: Option<Protocol>,
    return_codes: Vec<(String, u64)>,
    connections: Option<u64>,
    /// Sent and received.
    bytes: Option<(u64, u64)>,
    all_done: Option<&'a str>,
}

pub(crate) fn parse_result(output: &Output) -> Result<Run, ToolError> {
    let mut parsed = ParsedLines::default();
    // Other histograms follow, each with its own percentiles.
    let mut in_latency_histogram = false;
    let mut has_banner = false;
    for line in output.lines() {
        if line.starts_with("Fortio ") && line.contains(" running at ") {
            has_banner = true;
            parsed.requested_seconds = line
                .split_once(" procs, for ")
                .and_then(|(_, rest)| rest.split(':').next())
                .and_then(go_duration_seconds);
        } else if line.starts_with("Starting at ") {
            parsed.has_start = !line.contains("until interrupted");
        } else if let Some(rest) = line.strip_prefix("Ended after ") {
            reject_duplicate(&parsed.ended)?;
            parsed.ended = Some(parse_ended(rest).ok_or_else(|| invalid_line(line))?);
        } else if let Some(rest) = line.strip_prefix("Aggregated Function Time : count ") {
            reject_duplicate(&parsed.latencies)?;
            parsed.latencies = Some(parse_latencies(rest).ok_or_else(|| invalid_line(line))?);
            in_latency_histogram = true;
        } else if let Some(rest) = line.strip_prefix("# target ") {
            if in_latency_histogram {
                let entry = parse_percentile(rest).ok_or_else(|| invalid_line(line))?;
                parsed.percentiles.push(entry);
            }
        } else if line.starts_with("Error cases ") {
            in_latency_histogram = false;
        } else if let Some(rest) = line.strip_prefix("Sockets used: ") {
            reject_duplicate(&parsed.connections)?;
            parsed.connections = parse_leading_count(rest);
        } else if let Some(rest) = line.strip_prefix("Total Bytes sent: ") {
            reject_duplicate(&parsed.bytes)?;
            parsed.bytes = Some(parse_byte_counts(rest).ok_or_else(|| invalid_line(line))?);
        } else if let Some((kind, code, calls)) = parse_return_code(line) {
            if parsed.kind.is_some_and(|previous| previous != kind) {
                return Err(invalid_line(line));
            }
            parsed.kind = Some(kind);
            parsed.return_codes.push((code, calls));
        } else if let Some(rest) = line.strip_prefix("All done ") {
            reject_duplicate(&parsed.all_done)?;
            parsed.all_done = Some(rest);
        }
    }
    if !has_banner {
        let first = output.lines().find(|line| !line.trim().is_empty());
        let message = format!("not fortio output: {}", first.unwrap_or_default());
        return Err(ToolError::malformed(message));
    }
    parsed.into_run()
}

impl ParsedLines<'_> {
    fn into_run(self) -> Result<Run, ToolError> {
        // The last line repeats the number of calls. If it is missing, the output was truncated.
        let all_done = self
            .all_done
            .ok_or_else(|| ToolError::truncated("the output ends before the `All done` line"))?;
        let ended = match self.ended {
            None if !self.has_start => parse_quiet_summary(all_done, self.requested_seconds)?,
            ended => ended,
        };
        let missing = if ended.is_none() {
            "test duration"
        } else if self.latencies.is_none() {
            "latency histogram"
        } else {
            "return codes"
        };
        let (
            Some(Totals {
                duration_seconds,
                calls,
                calls_per_second,
            }),
            Some(latencies),
            Some(kind),
        ) = (ended, self.latencies, self.kind)
        else {
            return Err(ToolError::malformed(format!(
                "the fortio output has no {missing}"
            )));
        };
        if latencies.calls != calls || parse_leading_count(all_done) != Some(calls) {
            return Err(ToolError::malformed(
                "the output contains inconsistent call counts",
            ));
        }
        let Latencies {
            mean_seconds,
            stddev_seconds,
            min_seconds,
            max_seconds,
            ..
        } = latencies;
        Ok(Run {
            kind,
            requested: self
                .requested_seconds
                .map_or(RequestedLength::Unknown, RequestedLength::Seconds),
            duration_seconds,
            calls,
            calls_per_second,
            min_seconds,
            mean_seconds,
            max_seconds,
            stddev_seconds,
            percentiles: self.percentiles,
            return_codes: self.return_codes,
            sent_bytes: self.bytes.map(|(sent, _)| sent),
            received_bytes: self.bytes.map(|(_, received)| received),
            connections: self.connections,
        })
    }
}

fn reject_duplicate<T>(previous: &Option<T>) -> Result<(), ToolError> {
    if previous.is_some() {
        return Err(ToolError::malformed(
            "the output contains more than one fortio run; expected one",
        ));
    }
    Ok(())
}

fn invalid_line(line: &str) -> ToolError {
    ToolError::malformed(format!("cannot parse fortio output line: {line}"))
}

fn parse_leading_count(text: &str) -> Option<u64> {
    text.split(' ').next()?.parse().ok()
}

/// `1.001134168s : 100 calls. qps=99.887`
fn parse_ended(text: &str) -> Option<Totals> {
    let (duration, rest) = text.split_once(" : ")?;
    let (calls, rate) = rest.split_once(" calls. qps=")?;
    Some(Totals {
        duration_seconds: go_duration_seconds(duration)?,
        calls: calls.parse().ok()?,
        calls_per_second: decimal(rate)?,
    })
}

/// Derives seconds, calls and calls per second from `20 calls (plus 1 warmup) 0.969 ms avg, 20.0 qps`, because `-quiet`
/// prints no duration.
fn parse_quiet_summary(
    text: &str,
    requested_seconds: Option<f64>,
) -> Result<Option<Totals>, ToolError> {
    let rate = text
        .strip_suffix(" qps")
        .and_then(|text| decimal(text.rsplit_once(' ')?.1));
    let (Some(calls), Some(rate)) = (parse_leading_count(text), rate) else {
        return Ok(None);
    };
    if rate < MIN_QUIET_RATE {
        let message = format!(
            "with -quiet the output has no duration, and {rate:.1} qps is too imprecise to derive the duration; remove -quiet or add `-json -`"
        );
        return Err(ToolError::new(ErrorClass::Usage, message));
    }
    let matching_seconds = requested_seconds
        .filter(|requested| (to_f64(calls) / requested - rate).abs() <= RATE_ROUNDING);
    Ok(Some(match matching_seconds {
        Some(seconds) => Totals {
            duration_seconds: seconds,
            calls,
            calls_per_second: to_f64(calls) / seconds,
        },
        None => Totals {
            duration_seconds: to_f64(calls) / rate,
            calls,
            calls_per_second: rate,
        },
    }))
}

/// `100 avg 0.00029977295 +/- 0.000273 min 8.9122e-05 max 0.002785604 sum 0.029977295`
fn parse_latencies(text: &str) -> Option<Latencies> {
    let words: Vec<_> = text.split(' ').collect();
    let [
        count,
        "avg",
        mean,
        "+/-",
        deviation,
        "min",
        min,
        "max",
        max,
        "sum",
        sum,
    ] = words.as_slice()
    else {
        return None;
    };
    decimal(sum)?;
    Some(Latencies {
        calls: count.parse().ok()?,
        mean_seconds: decimal(mean)?,
        stddev_seconds: decimal(deviation)?,
        min_seconds: decimal(min)?,
        max_seconds: decimal(max)?,
    })
}

/// `50% 0.000544561`
fn parse_percentile(text: &str) -> Option<(f64, f64)> {
    let (percent, seconds) = text.split_once("% ")?;
    Some((decimal(percent)?, decimal(seconds)?))
}

/// `2448, received: 2448`
fn parse_byte_counts(text: &str) -> Option<(u64, u64)> {
    let (sent, received) = text.split_once(", received: ")?;
    Some((sent.parse().ok()?, received.parse().ok()?))
}

/// `Code 200 : 100 (100.0 %)`, `tcp short read : 2 (1.3 %)`
fn parse_return_code(line: &str) -> Option<(Protocol, String, u64)> {
    let (kind, rest) = match (line.strip_prefix("Code "), line.strip_prefix("tcp ")) {
        (Some(rest), _) => (Protocol::Http, rest),
        (_, Some(rest)) => (Protocol::Tcp, rest),
        _ => return None,
    };
    let (code, rest) = rest.rsplit_once(" : ")?;
    let (calls, percentage) = rest.split_once(" (")?;
    percentage.strip_suffix(" %)")?;
    Some((kind, code.trim().to_owned(), calls.parse().ok()?))
}
