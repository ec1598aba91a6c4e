//! The format in which a runner sends its intervals. Unlike those of a report, they have complete histograms.

use std::{
    collections::BTreeMap,
    io::Read as _,
    time::{Duration, SystemTime},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use flate2::{
    Compression,
    read::{DeflateDecoder, DeflateEncoder},
};
use kperf_engine::{
    histogram::{self, TimeHistogram},
    phase_result::{Counters, Interval, LoadState, Series},
};
use kperf_monitoring::server_metrics::request_labels::ClassifiedSeries;
use kperf_report::Counts;
use kperf_results::{interval_state, threshold::parse_counters};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use super::PhaseEvent;

const MAX_DECOMPRESSED_BYTES: u64 = 256 << 20;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Message {
    pub(super) events: Vec<TimedEvent>,
    /// Empty if the classes are those of the previous message.
    pub(super) classes: Vec<ClassifiedSeries>,
    /// Whether an aborting threshold has failed on the runner's own requests.
    pub(super) has_failed: bool,
    /// Whether the runner has stopped its load because of that failure.
    pub(super) has_aborted: bool,
    pub(super) is_last: bool,
}

impl Message {
    pub(super) fn encode(&self) -> std::io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        DeflateEncoder::new(&*serde_json::to_vec(self)?, Compression::default())
            .read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    pub(super) fn decode(bytes: &[u8]) -> std::io::Result<Self> {
        let mut json = Vec::new();
        DeflateDecoder::new(bytes)
            .take(MAX_DECOMPRESSED_BYTES)
            .read_to_end(&mut json)?;
        Ok(serde_json::from_slice(&json)?)
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct TimedEvent {
    pub(super) phase: String,
    pub(super) time: SystemTime,
    pub(super) event: PhaseEvent,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Interval")]
pub(super) struct IntervalFields {
    phase: String,
    index: u32,
    start: SystemTime,
    length: Duration,
    #[serde(default)]
    sending: Option<Duration>,
    #[serde(serialize_with = "write_series", deserialize_with = "read_series")]
    series: Vec<Series>,
    #[serde(serialize_with = "write_series", deserialize_with = "read_series")]
    workflows: Vec<Series>,
    #[serde(deserialize_with = "read_counters")]
    counters: Counters,
    in_flight: u64,
    max_send_lag: Duration,
    #[serde(
        default,
        serialize_with = "write_state",
        deserialize_with = "read_state"
    )]
    state: Option<LoadState>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Series")]
struct SeriesFields {
    name: String,
    #[serde(
        serialize_with = "write_histogram",
        deserialize_with = "read_histogram"
    )]
    response_time: TimeHistogram,
    #[serde(
        serialize_with = "write_histogram",
        deserialize_with = "read_histogram"
    )]
    service_time: TimeHistogram,
    sent: u64,
    succeeded: u64,
    failed: u64,
    received_bytes: u64,
    errors: BTreeMap<String, u64>,
    #[serde(deserialize_with = "read_counters")]
    counters: Counters,
}

#[derive(Serialize, Deserialize)]
struct SeriesItem(#[serde(with = "SeriesFields")] Series);

fn write_series<S: Serializer>(series: &[Series], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(series.iter().cloned().map(SeriesItem))
}

fn read_series<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Series>, D::Error> {
    let items = Vec::<SeriesItem>::deserialize(deserializer)?;
    Ok(items.into_iter().map(|item| item.0).collect())
}

fn write_histogram<S: Serializer>(times: &TimeHistogram, serializer: S) -> Result<S::Ok, S::Error> {
    STANDARD
        .encode(histogram::encode(times))
        .serialize(serializer)
}

fn read_histogram<'de, D: Deserializer<'de>>(deserializer: D) -> Result<TimeHistogram, D::Error> {
    let bytes = STANDARD
        .decode(String::deserialize(deserializer)?)
        .map_err(D::Error::custom)?;
    histogram::decode(&bytes).map_err(D::Error::custom)
}

fn write_state<S: Serializer>(state: &Option<LoadState>, serializer: S) -> Result<S::Ok, S::Error> {
    let counts = state.as_ref().map(interval_state::to_counts);
    counts.unwrap_or_default().serialize(serializer)
}

fn read_state<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<LoadState>, D::Error> {
    Ok(interval_state::from_counts(&Counts::deserialize(
        deserializer,
    )?))
}

fn read_counters<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Counters, D::Error> {
    Ok(parse_counters(&Counts::deserialize(deserializer)?))
}
