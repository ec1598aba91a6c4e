use super::*;

#[test]
fn large_changes_are_factors() {
    for (change, expected) in [
        (0.12, "+12%"),
        (-0.031, "-3.1%"),
        (0.0999, "+10%"),
        (-0.49, "-49%"),
        (-0.5, "2.0× lower"),
        (1.0 / 32.0 - 1.0, "32× lower"),
        (1.0, "2.0× higher"),
        (1.5, "2.5× higher"),
        (-1.0, "-100%"),
        (f64::INFINITY, ">10000× higher"),
        (f64::NAN, "-"),
    ] {
        assert_eq!(format_change(change), expected);
    }
}

#[test]
fn error_ratio_changes_by_percentage_points() {
    assert_eq!(format_row_change(1.0, "failed"), "+100 pp");
    assert_eq!(format_interval((-0.7, -0.6), "failed"), "-70 to -60 pp");
}

#[test]
fn interval_names_its_direction_once() {
    for (interval, expected) in [
        ((-0.016, 0.008), "-1.6% to +0.8%"),
        ((1.9, 2.1), "2.9× to 3.1× higher"),
        ((-0.9, -0.8), "5.0× to 10× lower"),
        ((-0.6, -0.4), "-60% to -40%"),
        ((-0.6, 1.5), "-60% to 2.5× higher"),
    ] {
        assert_eq!(format_interval(interval, "p50"), expected);
    }
}

#[test]
fn interval_without_direction_or_magnitude_is_too_few_runs() {
    for (interval, measure, expected) in [
        ((-0.88, 7.01), "p50", TOO_FEW_RUNS),
        ((-1.0, f64::INFINITY), "p50", TOO_FEW_RUNS),
        ((-0.6, 0.7), "failed", TOO_FEW_RUNS),
        ((-0.2, 0.7), "failed", "-20 to +70 pp"),
        ((1.0, 99.0), "p50", "2.0× to 100× higher"),
        ((-0.05, f64::MAX), "p50", "-5.0% or more"),
    ] {
        assert_eq!(format_interval(interval, measure), expected);
    }
}

#[test]
fn bounds_are_not_blamed_on_too_few_runs() {
    assert_eq!(format_cell_interval((-1.0, 50.0), "p50", true), None);
    assert!(format_cell_interval((-0.1, 0.1), "p50", true).is_some());
}

#[test]
fn released_row_names_get_readable_titles() {
    for (number, measure, expected) in [
        ("all times", "together", "overall latency"),
        ("load", "p50", "load p50"),
        ("load", "failed", "load error ratio"),
        ("server: a request", "cpu", "server: CPU per request"),
        ("controller: an object", "cpu", "controller: CPU per object"),
        (
            "server: queue of workload-low true",
            "mean",
            "server: mean APF wait (workload-low)",
        ),
        (
            "server: queue of a false",
            "mean",
            "server: mean APF wait (a, rejected)",
        ),
        // A load may have any name.
        ("list 4xx/5xx", "failed", "list 4xx/5xx error ratio"),
        ("etcd: puts_total rate", "value", "etcd: puts_total rate"),
    ] {
        assert_eq!(row_title(number, measure), expected);
    }
}
