use super::*;

#[test]
fn network_metrics_keep_unprefixed_labels() {
    let labels = ["client_worker", "path", "le"].map(|name| (name, format!("{name}'s")));
    let metric = |name: &str| report::Metric {
        name: name.to_owned(),
        value: 1.5,
        unit: "bits-per-second".to_owned(),
        labels: report::labels(labels.clone()),
    };
    let sample_line = |name: &str| {
        let mut exposition = Exposition::default();
        add_report_metric(&mut exposition, "kperf_run", Labels::new(), &metric(name));
        let text = exposition.to_text();
        let line = text.lines().find(|line| !line.starts_with('#'));
        line.unwrap_or_default().to_owned()
    };
    assert_eq!(
        sample_line("network_bandwidth_bits_per_second"),
        "kperf_network_bandwidth_bits_per_second{client_worker=\"client_worker's\",label_le=\"le's\",\
         path=\"path's\"} 1.5"
    );
    assert!(sample_line("bandwidth").contains("{label_client_worker="));

    // The Pushgateway would overwrite the samples' own values.
    let mut exposition = Exposition::default();
    exposition.grouping.insert("path".to_owned());
    let metric = metric("network_bandwidth");
    add_report_metric(&mut exposition, "kperf_run", Labels::new(), &metric);
    let text = exposition.to_text();
    assert!(text.contains("label_path=\"path's\""), "{text}");
}

#[test]
fn gauge_name_appends_unit_once_and_avoids_reserved_suffixes() {
    for (name, unit, expected) in [
        (
            "achieved-rate",
            "requests-per-second",
            "p_achieved_rate_requests_per_second",
        ),
        ("cpu-per-request", "seconds", "p_cpu_per_request_seconds"),
        ("lag-seconds", "seconds", "p_lag_seconds"),
        ("seconds", "seconds", "p_seconds"),
        ("milliseconds", "seconds", "p_milliseconds_seconds"),
        ("in-flight", "", "p_in_flight"),
        ("bytes-total", "", "p_bytes_total_value"),
        ("host", "info", "p_host_info_value"),
        ("päuse/x", "ratio", "p_p_use_x_ratio"),
    ] {
        assert_eq!(gauge_name("p", name, unit), expected);
    }
}
