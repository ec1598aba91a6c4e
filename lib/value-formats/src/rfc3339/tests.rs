use super::*;

#[test]
fn formats_timestamps_like_go() {
    let second = 1_700_000_000_000_000_000;
    for (unix_ns, expected) in [
        (second, "2023-11-14T22:13:20Z"),
        (second + 1_999, "2023-11-14T22:13:20.000001999Z"),
        (second + 500_000_000, "2023-11-14T22:13:20.5Z"),
        (0, "1970-01-01T00:00:00Z"),
    ] {
        assert_eq!(format_nanos(unix_ns), expected);
        assert_eq!(unix_ns, u128::from(super::parse_unix_ns(expected).unwrap()));
    }
    assert!(format_nanos(u128::MAX).starts_with("9999-12-31T23:59:59"));
}

#[test]
fn parses_utc_offsets_and_rejects_invalid_timestamps() {
    let utc = parse_unix_ns("2026-01-02T03:04:05.000001Z").unwrap();
    assert_eq!(parse_unix_ns("2026-01-02T05:34:05.000001+02:30"), Some(utc));
    assert_eq!(parse_unix_ns("2026-01-01T22:04:05.000001-05:00"), Some(utc));
    for invalid in [
        "",
        "Z",
        "yesterday",
        "2026-01-02",
        "1969-12-31T23:59:59Z",
        "2026-01-02T03:04:05",
        "é+02:00",
    ] {
        assert_eq!(parse_unix_ns(invalid), None, "{invalid}");
    }
}
