//! Parses the `end` section of a run and converts it to metrics.

use std::fmt;

use net_tool::{ErrorClass, Metric, Metrics, ToolError, names::metric};
use serde::Deserialize;
use serde::de::{Deserializer, Error, IgnoredAny, MapAccess, Visitor};
use serde_json::{Map, Value};

/// The part of `start` that holds the requested test parameters.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Start {
    test_start: Option<TestStart>,
    /// Only in the output of a server.
    accepted_connection: Option<IgnoredAny>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct TestStart {
    /// Duration in seconds; 0 if a number of bytes or blocks was requested.
    duration: Option<f64>,
    /// 1 if the server sends.
    reverse: Option<u8>,
}

/// `end`: the totals of all streams.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct End {
    streams: Vec<Stream>,
    sum: Option<Sum>,
    sum_bidir_reverse: Option<Sum>,
    sum_sent: Option<Sum>,
    sum_received: Option<Sum>,
    sum_sent_bidir_reverse: Option<Sum>,
    sum_received_bidir_reverse: Option<Sum>,
    cpu_utilization_percent: Option<Cpu>,
}

/// Up to 3.10, the sums for both directions of `--bidir` have the same keys. The sums for the data that the client sent
/// come first; the others are renamed here to the keys that newer versions use.
pub(crate) fn both_directions<'de, D: Deserializer<'de>>(end: D) -> Result<Option<End>, D::Error> {
    struct MembersVisitor;

    impl<'de> Visitor<'de> for MembersVisitor {
        type Value = Map<String, Value>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Self::Value, A::Error> {
            let mut end = Map::new();
            while let Some((mut key, value)) = members.next_entry::<String, Value>()? {
                if end.contains_key(&key) {
                    key.push_str("_bidir_reverse");
                }
                end.insert(key, value);
            }
            Ok(end)
        }
    }

    let end = Value::Object(end.deserialize_map(MembersVisitor)?);
    End::deserialize(end).map(Some).map_err(D::Error::custom)
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Stream {
    sender: Option<Sender>,
}

/// The sending half of a stream. Round trip times are in microseconds.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Sender {
    /// True if this client sends: only the sender knows the TCP state. Missing up to 3.6.
    sender: Option<bool>,
    mean_rtt: Option<f64>,
    min_rtt: Option<f64>,
    max_rtt: Option<f64>,
}

