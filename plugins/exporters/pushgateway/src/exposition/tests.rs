use super::*;

#[test]
fn groups_samples_by_family_and_sums_duplicate_counters() {
    let mut exposition = Exposition::default();
    exposition.counter("a_total", "A.", Labels::new().with("x", "1"), 1);
    exposition.gauge("b", "B\\ and\nmore.", Labels::new(), 0.5);
    exposition.counter("a_total", "A.", Labels::new().with("x", "2"), 2);
    exposition.counter("a_total", "A.", Labels::new().with("x", "1"), 10);
    assert_eq!(
        exposition.to_text(),
        "# HELP a_total A.\n# TYPE a_total counter\na_total{x=\"1\"} 11\na_total{x=\"2\"} 2\n\
         # HELP b B\\\\ and\\nmore.\n# TYPE b gauge\nb 0.5\n"
    );
}

#[test]
fn label_values_are_escaped_and_empty_ones_dropped() {
    let mut exposition = Exposition::default();
    let labels = Labels::new()
        .with("a", "x\"y\\z\n")
        .with("b", "")
        .with("c", "ü\r");
    exposition.gauge("g", "G.", labels, 1.0);
    assert!(
        exposition
            .to_text()
            .ends_with("g{a=\"x\\\"y\\\\z\\n\",c=\"ü\r\"} 1\n")
    );
}

#[test]
fn prefixed_label_names_are_sanitised_and_unique() {
    let labels = Labels::new()
        .with("le", "own")
        .with_prefixed("le", "1")
        .with_prefixed("a-b", "2");
    let labels = labels
        .with_prefixed("a.b", "3")
        .with_prefixed("__name__", "4");
    let names: Vec<&str> = labels.0.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(
        names,
        [
            "le",
            "label_le",
            "label_a_b",
            "label_a_b_2",
            "label___name__"
        ]
    );
}

#[test]
fn formats_floats_in_go_syntax() {
    for (value, text) in [
        (f64::INFINITY, "+Inf"),
        (f64::NEG_INFINITY, "-Inf"),
        (f64::NAN, "NaN"),
        (0.00025, "0.00025"),
        (1e9, "1000000000"),
        (60.0, "60"),
    ] {
        assert_eq!(format_float(value), text);
    }
}

#[test]
fn histogram_has_cumulative_buckets_sum_and_count() {
    let bounds = [0.5, 2.0, 10.0];
    let latency = Latency::from_values(
        &bounds,
        &[(100_000_000, 2), (1_000_000_000, 1), (20_000_000_000, 1)],
    );
    let mut exposition = Exposition::default();
    exposition.histogram(
        "h_seconds",
        "H.",
        Labels::new().with("series", "s"),
        &latency,
    );
    assert_eq!(
        exposition.to_text(),
        "# HELP h_seconds H.\n# TYPE h_seconds histogram\n\
         h_seconds_bucket{series=\"s\",le=\"0.5\"} 2\nh_seconds_bucket{series=\"s\",le=\"2\"} 3\n\
         h_seconds_bucket{series=\"s\",le=\"10\"} 3\nh_seconds_bucket{series=\"s\",le=\"+Inf\"} 4\n\
         h_seconds_sum{series=\"s\"} 21.2\nh_seconds_count{series=\"s\"} 4\n"
    );
}
