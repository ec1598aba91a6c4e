use super::*;

const FORGED: &str = "x\r\nload generator ok\n  caused by: y\rz\x1b[2K\n";

#[test]
fn neutralises_ci_workflow_commands() {
    assert_eq!(
        format_message("a ##[add-mask]b\n::stop-commands::c\n##vso[task.complete]"),
        "a #\u{fffd}[add-mask]b\n  :\u{fffd}stop-commands::c\n  #\u{fffd}vso[task.complete]"
    );
    assert_eq!(
        format_message("::1 responds\na::b::c"),
        "::1 responds\n  a::b::c"
    );
}

#[test]
fn message_cannot_forge_result_line_or_threshold_row() {
    assert_eq!(
        format_message("RESULT: PASS\n  PASS  errors ratio <= 1%"),
        "\"RESULT\": PASS\n  \"PASS\"  errors ratio <= 1%"
    );
}

#[test]
fn indents_continuation_lines_of_message() {
    assert_eq!(
        format_message(FORGED),
        "x\n  load generator ok\n  caused by: y\u{fffd}z\u{fffd}[2K"
    );
    assert_eq!(format_message("\na"), "\n  a");
}

#[test]
fn wraps_long_lines_between_words() {
    assert_eq!(
        wrap_lines(
            "error: the file is not a profile\n  caused by: an unknown key\na   b\n",
            20
        ),
        "error: the file is\n  not a profile\n  caused by: an\n    unknown key\na   b\n"
    );
}

#[test]
fn wrapping_keeps_commands_in_one_piece() {
    let command = "kperf-host cleanup --run r1 --context test";
    assert_eq!(wrap_lines(command, 20), command);
    assert_eq!(
        wrap_lines(&format!("retry with `{command}`"), 20),
        format!("retry with\n  `{command}`")
    );
}

#[test]
fn wrapping_cannot_forge_threshold_row_or_ci_command() {
    assert_eq!(
        wrap_lines("the plugin reported PASS all thresholds ::error::x", 23),
        "the plugin reported\n  \"PASS\" all thresholds\n  :\u{fffd}error::x"
    );
}

#[test]
fn truncated_line_ends_with_ellipsis() {
    assert_eq!(truncate_line("p99 ≤ 1 s", 9), "p99 ≤ 1 s");
    assert_eq!(truncate_line("p99 ≤ 10 s", 9), "p99 ≤ 10…");
}
