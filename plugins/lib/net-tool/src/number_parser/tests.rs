use super::*;

#[test]
fn parses_only_plain_unsigned_decimals() {
    for (text, value) in [
        ("0", Some(0.0)),
        ("1.59", Some(1.59)),
        ("4.5e-05", Some(4.5e-05)),
        ("1e999", None),
        ("-1", None),
        ("+1", None),
        ("nan", None),
        ("inf", None),
        ("1,5", None),
        ("1.", None),
        (".5", None),
        ("", None),
        ("1e", None),
        ("1.2.3", None),
        ("0x10", None),
        ("1_000", None),
    ] {
        assert_eq!(decimal(text), value, "{text}");
    }
}

#[test]
fn parses_counts_with_thousands_separators() {
    for (text, value) in [
        ("17,032", Some(17_032)),
        ("65,536", Some(65_536)),
        ("1,234,567", Some(1_234_567)),
        ("64", Some(64)),
        ("17032", Some(17_032)),
        ("1,5", None),
        ("1234,567", None),
        (",123", None),
        ("1,,234", None),
        ("", None),
        ("99,999,999,999,999,999,999", None),
    ] {
        assert_eq!(grouped_count(text), value, "{text}");
    }
}

#[test]
fn parses_go_durations() {
    for (text, value) in [
        ("10s", Some(10.0)),
        ("1.5s", Some(1.5)),
        ("1m40s", Some(100.0)),
        ("2h0m0s", Some(7200.0)),
        ("300ms", Some(0.3)),
        ("0s", Some(0.0)),
        ("exactly 50 calls", None),
        ("until stop", None),
        ("s", None),
        ("10", None),
        ("", None),
    ] {
        let parsed = go_duration_seconds(text);
        match (parsed, value) {
            (Some(parsed), Some(value)) => assert!((parsed - value).abs() < 1e-9, "{text}"),
            _ => assert_eq!(parsed, value, "{text}"),
        }
    }
}
