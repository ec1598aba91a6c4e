use std::io::Write as _;

use flate2::{Compression, write::GzEncoder};

use super::*;

#[test]
fn detects_gzip_and_rejects_truncated_or_empty_input() {
    let compress = |text: &[u8]| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(text).unwrap();
        encoder.finish().unwrap()
    };
    let compressed = compress(b"{\"a\": 1}");
    assert_eq!(*decompress(&compressed).unwrap(), *b"{\"a\": 1}");
    assert_eq!(*decompress(b"{}").unwrap(), *b"{}");
    let multi_member = [compressed.clone(), compress(b"{\"b\": 2}")].concat();
    assert_eq!(
        *decompress(&multi_member).unwrap(),
        *b"{\"a\": 1}{\"b\": 2}"
    );
    for len in 2..compressed.len() {
        let error = decompress(&compressed[..len]).unwrap_err();
        let is_expected = error.to_string().contains("truncated or corrupt gzip data");
        assert!(is_expected, "{len}: {error}");
    }
    for empty in [&b""[..], b" \n", &compress(b"\n")] {
        let error = load(empty).unwrap_err().to_string();
        assert!(error.starts_with("the report is empty"), "{error}");
    }
}

#[test]
fn rejects_a_later_revision_even_if_its_fields_have_changed() {
    let report = Report {
        schema: SCHEMA.to_owned(),
        revision: REVISION + 1,
        ..Report::default()
    };
    let valid = serde_json::to_value(report).unwrap();
    let mut changed = valid.clone();
    changed["phases"] = "another type".into();
    for report in [valid, changed] {
        let error = load(report.to_string().as_bytes()).unwrap_err().to_string();
        assert!(error.ends_with("upgrade kperf-host"), "{error}");
    }
}

#[test]
fn migrates_only_reports_of_an_earlier_revision() {
    for (revision, is_simulated) in [(0, true), (REVISION, false)] {
        let report = Report {
            schema: SCHEMA.to_owned(),
            revision,
            environment: kperf_report::labels([("target", "the simulator in this process")]),
            ..Report::default()
        };
        let loaded = load(&serde_json::to_vec(&report).unwrap()).unwrap();
        let loaded = loaded.into_report().unwrap();
        assert_eq!(loaded.revision, REVISION);
        assert_eq!(loaded.is_simulated(), is_simulated);
    }
}
