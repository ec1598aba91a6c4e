use super::*;

#[test]
fn parses_durations_like_go() {
    for (text, ns) in [
        ("0", 0),
        ("-0", 0),
        ("0s", 0),
        ("30m", 1_800_000_000_000),
        ("1h", 3_600_000_000_000),
        ("1h30m10s", 5_410_000_000_000),
        ("1.5s", 1_500_000_000),
        (".5s", 500_000_000),
        ("1.s", 1_000_000_000),
        ("+5s", 5_000_000_000),
        ("-5s", -5_000_000_000),
        ("10ms", 10_000_000),
        ("7us", 7_000),
        ("7µs", 7_000),
        ("7μs", 7_000),
        ("9ns", 9),
        ("1.0000000005s", 1_000_000_000),
        ("0.3333333333333333333h", 1_200_000_000_000 - 1),
        ("5s4s", 9_000_000_000),
        ("9223372036854775807ns", i64::MAX),
        ("-9223372036854775808ns", i64::MIN),
    ] {
        assert_eq!(parse(text), Ok(ns), "{text}");
    }
}

#[test]
fn rejects_invalid_durations_with_go_errors() {
    for (text, reason) in [
        ("", "invalid duration \"\""),
        ("-", "invalid duration \"-\""),
        ("30", "missing unit in duration \"30\""),
        ("1m30", "missing unit in duration \"1m30\""),
        ("1.2.3s", "missing unit in duration \"1.2.3s\""),
        ("s", "invalid duration \"s\""),
        (".s", "invalid duration \".s\""),
        ("1d", "unknown unit \"d\" in duration \"1d\""),
        ("1 s", "unknown unit \" s\" in duration \"1 s\""),
        ("1M", "unknown unit \"M\" in duration \"1M\""),
        ("--1s", "invalid duration \"--1s\""),
        (
            "9223372036854775808ns",
            "invalid duration \"9223372036854775808ns\"",
        ),
        ("3000000h", "invalid duration \"3000000h\""),
    ] {
        assert_eq!(parse(text), Err(reason.to_owned()), "{text}");
    }
}

#[test]
fn formats_durations_like_go() {
    for (nanos, expected) in [
        (0, "0s"),
        (1, "1ns"),
        (999, "999ns"),
        (1_000, "1µs"),
        (1_100, "1.1µs"),
        (2_200_000, "2.2ms"),
        (367_139_837, "367.139837ms"),
        (500_000_000, "500ms"),
        (1_000_000_000, "1s"),
        (1_500_000_000, "1.5s"),
        (3_300_000_000, "3.3s"),
        (60_000_000_000, "1m0s"),
        (60_010_000_000, "1m0.01s"),
        (100_072_897_445, "1m40.072897445s"),
        (245_000_000_000, "4m5s"),
        (245_001_000_000, "4m5.001s"),
        (3_600_000_000_000, "1h0m0s"),
        (18_367_001_000_000, "5h6m7.001s"),
    ] {
        assert_eq!(format(nanos), expected);
    }
}
