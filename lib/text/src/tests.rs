use super::*;

const FORGED: &str = "x\r\nload generator ok\n  caused by: y\rz\x1b[2K\n";

#[test]
fn text_builder_prevents_line_injection() {
    let mut builder = TextBuilder::default();
    writeln!(builder, "request {FORGED}");
    writeln!(builder);
    writeln!(builder, "{:<8} {}", "a", 1);
    write!(builder, "{FORGED}");
    assert_eq!(
        builder.into_text(),
        "request x load generator ok caused by: y\u{fffd}z\u{fffd}[2K\n\n\
         a        1\n\
         x load generator ok caused by: y\u{fffd}z\u{fffd}[2K\n"
    );
}

#[test]
fn replaces_terminal_escapes_and_bidi_controls() {
    let hostile = "a\x1b]52;c;cm0=\x07b\rc\x08\u{9b}2J\u{202e}d\u{2028}e";
    let expected = "a\u{fffd}]52;c;cm0=\u{fffd}b\u{fffd}c\u{fffd}\u{fffd}2J\u{fffd}d\u{fffd}e";
    assert_eq!(printable(hostile), expected);
    assert_eq!(line(hostile), expected);
    assert_eq!(one_line(hostile, 100), expected);
}

#[test]
fn multiline_sanitiser_keeps_newlines_and_single_line_sanitiser_joins_lines() {
    let text = "a\r\n  b\tc\n\nd\n";
    assert_eq!(printable(text), "a\n  b\tc\n\nd\n");
    assert_eq!(line(text), "a b c d");
    assert_eq!(line("  a  \n b"), "  a b");
    assert_eq!(one_line(" a\nb ", 100), "a b");
}

#[test]
fn sanitises_json_keys_and_strings() {
    let hostile = serde_json::json!({"a\n": ["b\r\nc", {"d": "\u{1b}"}, 1, null]});
    let expected = serde_json::json!({"a": ["b c", {"d": "\u{fffd}"}, 1, null]});
    assert_eq!(sanitise_json(&hostile), expected);
}

#[test]
fn truncates_at_character_boundary() {
    assert_eq!(one_line("ééé", 5), "éé…");
    assert_eq!(one_line("abc", 3), "abc");
    assert_eq!(one_line("\x07\x07", 3), "\u{fffd}…");
    assert_eq!(one_line("abc", usize::MAX), "abc");
}
