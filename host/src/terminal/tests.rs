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
fn moves_result_line_to_end_and_keeps_simulator_notice_first() {
    assert_eq!(
        move_result_last("result\n\na 1\n\nb 2\n"),
        "a 1\n\nb 2\n\nresult\n"
    );
    assert_eq!(move_result_last("result\n"), "result\n");
    for separator in ["\n", "\n\n"] {
        assert_eq!(
            move_result_last(&format!("{SIMULATOR_NOTICE}{separator}result\n\na 1\n")),
            format!("{SIMULATOR_NOTICE}\n\na 1\n\nresult\n")
        );
    }
}

#[test]
fn indents_continuation_lines_of_message() {
    assert_eq!(
        format_message(FORGED),
        "x\n  load generator ok\n  caused by: y\u{fffd}z\u{fffd}[2K"
    );
    assert_eq!(format_message("\na"), "\n  a");
}
