use super::*;

#[test]
fn parses_durations_and_rejects_invalid_values() {
    assert_eq!(parse_duration("100us"), Ok(Duration::from_micros(100)));
    assert_eq!(parse_duration("1m30s"), Ok(Duration::from_secs(90)));
    assert_eq!(parse_duration("0"), Ok(Duration::ZERO));
    assert_eq!(parse_seconds_or_duration("60"), Ok(Duration::from_secs(60)));
    assert!(parse_duration("60").unwrap_err().contains("missing unit"));
    assert!(
        parse_duration("6 parsecs")
            .unwrap_err()
            .contains("unknown unit")
    );
    assert!(parse_duration("").is_err());
    for text in ["1e19", "1e300", "inf", "4000000000"] {
        let error = parse_seconds_or_duration(text).unwrap_err();
        assert!(error.contains("100 years"), "{error}");
    }
    let error = parse_duration("1000000h").unwrap_err();
    assert!(error.contains("100 years"), "{error}");
    assert!(parse_seconds_or_duration("nan").is_err());
    let max = parse_seconds_or_duration("3153600000").unwrap();
    assert!(std::time::Instant::now().checked_add(max).is_some());
    assert!(parse_duration("-1s").is_err());
}

#[test]
fn parses_fractional_durations_and_rejects_malformed_input() {
    for (text, ns) in [
        (".5s", 500_000_000),
        ("1.s", 1_000_000_000),
        ("7µs", 7_000),
        ("1h1m0.5s", 3_660_500_000_000),
    ] {
        assert_eq!(parse_duration(text), Ok(Duration::from_nanos(ns)), "{text}");
    }
    for text in ["1m30", "1.2.3s", "1 s", "1d", "1e3s"] {
        assert!(parse_duration(text).is_err(), "{text}");
    }
}
