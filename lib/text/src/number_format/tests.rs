use super::*;

#[test]
fn formats_amounts_by_unit() {
    for (value, unit, expected) in [
        (0.0, "seconds", "0s"),
        (999e-9, "seconds", "999ns"),
        (1.234e-6, "seconds", "1.23us"),
        (0.012_345_678, "seconds", "12.3ms"),
        (0.123_456_789, "seconds", "123ms"),
        (0.9994, "seconds", "999ms"),
        (0.9996, "seconds", "1.00s"),
        (9.996e-6, "seconds", "10.0us"),
        (2.645, "seconds", "2.65s"),
        (2645.0 / 1e3, "seconds", "2.65s"),
        (61.0, "seconds", "61.0s"),
        (7200.0, "seconds", "7200s"),
        (-0.002, "seconds", "-2.00ms"),
        (0.0, "bytes", "0B"),
        (700.0, "bytes", "700B"),
        (1536.0, "bytes", "1.50KiB"),
        (1_047_000.0, "bytes", "1022KiB"),
        (1536.0, "bytes-per-second", "1.50 KiB/s"),
        (34.1e9, "bits-per-second", "34.1 Gbit/s"),
        (12e3, "bits-per-second", "12.0 kbit/s"),
        (0.001, "ratio", "0.1%"),
        (0.123_456, "ratio", "12.3%"),
        (5.0, "percent", "5%"),
        (499.926, "", "500"),
        (12_345.6, "requests-per-second", "12346 requests-per-second"),
        (12.34, "per-second", "12.3/s"),
        (1_234_567.0, "count", "1234567"),
        (0.000_123_4, "", "0.000123"),
        (-0.0, "", "0"),
        (f64::INFINITY, "seconds", "+Inf"),
    ] {
        assert_eq!(Amount::new(value, unit).to_string(), expected, "{value}");
    }
    assert_eq!(time(12_345_678), "12.3ms");
    assert_eq!(bytes(1536), "1.50KiB");
}

#[test]
fn adds_digits_to_distinguish_value_from_threshold() {
    let formatted =
        |value, threshold, unit| Amount::distinct_from(value, threshold, unit).to_string();
    assert_eq!(formatted(0.012, 0.005, "seconds"), "12.0ms");
    assert_eq!(formatted(0.005_001, 0.005, "seconds"), "5.001ms");
    assert_eq!(formatted(499.97, 500.0, "requests"), "499.97 requests");
    assert_eq!(formatted(500.0, 500.0, ""), "500");
}

#[test]
fn confidence_interval_uses_unit_of_larger_value() {
    let formatted =
        |value, half_width, unit| Amount::with_interval(value, Some(half_width), unit).to_string();
    assert_eq!(
        formatted(10.5e9, 0.35e9, "bits-per-second"),
        "10.5 ±0.4 Gbit/s"
    );
    assert_eq!(formatted(12.34e-6, 400e-9, "seconds"), "12.3 ±0.4us");
    assert_eq!(formatted(2.0, 0.5, "cores"), "2.00 ±0.50 cores");
    assert_eq!(
        formatted(941.2e6, 0.3e6, "bits-per-second"),
        "941.2 ±0.3 Mbit/s"
    );
    assert_eq!(
        formatted(0.2e6, 35e6, "bits-per-second"),
        "0.2 ±35.0 Mbit/s"
    );
    assert_eq!(
        formatted(10.5e9, 1e-6, "bits-per-second"),
        "10.5 ±0.0 Gbit/s"
    );
}
