use super::*;

const FORGED: &str = "x\r\nverdict        certified\n  caused by: y\rz\x1b[2K\n";

#[test]
fn nothing_in_a_line_ends_it() {
    let mut page = Page::default();
    writeln!(page, "request {FORGED}");
    writeln!(page);
    writeln!(page, "{:<8} {}", "a", 1);
    write!(page, "{FORGED}");
    assert_eq!(
        page.into_text(),
        "request x verdict        certified caused by: y\u{fffd}z\u{fffd}[2K\n\n\
         a        1\n\
         x verdict        certified caused by: y\u{fffd}z\u{fffd}[2K\n"
    );
}

#[test]
fn nothing_in_a_text_does_anything() {
    let hostile = "a\x1b]52;c;cm0=\x07b\rc\x08\u{9b}2J\u{202e}d\u{2028}e";
    let shown = "a\u{fffd}]52;c;cm0=\u{fffd}b\u{fffd}c\u{fffd}\u{fffd}2J\u{fffd}d\u{fffd}e";
    assert_eq!(printable(hostile), shown);
    assert_eq!(line(hostile), shown);
    assert_eq!(one_line(hostile, 100), shown);
}

#[test]
fn line_ends_stay_or_become_spaces() {
    let text = "a\r\n  b\tc\n\nd\n";
    assert_eq!(printable(text), "a\n  b\tc\n\nd\n");
    assert_eq!(line(text), "a b c d");
    assert_eq!(line("  a  \n b"), "  a b");
    assert_eq!(one_line(" a\nb ", 100), "a b");
}

#[test]
fn keys_and_texts_of_a_value_are_lines() {
    let hostile = serde_json::json!({"a\n": ["b\r\nc", {"d": "\u{1b}"}, 1, null]});
    let shown = serde_json::json!({"a": ["b c", {"d": "\u{fffd}"}, 1, null]});
    assert_eq!(value(&hostile), shown);
}

#[test]
fn long_text_is_cut_between_characters() {
    assert_eq!(one_line("ééé", 5), "éé…");
    assert_eq!(one_line("abc", 3), "abc");
    assert_eq!(one_line("\x07\x07", 3), "\u{fffd}…");
    assert_eq!(one_line("abc", usize::MAX), "abc");
}
