use super::*;

fn operation_outcome(
    sent: Instant,
    ms: u64,
    result: Result<&'static str, ApiFailure>,
) -> OperationOutcome {
    OperationOutcome {
        series: "POST /x".into(),
        sent_at: sent,
        completed_at: sent + Duration::from_millis(ms),
        credential_wait: Duration::ZERO,
        has_dropped_field: false,
        result: result.map(Into::into),
    }
}

#[test]
fn records_response_time_and_service_time_separately() {
    let start = Instant::now();
    let mut recorder = Recorder {
        start: Some((start, SystemTime::now())),
        actions: 2,
        started_actions: 2,
        ..Recorder::default()
    };
    let sent = start + Duration::from_millis(30);
    recorder.record_retry("POST /x", 429);
    recorder.record_retry("POST /x", 0);
    recorder.record_sent(&operation_outcome(sent, 10, Ok("abc")), start, true);
    let failure = ApiFailure {
        class: "http/409".into(),
        ..ApiFailure::new(Code::Conflict, "no")
    };
    recorder.record_sent(&operation_outcome(sent, 20, Err(failure)), start, false);
    let outcome = recorder.into_outcome("x");
    assert_eq!((outcome.succeeded, outcome.failed), (1, 1));
    assert_eq!(outcome.phase.length, Duration::from_millis(50));
    assert_eq!(outcome.phase.end_reason, EndReason::Completed);
    let series = &outcome.phase.series[0];
    assert_eq!(series.response_time.max() / 1_000_000, 40);
    assert_eq!(series.service_time.max() / 1_000_000, 10);
    assert_eq!(series.errors["http/409"], 1);
    assert_eq!(series.counters[counter::LATE], 1);
    assert_eq!(outcome.retries, 2);
    assert_eq!(series.counters[counter::retried(429)], 1);
    assert_eq!(outcome.messages["http/409"], ["no"]);
}

#[test]
fn phase_duration_includes_pacing_interval_after_last_action() {
    let length = |actions, burst| {
        let start = Instant::now();
        let mut recorder = Recorder {
            start: Some((start, SystemTime::now())),
            started_actions: actions,
            pacing: Pacing::new(2.0, burst, false),
            ..Recorder::default()
        };
        recorder.record_sent(&operation_outcome(start, 100, Ok("")), start, false);
        recorder.into_outcome("x").phase.length.as_millis()
    };
    // A single action has no rate.
    assert_eq!((length(1, 1), length(3, 1)), (100, 1500));
    assert_eq!((length(3, 2), length(3, 10)), (1000, 100));
}

#[test]
fn caps_number_of_stored_error_messages_and_classes() {
    let mut recorder = Recorder::default();
    for i in 0..1000 {
        let failure = ApiFailure {
            class: format!("unknown/{}", i % 100),
            ..ApiFailure::new(Code::Failed, "m")
        };
        recorder.record_unsent(&failure);
    }
    let repeated = ApiFailure {
        class: "unknown/0".into(),
        ..ApiFailure::new(Code::Failed, "m")
    };
    for _ in 0..100 {
        recorder.record_unsent(&repeated);
    }
    let outcome = recorder.into_outcome("x");
    assert_eq!(outcome.failed, 1100);
    assert_eq!(outcome.messages["unknown/0"].len(), MAX_MESSAGES);
    assert_eq!(outcome.phase.series[0].errors.len(), MAX_CLASSES + 1);
}
