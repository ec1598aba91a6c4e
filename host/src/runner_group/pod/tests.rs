use super::*;

#[tokio::test]
async fn who_is_stopped_does_not_wait_for_its_moment() {
    let stop = Stop::new();
    stop.stop();
    let hour = Duration::from_secs(3600);
    tokio::time::timeout(Duration::from_secs(60), own_moment(hour, &stop))
        .await
        .unwrap();
}

#[test]
fn what_does_not_fit_goes_without_raw_data_once() {
    let report = json!({
        "findings": [],
        "phases": [{"name": "a", "raw": {"series": [0]}}, {"name": "b"}],
        "overall": {"sent": 7},
    });
    let why = DeliverError::TooLarge {
        bytes: 9,
        parts: 3,
        room: 2,
    };
    let smaller = without_raw_data(report.to_string().as_bytes(), &why).unwrap();
    let read: Value = serde_json::from_slice(&smaller).unwrap();
    assert_eq!(read["phases"], json!([{"name": "a"}, {"name": "b"}]));
    assert_eq!(read["overall"]["sent"], 7);
    let message = read["findings"][0]["message"].as_str().unwrap();
    assert!(message.contains("reportParts"), "{message}");
    // There is no raw data left to remove.
    assert_eq!(without_raw_data(&smaller, &why), None);
}
