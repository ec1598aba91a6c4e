use super::*;

fn merged(per_runner: &[&str]) -> Vec<String> {
    let mut accumulator = Metrics::default();
    for (index, json) in per_runner.iter().enumerate() {
        let metrics: Vec<Metric> = serde_json::from_str(json).unwrap();
        accumulator.add(&format!("r{index}"), metrics);
    }
    let lines = accumulator
        .finish(per_runner.len(), Descriptors::defaults())
        .map(|metric| {
            let labels: Vec<String> = metric
                .labels
                .iter()
                .map(|(key, value)| format!("{key}={value}"))
                .collect();
            format!("{} {} {}", metric.name, metric.value, labels.join(","))
        });
    lines.collect()
}

#[test]
fn aggregation_depends_on_metric_name() {
    let first = r#"[{"name":"cpu","value":1.5,"unit":"seconds"},
            {"name":"send_lag_p99","value":0.25,"unit":"seconds"},
            {"name":"achieved_rate","value":7,"unit":"x"},
            {"name":"server_cores","value":4,"unit":"count","labels":{"instance":"a"}},
            {"name":"server_cpu","value":2,"unit":"seconds"}]"#;
    let second = r#"[{"name":"cpu","value":0.5,"unit":"seconds"},
            {"name":"server_cores","value":4,"unit":"count","labels":{"instance":"a"}},
            {"name":"send_lag_p99","value":0.5,"unit":"seconds"},
            {"name":"server_cpu","value":3,"unit":"seconds"},
            {"name":"nothing","value":null,"unit":"seconds"},
            {"name":"mine","value":1,"unit":"seconds"}]"#;
    assert_eq!(
        merged(&[first, second]),
        [
            "cpu 2 ",
            "send_lag_p99 0.5 runner=r1",
            "server_cores 4 instance=a",
            "server_cpu 2 runner=r0",
            "server_cpu 3 runner=r1",
            "mine 1 runner=r1",
        ]
    );
}

#[test]
fn many_distinct_values_reduce_to_min_mean_max() {
    let texts: Vec<String> = (0..100)
        .map(|value| format!(r#"[{{"name":"odd","value":{value},"unit":"count"}}]"#))
        .collect();
    let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
    assert_eq!(
        merged(&texts),
        [
            "odd 0 of_runners=least,runner=r0",
            "odd 49.5 of_runners=mean",
            "odd 99 of_runners=greatest,runner=r99",
        ]
    );
}

#[test]
fn merging_already_merged_report_prefixes_runner_label() {
    let json = r#"[{"name":"odd","value":1,"unit":"x","labels":{"runner":"pod-3"}}]"#;
    assert_eq!(merged(&[json, "[]"]), ["odd 1 runner=r0/pod-3"]);
}
