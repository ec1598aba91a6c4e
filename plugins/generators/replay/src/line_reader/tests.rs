use super::*;

fn line_lengths(log: impl Into<Vec<u8>>) -> (Vec<usize>, u64) {
    kperf_sdk::testing::file("log", log);
    let mut lines = LineReader::open("log").unwrap();
    let mut lengths = Vec::new();
    while let Some(line) = lines.next().unwrap() {
        lengths.push(line.text.len());
    }
    (lengths, lines.skipped().map(|(_, count)| count).sum())
}

#[test]
fn nul_bytes_terminate_lines_and_are_counted() {
    let log = [&[0; 1 << 20], &b"abc\n\nde\0\0\0fg\0\nh"[..]].concat();
    assert_eq!(line_lengths(log), (vec![3, 0, 2, 2, 0, 1], (1 << 20) + 4));
    assert_eq!(line_lengths([0; 9]), (vec![], 9));
    assert_eq!(line_lengths("\n"), (vec![0], 0));
}

#[test]
fn truncates_oversized_lines() {
    let log = [&vec![b'a'; MAX_LINE_BYTES + 9], &b"\nb\n"[..]].concat();
    assert_eq!(line_lengths(log), (vec![MAX_LINE_BYTES, 1], 9));
}

#[test]
fn splits_concatenated_records_beyond_line_limit() {
    let record = format!(r#"{{"requestURI":"/{}"}}"#, "a".repeat(10_000));
    let count = MAX_LINE_BYTES / 9_000;
    assert_eq!(
        line_lengths(record.repeat(count)),
        (vec![record.len(); count], 0)
    );
}

#[test]
fn long_line_is_not_split_at_braces_inside_strings() {
    let text = "a".repeat(8 * LONG_LINE_BYTES);
    let record = format!(r#"{{"requestURI":"/","a":["{text}}}{{","}}{{"],"b":"}}{{"}}"#);
    assert_eq!(line_lengths(&*record), (vec![record.len()], 0));
}

#[test]
fn ignores_events_inside_multiline_or_csv_request_bodies() {
    let event = r#"{"requestURI":"/"}"#;
    let member = format!("\"message\": {event:?}");
    let indented = format!("  \"requestObject\": {{\n    {member}\n  }},\n    {member}\n");
    assert_eq!(
        line_lengths(indented).0,
        [20, 4 + member.len(), 4, event.len()]
    );
    let row = format!("1,\"{}\"", event.replace('"', "\"\""));
    assert_eq!(
        line_lengths(format!("Id,RequestObject\n{row}")).0,
        [16, row.len()]
    );
    assert_eq!(
        line_lengths(format!("Id,Message\n{row}")).0,
        [10, event.len()]
    );
}

#[test]
fn finds_line_ends_at_every_offset() {
    let lines = (0..100).map(|length| "a".repeat(length) + "\té\n");
    assert_eq!(
        line_lengths(lines.collect::<String>()).0,
        Vec::from_iter(3..103)
    );
}

#[test]
fn blanks_lines_without_the_required_word_except_the_last() {
    kperf_sdk::testing::file("log", "get\nwatch\nlist\n\0");
    let mut lines = LineReader::open("log").unwrap();
    lines.required_word = Some(Finder::new("watch"));
    for expected in ["", "watch", "list"] {
        assert_eq!(lines.next().unwrap().unwrap().text, expected.as_bytes());
    }
}
