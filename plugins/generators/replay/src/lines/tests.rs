use super::*;

fn lines(log: impl Into<Vec<u8>>) -> (Vec<usize>, u64) {
    kperf_sdk::testing::file("log", log);
    let mut lines = Lines::open("log").unwrap();
    let mut lengths = Vec::new();
    while let Some(line) = lines.next().unwrap() {
        lengths.push(line.len());
    }
    (lengths, lines.skipped().map(|(_, count)| count).sum())
}

#[test]
fn zero_bytes_end_lines_and_are_counted() {
    let log = [&[0; 1 << 20], &b"abc\n\nde\0\0\0fg\0\nh"[..]].concat();
    assert_eq!(lines(log), (vec![3, 0, 2, 2, 0, 1], (1 << 20) + 4));
    assert_eq!(lines([0; 9]), (vec![], 9));
    assert_eq!(lines("\n"), (vec![0], 0));
}

#[test]
fn of_a_line_without_end_only_the_beginning_is_kept() {
    let log = [&vec![b'a'; MAX_LINE_BYTES + 9], &b"\nb\n"[..]].concat();
    assert_eq!(lines(log), (vec![MAX_LINE_BYTES, 1], 9));
}

#[test]
fn records_without_line_breaks_are_read_however_many_they_are() {
    let record = format!(r#"{{"requestURI":"/{}"}}"#, "a".repeat(10_000));
    let count = MAX_LINE_BYTES / 9_000;
    assert_eq!(lines(record.repeat(count)), (vec![record.len(); count], 0));
}

#[test]
fn braces_at_the_end_of_a_string_do_not_end_a_long_line() {
    let text = "a".repeat(8 * LONG_LINE_BYTES);
    let record = format!(r#"{{"requestURI":"/","a":["{text}}}{{","}}{{"],"b":"}}{{"}}"#);
    assert_eq!(lines(&*record), (vec![record.len()], 0));
}

#[test]
fn a_body_that_an_earlier_line_names_is_not_looked_into() {
    let event = r#"{"requestURI":"/"}"#;
    let member = format!("\"message\": {event:?}");
    let indented = format!("  \"requestObject\": {{\n    {member}\n  }},\n    {member}\n");
    assert_eq!(lines(indented).0, [20, 4 + member.len(), 4, event.len()]);
    let row = format!("1,\"{}\"", event.replace('"', "\"\""));
    assert_eq!(lines(format!("Id,RequestObject\n{row}")).0, [16, row.len()]);
    assert_eq!(lines(format!("Id,Message\n{row}")).0, [10, event.len()]);
}
