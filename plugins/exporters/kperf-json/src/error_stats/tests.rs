use super::*;

fn classes() -> report::Counts {
    report::counts([
        ("http/429", 3),
        ("http/500", 1),
        ("connection/connection refused", 2),
        ("http2-protocol/PROTOCOL_ERROR", 4),
        (
            "http2-protocol/http2: server sent GOAWAY and closed the connection; ErrCode=NO_ERROR, debug=",
            5,
        ),
        ("unknown/what/ever", 2),
        ("odd", 1),
        ("http/503", 0),
    ])
}

#[test]
fn map_format_has_one_entry_per_error_class() {
    let json = serde_json::to_value(error_stats(&classes(), ErrorStatsFormat::Map)).unwrap();
    assert_eq!(json["http/429"], 3);
    assert_eq!(json["unknown/what/ever"], 2);
    assert_eq!(json.as_object().unwrap().len(), 7);
    assert!(error_stats(&report::Counts::new(), ErrorStatsFormat::Map).is_omitted());
}

#[test]
fn classic_format_groups_errors_by_type() {
    let json = serde_json::to_value(error_stats(&classes(), ErrorStatsFormat::Classic)).unwrap();
    assert_eq!(
        json,
        serde_json::json!({
            "unknownErrors": ["odd", "what/ever", "what/ever"],
            "netErrors": { "connection refused": 2 },
            "responseCodes": { "429": 3, "500": 1 },
            "http2Errors": {
                "connectionErrors":
                    { "http2: server sent GOAWAY and closed the connection; ErrCode=NO_ERROR, debug=": 5 },
                "streamErrors": { "PROTOCOL_ERROR": 4 },
            },
        })
    );
}

#[test]
fn classic_error_stats_are_written_when_empty_and_cap_unknown_errors() {
    let empty = error_stats(&report::Counts::new(), ErrorStatsFormat::Classic);
    assert!(!empty.is_omitted());
    assert_eq!(
        serde_json::to_string(&empty).unwrap(),
        r#"{"unknownErrors":[],"netErrors":{},"responseCodes":{},"http2Errors":{}}"#
    );
    let many = report::counts([("unknown/x", u64::MAX)]);
    let ErrorStats::Classic(stats) = error_stats(&many, ErrorStatsFormat::Classic) else {
        panic!("expected the classic format")
    };
    assert_eq!(stats.unknown_errors.len(), 1_000);
}
