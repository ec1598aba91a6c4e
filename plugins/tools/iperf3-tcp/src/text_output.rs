//! Parses the human-readable output: interval rows, then totals per stream and, with several streams, `[SUM]`.
//!
//! `--timestamps` and `--title` prefix each line with arbitrary text.

use net_tool::{Metric, Metrics, ToolError, names::metric, number_parser::decimal};

/// Maximum number of opening brackets to try as the start of a row: a title or timestamp may contain brackets too.
const MAX_BRACKETS: usize = 4;

#[derive(Clone, Copy, PartialEq)]
enum Direction {
    Forward,
    /// `[RX-C]`, the second direction of `--bidir`.
    Reverse,
}

#[derive(Clone, Copy, PartialEq)]
enum Side {
    Sender,
    Receiver,
}

struct Row<'a> {
    /// `[5]` or `[SUM]`.
    id: &'a str,
    direction: Direction,
    side: Side,
    seconds: f64,
    bits_per_second: f64,
    /// The words between the rate and the last word.
    rest: Vec<&'a str>,
}

pub(crate) fn parse(text: &str) -> Result<Vec<Metric>, ToolError> {
    let mut rows = Vec::new();
    let (mut started, mut done, mut in_server_output) = (false, false, false);
    for line in text.lines() {
        let (is_start, is_end) = (
            line.contains("Connecting to host "),
            line.ends_with("iperf Done."),
        );
        if is_start && started || is_end && done {
            return Err(ToolError::malformed(
                "the output contains more than one iperf3 run; expected one",
            ));
        }
        started |= is_start;
        done |= is_end;
        // `--get-server-output` adds the server's text before the last line.
        in_server_output = !is_end && (in_server_output || line.ends_with("Server output:"));
        if in_server_output {
            continue;
        }
        if line.contains("Server listening on") {
            return Err(ToolError::malformed(
                "expected client output, but found server output",
            ));
        }
        if started && (line.ends_with("sender") || line.ends_with("receiver")) {
            let mut starts = line.match_indices('[').take(MAX_BRACKETS);
            let row = starts.find_map(|(start, _)| parse_row(line.get(start..)?));
            rows.push(row.ok_or_else(|| {
                ToolError::malformed(format!("cannot parse summary row: {}", line.trim()))
            })?);
        }
    }
    if !started {
        let first = text.lines().next().unwrap_or_default();
        if text.trim_start().starts_with("Usage:") {
            return Err(ToolError::from_message(first));
        }
        return Err(ToolError::malformed(format!("not iperf3 output: {first}")));
    }
    if !done {
        return Err(ToolError::truncated(
            "the output is truncated: the last line is not `iperf Done.`",
        ));
    }
    let received = find_summary_row(&rows, Direction::Forward, Side::Receiver)?
        .ok_or_else(|| ToolError::malformed("the output has no `receiver` summary row"))?;
    if received.bits_per_second == 0.0 {
        return Err(ToolError::no_data("0 bytes received"));
    }
    let mut metrics = Metrics::default();
    metrics.add(metric::BANDWIDTH_BITS_PER_SECOND, received.bits_per_second)?;
    metrics.add(metric::DURATION_SECONDS, received.seconds)?;
    if let Some(sent) = find_summary_row(&rows, Direction::Forward, Side::Sender)? {
        metrics.add(metric::SENT_BANDWIDTH_BITS_PER_SECOND, sent.bits_per_second)?;
        metrics.add_optional(metric::RETRANSMITS, sent.retransmits())?;
    }
    if let Some(received) = find_summary_row(&rows, Direction::Reverse, Side::Receiver)? {
        if received.bits_per_second == 0.0 {
            return Err(ToolError::no_data(
                "0 bytes received in the reverse direction",
            ));
        }
        metrics.add(
            metric::REVERSE_BANDWIDTH_BITS_PER_SECOND,
            received.bits_per_second,
        )?;
    }
    if let Some(sent) = find_summary_row(&rows, Direction::Reverse, Side::Sender)? {
        metrics.add_optional(metric::REVERSE_RETRANSMITS, sent.retransmits())?;
    }
    received.add_udp_metrics(&mut metrics)?;
    Ok(metrics.finish())
}

