use serde_json::json;

use super::*;

/// The forms and examples in the documentation of `Quantity` in `k8s.io/apimachinery/pkg/api/resource`.
#[test]
fn parses_all_documented_quantity_forms() {
    for (text, expected) in [
        // <number>: <digits>, <digits>.<digits>, <digits>., .<digits>
        ("12", 12_000),
        ("1.5", 1500),
        ("0.5", 500),
        ("3.", 3000),
        (".25", 250),
        // <sign>
        ("+5", 5000),
        ("-5", -5000),
        // <decimalSI>
        ("100m", 100),
        ("1k", 1_000_000),
        ("2M", 2_000_000_000),
        ("3G", 3_000_000_000_000),
        ("4T", 4_000_000_000_000_000),
        ("5P", 5_000_000_000_000_000_000),
        // <binarySI>
        ("1Ki", 1_024_000),
        ("1Mi", 1_048_576_000),
        ("1.5Gi", 1_610_612_736_000),
        ("1536Mi", 1_610_612_736_000),
        ("1Ti", 1_099_511_627_776_000),
        ("1Pi", 1_125_899_906_842_624_000),
        // <decimalExponent>
        ("1e3", 1_000_000),
        ("1E3", 1_000_000),
        ("12e+2", 1_200_000),
        ("5e-1", 500),
        // More precise quantities are rounded up.
        ("0.1m", 1),
        ("1n", 1),
        ("1500u", 2),
        ("-0.1m", -1),
        ("1e-99", 1),
        // Larger quantities are capped.
        ("9E", i64::MAX),
        ("1e99", i64::MAX),
        ("0", 0),
        ("0e99", 0),
        // Binary fractions would make these inexact.
        ("0.07", 70),
        ("2.01", 2010),
    ] {
        assert_eq!(parse_milli(&json!(text)), Some(expected), "{text}");
    }
    for (text, expected) in [
        ("1k", 1000),
        ("110", 110),
        ("100m", 1),
        ("1E", 1_000_000_000_000_000_000),
        ("1Ei", 1_i64 << 60),
        ("0.5Ki", 512),
        ("100E", i64::MAX),
    ] {
        assert_eq!(parse_units(&json!(text)), Some(expected), "{text}");
    }
    assert_eq!(parse_units(&json!(110)), Some(110));
    assert_eq!(parse_milli(&json!(0.5)), Some(500));
}

#[test]
fn rejects_invalid_quantities() {
    for text in [
        "", ".", "-", "x", "k", "1Xi", "1K", "1ki", "1e", "1 Gi", " 1", "1.2.3", "1e1.5", "--1",
    ] {
        assert_eq!(parse_milli(&json!(text)), None, "{text}");
    }
    assert_eq!(parse_units(&Value::Null), None);
}
