use super::*;

#[test]
fn parses_valid_tolerations_and_rejects_invalid_ones() {
    let exists = |key: &str| json!({"key": key, "operator": "Exists"});
    for (text, expected) in [
        ("*", json!({"operator": "Exists"})),
        ("gpu", exists("gpu")),
        (
            "example.com/gpu=a:NoSchedule",
            json!({"key": "example.com/gpu", "operator": "Equal", "value": "a", "effect": "NoSchedule"}),
        ),
        (
            "gpu:NoExecute",
            json!({"key": "gpu", "operator": "Exists", "effect": "NoExecute"}),
        ),
    ] {
        assert_eq!(parse_toleration(text).unwrap(), expected, "{text}");
    }
    for invalid in ["", "=a", "gpu:Never", ":NoSchedule"] {
        parse_toleration(invalid).expect_err(invalid);
    }
}

#[test]
fn traffic_paths_come_from_config_or_tolerances_or_default() {
    let resolve = |text: &str, host_network: bool| {
        let text = format!("{{benchmark: b, {text}}}");
        let mut measurement = Measurement::parse(&text, "test").unwrap();
        let paths = resolve_paths(&mut measurement, host_network);
        paths.map(|paths| (paths, measurement.pairs.paths))
    };
    for (text, host_network, expected) in [
        ("samples: 1", false, vec![TaskPath::Pod]),
        ("samples: 1", true, vec![TaskPath::Host]),
        (
            "pairs: {paths: [service, pod, pod]}",
            false,
            vec![TaskPath::Pod, TaskPath::Service],
        ),
        (
            "tolerances: [pod within 10% of host]",
            false,
            vec![TaskPath::Pod, TaskPath::Host],
        ),
    ] {
        let (paths, path_names) = resolve(text, host_network).unwrap();
        assert_eq!(paths, expected, "{text}");
        assert_eq!(path_names.len(), expected.len(), "{text}");
    }
    let error = resolve("pairs: {paths: [loopback]}", false).unwrap_err();
    assert!(error.to_string().contains("loopback"), "{error}");
}
