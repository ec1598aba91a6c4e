use super::*;

#[test]
fn csv_split_ignores_quoted_commas() {
    assert_eq!(split_csv("a,\"b,c\",d"), ["a", "\"b,c\"", "d"]);
    assert_eq!(split_csv(""), [""]);
}

#[test]
fn joins_multi_line_column_headers() {
    let headers = [
        "Minimum      Elapsed",
        "Latency      Time   ",
        "Microseconds (sec)  ",
    ];
    let parsed = split_columns(&headers, "14           2.00   ");
    assert_eq!(parsed[0], ("Minimum Latency Microseconds".to_owned(), "14"));
    assert_eq!(parsed[1], ("Elapsed Time (sec)".to_owned(), "2.00"));
}

#[test]
fn non_ascii_headers_do_not_panic() {
    assert_eq!(split_columns(&["ééé"], "1 2").len(), 2);
}
