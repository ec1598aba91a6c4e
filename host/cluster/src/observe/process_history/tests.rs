use http_body_util::Full;

use super::*;
use crate::{
    observe::MetricSelector,
    server_metrics::{Sample, metrics_response::read_metrics},
};

/// The time of the first poll, on the clock of the process.
const FIRST_POLL: f64 = 150.0;

/// Polls `metric` every 20 s; an empty text is a failed scrape. Returns the last reading and the number of restarts.
async fn read(metric: &str, texts: &[&str]) -> Result<(Reading, usize), String> {
    let selectors = [MetricSelector {
        name: metric.to_owned(),
        labels: Vec::new(),
    }];
    let (mut history, first_poll) = (ProcessHistory::default(), Instant::now());
    let (mut events, mut reading) = (Vec::new(), None);
    for (index, text) in texts
        .iter()
        .enumerate()
        .filter(|(_, text)| !text.is_empty())
    {
        let elapsed = Duration::from_secs(20 * index as u64);
        let mut scrape = Scrape::new(first_poll + elapsed, FIRST_POLL + elapsed.as_secs_f64());
        let response = http::Response::new(Full::from(format!("{text}\n")));
        let record = |sample: &Sample<'_>| scrape.record(&selectors, sample);
        read_metrics(response, usize::MAX, |_| true, record)
            .await
            .unwrap();
        reading = Some(history.add(scrape, first_poll, &mut events));
    }
    Ok((reading.unwrap()?, events.len()))
}

async fn poll(metric: &str, texts: &[&str]) -> Result<(Value, usize), String> {
    let (mut reading, restarts) = read(metric, texts).await?;
    Ok((reading.values.remove(0).1, restarts))
}

fn process(start_time: f64, cpu: f64) -> String {
    format!("process_start_time_seconds {start_time}\nprocess_cpu_seconds_total {cpu}")
}

#[tokio::test]
async fn sums_series_that_appear_reset_and_return() {
    let texts = [
        "a_total{b=\"1\",c=\"1\"} 10",
        "a_total{c=\"1\",b=\"1\"} 15\na_total{b=\"2\"} 2",
        "a_total{b=\"1\",c=\"1\"} 3",
        "other 1",
        "a_total{b=\"2\"} 6",
    ];
    for (index, increase) in [(0, 0.0), (1, 7.0), (2, 3.0), (4, 4.0)] {
        assert_eq!(
            poll("a_total", &texts[..=index]).await,
            Ok((Value::Increase(increase), 0)),
            "{index}"
        );
    }
}

#[tokio::test]
async fn declared_type_overrides_the_suffix() {
    for (metric, text, value) in [
        ("a", "# TYPE a counter\na 5", Value::Increase(0.0)),
        (
            "a_total",
            "# TYPE a_total gauge\na_total 5",
            Value::Gauge(5.0),
        ),
        ("a", "a 5\na_count{b=\"c\"} 9\na_max 7", Value::Gauge(5.0)),
    ] {
        assert_eq!(poll(metric, &[text]).await, Ok((value, 0)), "{text}");
    }
}

#[tokio::test]
async fn summary_has_a_count_and_a_sum() {
    let texts = [
        "a_sum 1\na_count 2",
        "a{quantile=\"0.5\"} 9\na_sum 7\na_count 5",
    ];
    let (value, _) = poll("a", &texts).await.unwrap();
    assert!(
        matches!(&value, Value::Histogram(new) if new.bounds() == [(f64::INFINITY, 3.0)] && new.sum() == 6.0),
        "{value:?}"
    );
}

