use super::*;

#[tokio::test]
async fn stopped_runner_delivers_report_without_delay() {
    let stop = StopSignal::new();
    stop.stop();
    let hour = Duration::from_secs(3600);
    tokio::time::timeout(Duration::from_secs(60), wait_for_turn(hour, &stop))
        .await
        .unwrap();
}

#[test]
fn drops_raw_data_from_oversized_report() {
    let report = json!({
        "findings": [],
        "phases": [{"name": "a", "raw": {"series": [0]}}, {"name": "b"}],
        "overall": {"sent": 7},
    });
    let error = DeliverError::TooLarge {
        bytes: 9,
        parts: 3,
        max_parts: 2,
    };
    let smaller = without_raw_data(report.to_string().as_bytes(), &error).unwrap();
    let parsed: Value = serde_json::from_slice(&smaller).unwrap();
    assert_eq!(parsed["phases"], json!([{"name": "a"}, {"name": "b"}]));
    assert_eq!(parsed["overall"]["sent"], 7);
    let message = parsed["findings"][0]["message"].as_str().unwrap();
    assert!(message.contains("reportParts"), "{message}");
    // There is no raw data left to remove.
    assert_eq!(without_raw_data(&smaller, &error), None);
}
