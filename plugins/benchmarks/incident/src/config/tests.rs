use super::*;

fn parse_incident(config: Value) -> Result<Incident, Failure> {
    let context = RunContext {
        run_id: "r1".to_owned(),
        seed: 1,
        start_unix_us: 0,
        dry_run: false,
        labels: vec![Label {
            key: "kperf-host.io/run-namespace".to_owned(),
            value: "incident-r1".to_owned(),
        }],
    };
    Incident::from_config(&serde_json::from_value(config).unwrap(), &context)
}

#[test]
fn substitution_preserves_variable_types() {
    let incident = parse_incident(json!({
        "incident": "i",
        "variables": {"clients": 50, "kind": "pods"},
        "periods": {"before": "10s", "after": 40},
        "loads": [{"name": "reads", "client": "$clients", "requests": [{"staleList": {"resource": "$kind"}}]}],
        "disruptions": [{"name": "storm of $kind: $$5", "requests": []}],
    }))
    .unwrap();
    assert_eq!(incident.loads[0].spec["client"], 50);
    assert_eq!(incident.disruptions[0].name, "storm of pods: $5");
    assert_eq!(
        (
            incident.periods.before,
            incident.periods.during,
            incident.periods.after
        ),
        (10, 20, 40)
    );
}

#[test]
fn loads_pass_per_request_variables_to_the_generator() {
    let steps = |path: &str, max: Value| {
        json!([
            {"path": path, "capture": {"version": "/metadata/resourceVersion"}},
            {"path": "/$version/$$", "retry": {"on": 409, "max": max}},
        ])
    };
    let incident = parse_incident(json!({
        "incident": "i",
        "variables": {"n": 5},
        "loads": [{"name": "reads", "rate": "$n", "requests": [
            {"shares": "$n", "request": {"path": "/$namespace/$index/$$"}},
            {"name": "w", "steps": steps("/$random($n)", json!("$n"))},
        ]}],
    }))
    .unwrap();
    assert_eq!(incident.loads[0].spec["rate"], 5);
    assert_eq!(
        incident.loads[0].spec["requests"],
        json!([
            {"shares": 5, "request": {"path": "/incident-r1/$index/$$"}},
            {"name": "w", "steps": steps("/${random(0,4)}", json!(5))},
        ])
    );
}

#[test]
fn large_payloads_require_cluster_marked_as_disposable() {
    let file = |disposable: Value| {
        let large = json!({"name": "b", "count": 3000, "payload": 900_000, "manifest": {
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "c-$index"}, "data": "$payload",
        }});
        let loads = json!([{"name": "a", "requests": []}]);
        parse_incident(
            json!({"incident": "i", "loads": loads, "disruptions": [large], "disposable": disposable}),
        )
    };
    let failure = file(Value::Null).unwrap().check_size(0).unwrap_err();
    assert!(failure.message.contains("2.51GiB"), "{}", failure.message);
    file(json!("true")).unwrap().check_size(0).unwrap();
}

#[test]
fn config_errors_name_the_invalid_key() {
    let loads = json!([{"name": "a", "requests": []}]);
    for (config, key) in [
        (json!({"incident": "i", "loads": []}), "loads"),
        (
            json!({"incident": "i", "loads": [{"requests": []}]}),
            "loads[0]",
        ),
        (
            json!({"incident": "i", "loads": [{"name": "$no"}]}),
            "loads[0]",
        ),
        (
            json!({"incident": "i", "loads": [{"name": "a", "total": 5}]}),
            "loads[0].total",
        ),
        (
            json!({"incident": "i", "loads": loads, "periods": {"before": "1s"}}),
            "periods.before",
        ),
        (
            json!({"incident": "i", "loads": loads, "disruptions": [{"name": "b"}]}),
            "disruptions[0]",
        ),
        (
            json!({"incident": "i", "loads": loads, "disruptions": [{"name": "b", "webhook": {"delay": "50ms"}}]}),
            "disruptions[0].webhook",
        ),
        (
            json!({"incident": "i", "loads": loads,
                "disruptions": [{"name": "b", "webhook": {"delay": "1m", "resources": ["pods"]}}]}),
            "disruptions[0].webhook",
        ),
        (
            json!({"incident": "i", "loads": loads, "disruptions": [{"name": "a", "command": ["x"]}]}),
            "loads",
        ),
    ] {
        let failure = parse_incident(config).unwrap_err();
        assert_eq!(failure.find_hint("key"), Some(key), "{}", failure.message);
    }
}
