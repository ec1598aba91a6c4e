use super::*;

const FORGED: &str = "x\r\nverdict        certified\n  caused by: y\rz\x1b[2K\n";

#[test]
fn a_log_gives_no_commands() {
    assert_eq!(
        message("a ##[add-mask]b\n::stop-commands::c\n##vso[task.complete]"),
        "a #\u{fffd}[add-mask]b\n  :\u{fffd}stop-commands::c\n  #\u{fffd}vso[task.complete]"
    );
    assert_eq!(message("::1 responds\na::b::c"), "::1 responds\n  a::b::c");
}

#[test]
fn at_a_terminal_the_answer_is_last_and_a_simulator_first() {
    assert_eq!(
        answer_last("result\n\na 1\n\nb 2\n"),
        "a 1\n\nb 2\n\nresult\n"
    );
    assert_eq!(answer_last("result\n"), "result\n");
    for between in ["\n", "\n\n"] {
        assert_eq!(
            answer_last(&format!("{SIMULATED}{between}result\n\na 1\n")),
            format!("{SIMULATED}\n\na 1\n\nresult\n")
        );
    }
}

#[test]
fn further_lines_of_a_message_are_indented() {
    assert_eq!(
        message(FORGED),
        "x\n  verdict        certified\n  caused by: y\u{fffd}z\u{fffd}[2K"
    );
    assert_eq!(message("\na"), "\n  a");
}
