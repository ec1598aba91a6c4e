use super::*;
use crate::measurements::thresholds::Thresholds;

fn parse(json: &str) -> Config {
    kperf_sdk::config::parse(json).unwrap()
}

#[test]
fn empty_config_is_valid_and_uses_defaults() {
    let config = parse("{}");
    config.validate().unwrap();
    assert_eq!(config.definition(), Definition::Watch2026);
    assert_eq!(config.threshold_ns().unwrap(), 5_000_000_000);
    assert_eq!(
        parse(r#"{"workload": {}}"#).workload,
        Some(Workload::default())
    );
}

#[test]
fn validation_errors_name_the_invalid_key() {
    for (json, key) in [
        (r#"{"testConfig": "a.yaml", "workload": {}}"#, "workload"),
        (r#"{"threshold": "5"}"#, "threshold"),
        (r#"{"inFlight": 0}"#, "inFlight"),
        (r#"{"clientQps": -1}"#, "clientQps"),
        (r#"{"workload": {"pods": 0}}"#, "workload.pods"),
        (
            r#"{"workload": {"pods": 2, "namespaces": 3}}"#,
            "workload.namespaces",
        ),
        (
            r#"{"workload": {"ratePerSecond": 0}}"#,
            "workload.ratePerSecond",
        ),
        (r#"{"workload": {"timeout": "x"}}"#, "workload.timeout"),
    ] {
        let failure = parse(json).validate().unwrap_err();
        assert_eq!(failure.find_hint("key"), Some(key), "{json}");
    }
    assert!(kperf_sdk::config::parse::<Config>(r#"{"definition": "2025"}"#).is_err());
    assert!(kperf_sdk::config::parse::<Config>(r#"{"testconfig": "a"}"#).is_err());
}

#[test]
fn measurement_threshold_overrides_config_threshold() {
    let config = parse(r#"{"threshold": "7s", "definition": "api-2024"}"#);
    let thresholds = |all_ns, perc99_ns| Thresholds {
        default_ns: all_ns,
        perc99_ns,
        ..Thresholds::default()
    };
    let seconds = |overrides: &Thresholds| {
        let resolved = overrides.resolve(config.threshold_ns().unwrap());
        [resolved.perc50_ns, resolved.perc90_ns, resolved.perc99_ns].map(|ns| ns / 1_000_000_000)
    };
    assert_eq!(seconds(&thresholds(None, None)), [7, 7, 7]);
    assert_eq!(
        seconds(&thresholds(Some(20_000_000_000), None)),
        [20, 20, 20]
    );
    assert_eq!(seconds(&thresholds(None, Some(9_000_000_000))), [7, 7, 9]);
}