/// The row for one direction and side: `[SUM]` if there are several streams.
fn find_summary_row<'a, 'b>(
    rows: &'a [Row<'b>],
    direction: Direction,
    side: Side,
) -> Result<Option<&'a Row<'b>>, ToolError> {
    let rows: Vec<_> = rows
        .iter()
        .filter(|row| row.direction == direction && row.side == side)
        .collect();
    let sums: Vec<_> = rows.iter().copied().filter(|row| row.id == "SUM").collect();
    match (sums.as_slice(), rows.as_slice()) {
        ([sum], [_, _, ..]) => Ok(Some(sum)),
        ([], []) => Ok(None),
        ([], [row]) => Ok(Some(row)),
        _ => Err(ToolError::malformed(
            "iperf3's [SUM] rows do not match its per-stream summary rows",
        )),
    }
}

/// `[  5]   0.00-2.00   sec  3.32 GBytes  14.2 Gbits/sec    5             sender`
fn parse_row(line: &str) -> Option<Row<'_>> {
    let (id, rest) = line.strip_prefix('[')?.split_once(']')?;
    let id = id.trim();
    if id != "SUM" && id.parse::<u32>().is_err() {
        return None;
    }
    let (role, rest) = match rest.strip_prefix('[') {
        Some(rest) => rest.split_once(']')?,
        None => ("TX-C", rest),
    };
    let direction = match role {
        "TX-C" => Direction::Forward,
        "RX-C" => Direction::Reverse,
        _ => return None,
    };
    let words: Vec<_> = rest.split_whitespace().collect();
    let [
        interval,
        "sec",
        amount,
        amount_unit,
        rate,
        rate_unit,
        rest @ ..,
        side,
    ] = words.as_slice()
    else {
        return None;
    };
    let side = match *side {
        "sender" => Side::Sender,
        "receiver" => Side::Receiver,
        _ => return None,
    };
    let (from, to) = interval.split_once('-')?;
    let seconds = decimal(to)? - decimal(from)?;
    // The amount is rounded and not used, but it must be a number.
    decimal(amount)?;
    amount_unit.strip_suffix("Bytes")?;
    Some(Row {
        id,
        direction,
        side,
        seconds,
        bits_per_second: decimal(rate)? * bits_per_unit(rate_unit.strip_suffix("/sec")?)?,
        rest: rest.to_vec(),
    })
}

/// Bits per unit. Prefixes are powers of 1000 for bits, and powers of 1024 for bytes.
fn bits_per_unit(unit: &str) -> Option<f64> {
    let (prefix, base, bits) = match (unit.strip_suffix("bits"), unit.strip_suffix("Bytes")) {
        (Some(prefix), _) => (prefix, 1e3_f64, 1.0),
        (_, Some(prefix)) => (prefix, 1024.0, 8.0),
        _ => return None,
    };
    let power = ["", "K", "M", "G", "T"]
        .iter()
        .position(|candidate| *candidate == prefix)?;
    Some(bits * base.powi(i32::try_from(power).ok()?))
}

impl Row<'_> {
    /// The number after the rate of a sending TCP stream.
    fn retransmits(&self) -> Option<f64> {
        match self.rest.as_slice() {
            [count] => decimal(count),
            _ => None,
        }
    }

    /// Adds the UDP metrics that follow the rate: `0.006 ms  0/77 (0%)`.
    fn add_udp_metrics(&self, metrics: &mut Metrics) -> Result<(), ToolError> {
        let [jitter_ms, "ms", counts, _percent] = self.rest.as_slice() else {
            return Ok(());
        };
        let invalid = || ToolError::malformed("cannot parse the UDP columns of the summary row");
        let (lost, packets) = counts.split_once('/').ok_or_else(invalid)?;
        let jitter_ms = decimal(jitter_ms).ok_or_else(invalid)?;
        let lost = decimal(lost).ok_or_else(invalid)?;
        let packets = decimal(packets).ok_or_else(invalid)?;
        metrics.add(metric::JITTER_SECONDS, jitter_ms / 1e3)?;
        metrics.add(metric::LOST_PACKETS, lost)?;
        metrics.add(metric::PACKETS, packets)?;
        if packets > 0.0 {
            metrics.add(metric::LOST_RATIO, lost / packets)?;
        }
        Ok(())
    }
}