#[tokio::test]
async fn distinguishes_restarts_from_clock_adjustments_and_replicas() {
    for (start_time, cpu, expected) in [
        (99.0, 903.0, Some((3.0, 0))),
        (160.5, 904.0, Some((904.0, 1))),
        (148.0, 4.0, Some((4.0, 1))),
        (100.0, 4.0, Some((4.0, 1))),
        (100.0, 800.0, None),
        (99.7, 904.0, None),
        (107.9, 904.0, None),
    ] {
        let result = poll("a", &[&process(100.0, 900.0), &process(start_time, cpu)]).await;
        let expected = expected.map(|(cpu, restarts)| (Value::Increase(cpu), restarts));
        assert_eq!(result.ok(), expected, "{start_time}, {cpu}");
    }
    let (old, new) = (process(100.0, 9.0), process(160.0, 1.0));
    poll("a", &[&old, &new, &old, &old]).await.unwrap_err();
}

#[tokio::test]
async fn only_a_new_process_counts_from_zero() {
    for (start_time, increase) in [(100.0, 0.0), (160.0, 4.0)] {
        let result = poll("a", &["", &process(start_time, 4.0)]).await;
        assert_eq!(result, Ok((Value::Increase(increase), 0)));
    }
}

#[tokio::test]
async fn invalid_and_missing_counters_are_incomplete() {
    for (texts, increase, is_incomplete) in [
        (&["a_total 5", "b 1"][..], None, true),
        (&["a_total 5", "a_total -1"], None, true),
        (
            &["a_total 5", "a_total 6\na_total{b=\"c\"} NaN"],
            None,
            true,
        ),
        (&["a_total 5", "a_total +Inf", "a_total 8"], Some(3.0), true),
        (&["a_total NaN", "a_total 8"], Some(0.0), true),
        (&["b 1", "a_total 1e6"], Some(0.0), true),
        (
            &["b 1", "a_total 8\nprocess_resident_memory_bytes 1"],
            Some(0.0),
            true,
        ),
        (&["b 1", "a_total 8"], Some(8.0), false),
        (&["b 1", "b 1", "a_total 1e6"], Some(1e6), false),
        (
            &[
                "a_total 1\na_total{b=\"c\"} 10",
                "a_total 2",
                "a_total 3\na_total{b=\"c\"} 30",
            ],
            Some(1.0),
            true,
        ),
    ] {
        let (reading, _) = read("a_total", texts).await.unwrap();
        let value = BTreeMap::from_iter(reading.values).remove(&Quantity::Metric(0));
        assert_eq!(value, increase.map(Value::Increase), "{texts:?}");
        assert_eq!(!reading.incomplete.is_empty(), is_incomplete, "{texts:?}");
    }
}

#[tokio::test]
async fn only_a_named_gauge_may_be_negative() {
    let text = process(100.0, -1.0) + "\nprocess_resident_memory_bytes -5\na -2";
    let result = poll("a", &[&process(100.0, 9.0), &text]).await;
    assert_eq!(result, Ok((Value::Gauge(-2.0), 0)));
}

#[tokio::test]
async fn uses_the_latest_sample_of_each_series() {
    for (texts, increase) in [
        (&["a_total 1", "a_total 3\na_total{b=\"\"} 9"][..], 2.0),
        (
            &[
                "a_total 1 1000",
                "a_total 2 2000\na_total 5 4000\na_total 3 3000",
            ],
            4.0,
        ),
        (&["a_total 5 2000", "a_total 1 1000", "a_total 6 3000"], 1.0),
    ] {
        let result = poll("a_total", texts).await;
        assert_eq!(result, Ok((Value::Increase(increase), 0)), "{texts:?}");
    }
}

#[tokio::test]
async fn lagging_series_keeps_its_increase_and_its_own_rate() {
    let texts = [
        "a_total 0 1000\na_total{b=\"c\"} 0 9000",
        "a_total 8 5000\na_total{b=\"c\"} 0 9000",
        "a_total 8 5000\na_total{b=\"c\"} 1 10000",
    ];
    let (reading, _) = read("a_total", &texts).await.unwrap();
    assert_eq!(reading.values[0].1, Value::Increase(9.0));
    assert_eq!(reading.timestamps[&Quantity::Metric(0)].rate, Some(3.0));
}
