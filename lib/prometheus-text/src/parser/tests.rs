use super::*;

type ParsedSamples = Vec<(String, Vec<(String, String)>, f64)>;

fn parse_in_chunks(text: &str, chunk_size: usize) -> Result<ParsedSamples, MetricsParseError> {
    let mut parser = Parser::default();
    let mut samples = Vec::new();
    for bytes in text.as_bytes().chunks(chunk_size) {
        parser.feed(bytes, &mut |name| name != "unwanted", &mut |sample| {
            let labels = sample
                .labels
                .iter()
                .map(|(key, value)| ((*key).to_owned(), value.to_string()))
                .collect();
            samples.push((sample.name.to_owned(), labels, sample.value));
        })?;
    }
    parser.finish()?;
    Ok(samples)
}

#[test]
fn parses_text_format_with_any_chunk_size() {
    let text = "# HELP a Something \"quoted\" {.\n# TYPE a counter\na 1\n\
        a{le=\"+Inf\",code=\"200\"} 3.5e+06\n\na{x=\"a\\\"b\\\\c\\nd\\e\",} NaN 1700000000000\r\n\
        unwanted{this is not even a label\n  b { y = \"ü,}\" } -Inf\n";
    let whole = parse_in_chunks(text, text.len()).unwrap();
    assert_eq!(whole.len(), 4);
    assert_eq!(whole[0], ("a".to_owned(), vec![], 1.0));
    assert_eq!(whole[1].1[0], ("le".to_owned(), "+Inf".to_owned()));
    assert_eq!(whole[1].2, 3_500_000.0);
    assert_eq!(whole[2].1, [("x".to_owned(), "a\"b\\c\nd\\e".to_owned())]);
    assert!(whole[2].2.is_nan());
    assert_eq!(whole[3].1, [("y".to_owned(), "ü,}".to_owned())]);
    assert_eq!(whole[3].2, f64::NEG_INFINITY);
    for chunk_size in [1, 2, 3, 7] {
        let chunked = parse_in_chunks(text, chunk_size).unwrap();
        assert_eq!(format!("{chunked:?}"), format!("{whole:?}"), "{chunk_size}");
    }
}

#[test]
fn rejects_malformed_lines_with_line_number() {
    for (text, reason) in [
        ("a 1\n<html>\n", "line 2: expected a metric name"),
        ("a\n", "a: \"\" is not a number"),
        ("a one\n", "a: \"one\" is not a number"),
        ("a 1 soon\n", "a: \"soon\" is not a timestamp"),
        ("a 1 2 3\n", "a: unexpected text after the timestamp"),
        ("a{b=\"c\" 1\n", "a: expected a comma after label b"),
        (
            "a{b=\"c 1\n",
            "a: the value of label b has no closing quote",
        ),
        ("a{b=c} 1\n", "a: the value of label b is not quoted"),
        ("a{ 1\n", "a: missing closing brace after the labels"),
        ("a{b=\"\\\n", "a: the value of label b has no closing quote"),
        ("a 1\na 2", "line 2: unexpected end of input"),
    ] {
        let error = parse_in_chunks(text, 5).unwrap_err().to_string();
        assert!(error.contains(reason), "{text:?}: {error}");
    }
    let too_long = "a".repeat(MAX_LINE_BYTES + 1);
    let error = parse_in_chunks(&too_long, 4096).unwrap_err().to_string();
    assert!(error.contains("longer than"), "{error}");
}

#[test]
fn reads_types_and_timestamps_and_skips_extensions() {
    let text = "# TYPE a gauge\r\na 1 1700000000123\na_total 2\n{\"a.b\",c=\"d\"} 3\n# TYPE b histogram\n\
        b_bucket{le=\"1\"} 4 1700000000.5 # {trace=\"x\"} 0.5\nb_created 5\n# EOF\n";
    let mut samples = Vec::new();
    let mut record =
        |sample: &Sample<'_>| samples.push((sample.value, sample.metric_type, sample.timestamp_ms));
    Parser::default()
        .feed(text.as_bytes(), &mut |_| true, &mut record)
        .unwrap();
    let expected = [
        (1.0, MetricType::Gauge, Some(1_700_000_000_123)),
        (2.0, MetricType::Untyped, None),
        (4.0, MetricType::Cumulative, Some(1_700_000_000_500)),
        (5.0, MetricType::Untyped, None),
    ];
    assert_eq!(samples, expected);
}

#[test]
fn fuzz_labels() {
    let samples = [r#"verb="GET",le="+Inf"} 12"#, r#"path="a\\b\"c\n",} 1e3"#];
    kperf_test_support::fuzz_text(&samples, |text| parse_labels(text).is_ok());
}
