use super::*;
use crate::phase_result::{MAX_ERROR_KEYS, OTHER_ERRORS};

#[test]
fn excess_error_keys_are_counted_as_other() {
    let mut record = SeriesRecord::default();
    for i in 0..200 {
        record.record_failure(format!("unknown/e{i}"));
    }
    let mut series = Series::empty("x");
    record.drain_into(&mut series);
    assert_eq!(series.errors.len(), MAX_ERROR_KEYS + 1);
    assert_eq!(series.errors.values().sum::<u64>(), 200);
    assert_eq!(series.errors[OTHER_ERRORS], 200 - MAX_ERROR_KEYS as u64);
}

#[test]
fn failures_are_excluded_from_latency_histograms() {
    let mut record = SeriesRecord::default();
    record.record_failure("http/429".to_owned());
    record.record_success(2_000, Some(1_000));
    let mut series = Series::empty("x");
    record.drain_into(&mut series);
    assert_eq!(series.response_time.len(), 1);
    assert_eq!((series.succeeded, series.failed), (1, 1));
    assert_eq!(series.errors["http/429"], 1);
}

#[test]
fn drained_request_statistics_are_not_counted_twice() {
    let mut recorder = Recorder::new(2, RawMode::All);
    recorder.series[1].sent = 1;
    recorder.series[1].record_success(5_000, Some(4_000));
    recorder.series[0].record_retry(429);
    assert_eq!(recorder.active_series().count(), 2);
    let mut series = Series::empty("x");
    for _ in 0..2 {
        for (_, record) in recorder.active_series() {
            record.drain_into(&mut series);
        }
    }
    assert_eq!((series.sent, series.response_time.len()), (1, 1));
    assert_eq!(series.service_time.len(), 1);
    assert_eq!(series.counters[counter::RETRIES], 1);
    assert_eq!(series.counters["retried_429"], 1);
    assert_eq!(recorder.active_series().count(), 0);
}

#[test]
fn raw_samples_store_each_distinct_failure_once_across_shards() {
    let mut columns = RawColumns::default();
    columns.push(0, 1, 2, 3, Some(&Failure::http(500)));
    columns.push(0, 4, 5, 6, None);
    columns.push(0, 7, 8, 9, Some(&Failure::http(500)));
    let mut samples = Samples::default();
    columns.append_to(&mut samples, &[3], SystemTime::UNIX_EPOCH);
    columns.append_to(&mut samples, &[4], SystemTime::UNIX_EPOCH);
    assert_eq!(samples.failures.len(), 1);
    assert_eq!(samples.failure, [1, 0, 1, 1, 0, 1]);
    assert_eq!(samples.series, [3, 3, 3, 4, 4, 4]);
}