#[derive(Debug, Deserialize)]
struct Sum {
    seconds: f64,
    bytes: f64,
    bits_per_second: f64,
    retransmits: Option<f64>,
    jitter_ms: Option<f64>,
    lost_packets: Option<f64>,
    packets: Option<f64>,
    lost_percent: Option<f64>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Cpu {
    host_total: f64,
    host_user: f64,
    host_system: f64,
    remote_total: f64,
    remote_user: f64,
    remote_system: f64,
}

/// A run counts as interrupted if it lasted less than this fraction of the requested duration.
const MIN_DURATION_RATIO: f64 = 0.9;

/// The metrics of a run that reported no error.
pub(crate) fn metrics(start: &Start, end: &End) -> Result<Vec<Metric>, ToolError> {
    let is_reverse = start
        .test_start
        .as_ref()
        .is_some_and(|test| test.reverse == Some(1));
    if is_reverse
        && start.accepted_connection.is_some()
        && end
            .sum_received
            .as_ref()
            .is_some_and(|sum| sum.bytes == 0.0)
    {
        return Err(ToolError::malformed(
            "expected client output, but found the output of a server that only sent, and so lacks the received bytes",
        ));
    }
    let mut metrics = Metrics::default();
    let requested_seconds = start.test_start.as_ref().and_then(|test| test.duration);
    let received = match (&end.sum_received, &end.sum) {
        (Some(received), _) => received,
        // Before 3.11, UDP has one sum for each direction, with the sender's rate.
        (None, Some(sum)) => {
            return legacy_udp_metrics(
                metrics,
                sum,
                end.sum_bidir_reverse.as_ref(),
                requested_seconds,
            );
        }
        (None, None) => return Err(ToolError::no_data("iperf3 reported no total throughput")),
    };
    received.check("sum_received", RATE_TOLERANCE)?;
    check_complete(received, requested_seconds)?;
    if received.bytes == 0.0 {
        return Err(ToolError::no_data("0 bytes received"));
    }
    metrics.add(metric::BANDWIDTH_BITS_PER_SECOND, received.bits_per_second)?;
    metrics.add(metric::RECEIVED_BYTES, received.bytes)?;
    metrics.add(metric::DURATION_SECONDS, received.seconds)?;
    if let Some(sent) = &end.sum_sent {
        sent.check("sum_sent", RATE_TOLERANCE)?;
        // A receiver reports 0 bytes sent, because it does not know the number.
        if sent.bytes > 0.0 {
            metrics.add(metric::SENT_BANDWIDTH_BITS_PER_SECOND, sent.bits_per_second)?;
            metrics.add(metric::SENT_BYTES, sent.bytes)?;
            metrics.add_optional(metric::RETRANSMITS, known_count(sent.retransmits))?;
        }
    }
    add_reverse_metrics(&mut metrics, end)?;
    add_udp_metrics(&mut metrics, received)?;
    add_rtt_metrics(&mut metrics, &end.streams)?;
    if let Some(cpu) = &end.cpu_utilization_percent {
        let local = [cpu.host_total, cpu.host_user, cpu.host_system];
        let remote = [cpu.remote_total, cpu.remote_user, cpu.remote_system];
        for (name, parts) in [
            (metric::CPU_LOCAL_PERCENT, local),
            (metric::CPU_REMOTE_PERCENT, remote),
        ] {
            // All values are 0 if the peer sent no report.
            if parts.iter().any(|&part| part != 0.0) {
                metrics.add(name, parts[0])?;
            }
        }
    }
    Ok(metrics.finish())
}

/// Adds the metrics for the reverse direction of `--bidir`.
fn add_reverse_metrics(metrics: &mut Metrics, end: &End) -> Result<(), ToolError> {
    let Some(received) = &end.sum_received_bidir_reverse else {
        return Ok(());
    };
    received.check("sum_received_bidir_reverse", RATE_TOLERANCE)?;
    if received.bytes == 0.0 {
        return Err(ToolError::no_data(
            "0 bytes received in the reverse direction",
        ));
    }
    metrics.add(
        metric::REVERSE_BANDWIDTH_BITS_PER_SECOND,
        received.bits_per_second,
    )?;
    let sent = end.sum_sent_bidir_reverse.as_ref();
    let retransmits = sent.and_then(|sent| known_count(sent.retransmits));
    metrics.add_optional(metric::REVERSE_RETRANSMITS, retransmits)
}

/// Adds the UDP-only metrics.
fn add_udp_metrics(metrics: &mut Metrics, sum: &Sum) -> Result<(), ToolError> {
    metrics.add_optional(metric::JITTER_SECONDS, sum.jitter_ms.map(|ms| ms / 1e3))?;
    let (Some(lost), Some(packets)) = (known_count(sum.lost_packets), sum.packets) else {
        return Ok(());
    };
    metrics.add(metric::LOST_PACKETS, lost)?;
    metrics.add(metric::PACKETS, packets)?;
    metrics.add_optional(
        metric::LOST_RATIO,
        sum.lost_percent.map(|percent| percent / 1e2),
    )
}

/// Adds the round-trip times of the streams on which the client sends. For other streams the client does not know the
/// TCP state, and reports 0.
fn add_rtt_metrics(metrics: &mut Metrics, streams: &[Stream]) -> Result<(), ToolError> {
    let sending: Vec<_> = streams
        .iter()
        .filter_map(|stream| stream.sender.as_ref())
        .filter(|sender| sender.sender != Some(false))
        .collect();
    let values = |field: fn(&Sender) -> Option<f64>| {
        sending
            .iter()
            .filter_map(|sender| field(sender))
            .filter(|&us| us > 0.0)
            .collect::<Vec<f64>>()
    };
    let means = values(|sender| sender.mean_rtt);
    if !means.is_empty() {
        #[expect(clippy::cast_precision_loss, reason = "there are at most 128 streams")]
        let mean_us = means.iter().sum::<f64>() / means.len() as f64;
        metrics.add(metric::RTT_MEAN_SECONDS, mean_us / 1e6)?;
    }
    let min_us = values(|sender| sender.min_rtt).into_iter().reduce(f64::min);
    let max_us = values(|sender| sender.max_rtt).into_iter().reduce(f64::max);
    metrics.add_optional(metric::RTT_MIN_SECONDS, min_us.map(|us| us / 1e6))?;
    metrics.add_optional(metric::RTT_MAX_SECONDS, max_us.map(|us| us / 1e6))
}

/// Returns the metrics of a UDP run before 3.11, including the reverse direction of `--bidir`.
fn legacy_udp_metrics(
    mut metrics: Metrics,
    sum: &Sum,
    reverse_sum: Option<&Sum>,
    requested_seconds: Option<f64>,
) -> Result<Vec<Metric>, ToolError> {
    check_complete(sum, requested_seconds)?;
    metrics.add(metric::BANDWIDTH_BITS_PER_SECOND, sum.received_rate()?)?;
    metrics.add(metric::DURATION_SECONDS, sum.seconds)?;
    metrics.add(metric::SENT_BANDWIDTH_BITS_PER_SECOND, sum.bits_per_second)?;
    metrics.add(metric::SENT_BYTES, sum.bytes)?;
    let reverse_rate = reverse_sum.map(Sum::received_rate).transpose()?;
    metrics.add_optional(metric::REVERSE_BANDWIDTH_BITS_PER_SECOND, reverse_rate)?;
    add_udp_metrics(&mut metrics, sum)?;
    Ok(metrics.finish())
}

fn check_complete(sum: &Sum, requested_seconds: Option<f64>) -> Result<(), ToolError> {
    match requested_seconds {
        Some(requested) if sum.seconds < requested * MIN_DURATION_RATIO => {
            let message = format!(
                "iperf3 stopped after {} s of the requested {requested} s",
                sum.seconds
            );
            Err(ToolError::new(ErrorClass::Interrupted, message))
        }
        _ => Ok(()),
    }
}

/// Filters out the -1 that means "unknown".
fn known_count(count: Option<f64>) -> Option<f64> {
    count.filter(|&count| count >= 0.0)
}

/// Allowed relative difference between a rate and bytes divided by time. Most corrupted digits cause a larger
/// difference.
const RATE_TOLERANCE: f64 = 0.01;
/// The tolerance if the time is the receiver's and the rate is the sender's: one side finishes up to tens of
/// milliseconds later.
const CROSS_HOST_RATE_TOLERANCE: f64 = 0.1;

impl Sum {
    /// Checks that rate, bytes and time are consistent.
    fn check(&self, name: &str, tolerance: f64) -> Result<(), ToolError> {
        if self.bytes == 0.0 && self.bits_per_second == 0.0 {
            return Ok(());
        }
        let rate = self.bytes * 8.0 / self.seconds;
        let is_consistent = (self.bits_per_second - rate).abs() <= rate * tolerance;
        if self.seconds > 0.0 && is_consistent {
            return Ok(());
        }
        Err(ToolError::malformed(format!(
            "{name}: {} bytes in {} s do not match the reported rate of {} bit/s",
            self.bytes, self.seconds, self.bits_per_second
        )))
    }

    /// The receive rate, computed from a sum with the sender's bytes and rate and the receiver's losses. All datagrams
    /// have the same size, so the lost fraction can be subtracted from the send rate.
    fn received_rate(&self) -> Result<f64, ToolError> {
        self.check("sum", CROSS_HOST_RATE_TOLERANCE)?;
        let (Some(lost), Some(packets)) = (known_count(self.lost_packets), self.packets) else {
            return Err(ToolError::no_data(
                "iperf3 did not report how many datagrams were received",
            ));
        };
        if packets <= 0.0 || lost >= packets {
            return Err(ToolError::no_data("0 datagrams received"));
        }
        // Some servers count datagrams, but not their bytes.
        if self.bytes <= 0.0 {
            let message = format!(
                "iperf3 counted {packets} datagrams and 0 bytes, so the throughput is unknown"
            );
            return Err(ToolError::no_data(message));
        }
        Ok(self.bits_per_second * (1.0 - lost / packets))
    }
}
