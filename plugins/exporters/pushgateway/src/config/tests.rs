use super::*;

fn parse_and_validate(json: &str) -> Result<Config, Failure> {
    let config: Config = kperf_sdk::config::parse(json)?;
    config.validate().map(|()| config)
}

#[test]
fn defaults_are_http_put_job_name_kperf_and_histograms() {
    let config = parse_and_validate("{}").unwrap();
    assert_eq!(
        (config.job.as_str(), config.method, config.latency),
        ("kperf", Method::Put, LatencyType::Histogram)
    );
    assert!(!config.per_interval);
}

#[test]
fn config_errors_name_the_invalid_key() {
    for (json, key) in [
        (r#"{"job": ""}"#, "job"),
        (r#"{"grouping": {"a-b": "x"}}"#, "grouping.a-b"),
        (r#"{"grouping": {"1a": "x"}}"#, "grouping.1a"),
        (r#"{"grouping": {"": "x"}}"#, "grouping."),
        (r#"{"grouping": {"__x": "x"}}"#, "grouping.__x"),
        (r#"{"grouping": {"job": "x"}}"#, "grouping.job"),
        (r#"{"buckets": []}"#, "buckets"),
        (r#"{"buckets": [0.1, 0.1]}"#, "buckets"),
        (r#"{"buckets": [0.2, 0.1]}"#, "buckets"),
        (r#"{"buckets": [-1]}"#, "buckets"),
        (r#"{"method": "DELETE"}"#, "method"),
        (r#"{"latency": "gauge"}"#, "latency"),
    ] {
        let failure = parse_and_validate(json).unwrap_err();
        assert_eq!(failure.code, "invalid-config", "{json}");
        assert_eq!(failure.find_hint("key"), Some(key), "{json}");
    }
    assert!(
        parse_and_validate(r#"{"jobs": "x"}"#)
            .unwrap_err()
            .message
            .contains("jobs")
    );
}

#[test]
fn schema_rejects_invalid_config() {
    let schema = kperf_sdk::config::schema::<Config>(None);
    let (mut schemas, mut compiler) = (boon::Schemas::new(), boon::Compiler::new());
    compiler.add_resource("config", schema).unwrap();
    let index = compiler.compile("config", &mut schemas).unwrap();
    for (json, valid) in [
        (r#"{}"#, true),
        (
            r#"{"grouping": {"zone": "a/b", "_": "x", "_a1": ""}, "method": "POST", "latency": "summary"}"#,
            true,
        ),
        (r#"{"grouping": {"a-b": "x"}}"#, false),
        (r#"{"grouping": {"__a": "x"}}"#, false),
        (r#"{"grouping": {"a": 1}}"#, false),
        (r#"{"job": ""}"#, false),
        (r#"{"buckets": [0]}"#, false),
        (r#"{"buckets": []}"#, false),
        (r#"{"method": "put"}"#, false),
        (r#"{"extra": 1}"#, false),
    ] {
        let value: serde_json::Value = serde_json::from_str(json).unwrap();
        assert_eq!(schemas.validate(&value, index).is_ok(), valid, "{json}");
    }
}
