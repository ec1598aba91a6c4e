use super::*;

#[test]
fn poll_interval_and_delivery_delay_scale_with_runner_count() {
    for (count, interval, delay) in [(5, 0.25, 0.025), (1000, 2.0, 5.0), (10_000, 20.0, 50.0)] {
        assert_eq!(cluster_poll_interval(count).as_secs_f64(), interval);
        assert_eq!(cluster_delivery_delay(count).as_secs_f64(), delay);
    }
}

#[test]
fn parses_and_displays_store_locations() {
    for text in ["kube:ns/group", "dir:/tmp/x", "dir:x"] {
        assert_eq!(text.parse::<StoreLocation>().unwrap().to_string(), text);
    }
    for bad in [
        "",
        "dir:",
        "kube:ns",
        "kube:/g",
        "kube:ns/",
        "kube:a/b/c",
        "x:y",
    ] {
        bad.parse::<StoreLocation>().expect_err(bad);
    }
}
