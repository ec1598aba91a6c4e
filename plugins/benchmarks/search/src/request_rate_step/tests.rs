use super::{timing::min_requests, *};

fn step_profile(load: &RequestWorkload, rate: f64, seconds: u64) -> Value {
    let step = StepPlan {
        rate,
        seconds,
        arrivals: Arrivals::Uniform,
    };
    load.template.render(step, false).json
}

#[test]
fn step_duration_scales_with_thresholds() {
    let required = |threshold: &str| min_requests(&[threshold.to_owned()]).round();
    assert_eq!(required("response p99 < 1s"), 1000.0);
    assert_eq!(required("response p99.9<1s"), 10_000.0);
    assert_eq!(required("errors ratio < 1%"), 1000.0);
    assert_eq!(required("errors ratio <= 0.1%"), 2000.0);
    assert_eq!(required("errors ratio < 0.001"), 2000.0);
    assert_eq!(required(r#"workflow_error_ratio{name="w"}<0.001"#), 2000.0);
    assert_eq!(required("response p99 < 0.001"), 1000.0);
    // The name of a request type is no statistic.
    assert_eq!(required("p50 response p99.9 < 1s"), 10_000.0);
    assert_eq!(required("get-ratio response p99 < 1ms"), 1000.0);
    let seconds = |threshold: &str| {
        let config = Config {
            limits: vec![threshold.to_owned()],
            ..Config::default()
        };
        let load = RequestWorkload::new(&json!({"specs": [{}]}), &config).unwrap();
        load.step_seconds(1000.0)
    };
    assert_eq!(seconds("response p99 < 1s"), 5);
    assert_eq!(seconds("response p99 < 10s"), 20);
    assert_eq!(seconds("response p99 < 2m"), 60);

    let config = Config {
        timeout_seconds: Some(80),
        ..Config::default()
    };
    let load = RequestWorkload::new(&json!({"specs": [{}]}), &config).unwrap();
    assert_eq!(load.step_seconds(20.0), 10);
}

#[test]
fn client_count_scales_with_latency_threshold() {
    let config = Config {
        limits: vec![
            "response p99<=5s".to_owned(),
            "errors ratio < 1%".to_owned(),
        ],
        ..Config::default()
    };
    let clients = |config: &Config, rate| {
        let load = RequestWorkload::new(&json!({"specs": [{"client": 4}]}), config).unwrap();
        step_profile(&load, rate, 5)
            .pointer("/specs/0/client")
            .cloned()
    };
    assert_eq!(clients(&config, 10.0), Some(json!(100)));
    // A waiting client must not delay the next request.
    assert_eq!(clients(&config, 0.2), Some(json!(10)));
    let fixed = Config {
        clients: Some(5),
        ..config
    };
    assert_eq!(clients(&fixed, 10.0), Some(json!(5)));
}

#[test]
fn search_step_overrides_rate_and_duration_but_keeps_requests() {
    let profile = json!({
        "version": 1, "thresholds": ["response p99 < 1s"],
        "specs": [{"name": "gets", "total": 10, "client": 7, "conns": 60, "requests": [{"shares": 1, "staleList": {}}]}],
    });
    let load = RequestWorkload::new(&profile, &Config::default()).unwrap();
    assert_eq!(
        step_profile(&load, 1000.0, 5),
        json!({
            "version": 1, "warmUp": 1,
            "specs": [{
                "rate": 1000.0, "duration": 5, "client": 2000, "conns": 60,
                "requests": [{"shares": 1, "staleList": {}}],
            }],
        })
    );
    assert!(RequestWorkload::new(&json!({"specs": []}), &Config::default()).is_err());
}

#[test]
fn workflows_get_more_clients_longer_steps_and_a_threshold_on_their_failures() {
    let steps = json!([{"path": "/a"}, {"think": "6s"}, {"path": "/b"}]);
    let profile = json!({"specs": [{"requests": [{"name": "w", "steps": steps}]}]});
    let load = RequestWorkload::new(&profile, &Config::default()).unwrap();
    assert_eq!(step_profile(&load, 100.0, 1)["specs"][0]["client"], 1000);
    assert_eq!(load.step_seconds(1000.0), 16);
    assert_eq!(load.thresholds()[2], "workflow_error_ratio < 0.1%");
}

#[test]
fn poisson_steps_are_extended_and_repeated_only_with_time_to_spare() {
    let profile = json!({"specs": [{"arrivals": "poisson"}]});
    for (timeout_seconds, total_seconds, expected) in [
        (Some(64), 5, "raise --timeout to 288s"),
        (Some(128), 5, "raise --timeout to 288s"),
        (Some(288), 10, "raise --step, and --timeout with it"),
        (Some(3600), 32, "none"),
        (None, 32, "none"),
    ] {
        let config = Config {
            limits: vec!["response p50 < 200ms".to_owned()],
            timeout_seconds,
            ..Config::default()
        };
        let load = RequestWorkload::new(&profile, &config).unwrap();
        assert_eq!(
            load.expected_seconds(NextStep::usual(100.0)),
            f64::from(total_seconds)
        );
        let warning = load.short_step_warning(100.0);
        assert!(
            warning.as_deref().unwrap_or("none").ends_with(expected),
            "{warning:?}"
        );
    }
}

#[test]
fn long_step_stays_within_the_requests_of_the_preview() {
    let step = NextStep {
        rate: 1000.0,
        long_seconds: Some(29.5),
    };
    for (path, to, is_limited) in [
        ("/a-$index", 5000.0, true),
        ("/a-$index", 6000.0, false),
        ("/a", 1000.0, false),
    ] {
        let config = Config {
            to,
            ..Config::default()
        };
        let profile = json!({"specs": [{"requests": [{"request": {"path": path}}]}]});
        let load = RequestWorkload::new(&profile, &config).unwrap();
        assert_eq!(load.expected_seconds(step), 30.0);
        assert_eq!(load.length_limit(step).is_some(), is_limited, "{to}");
    }
}
