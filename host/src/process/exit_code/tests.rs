use anyhow::anyhow;

use super::*;

#[test]
fn error_message_omits_repeated_causes() {
    let display = |error| {
        ExitError {
            exit: Exit::Failure,
            error,
        }
        .to_string()
    };
    assert_eq!(
        display(anyhow!("No such file").context("cannot read x: No such file")),
        "cannot read x: No such file"
    );
    assert_eq!(
        display(anyhow!("No such file").context("cannot read x")),
        "cannot read x\n  caused by: No such file"
    );
    assert_eq!(
        display(anyhow!("c").context("b: c").context("a")),
        "a\n  caused by: b: c"
    );
}

#[test]
fn exit_code_ranks_errors_leftovers_failed_thresholds_then_output_errors() {
    let exit_code = Exit::for_measurement;
    for result in [Exit::Failure, Exit::Plugin, Exit::Interrupted] {
        assert_eq!(exit_code(result, false, true), result);
    }
    for result in [Exit::Success, Exit::NotPassed] {
        assert_eq!(exit_code(result, false, true), Exit::Leftovers);
    }
    assert_eq!(exit_code(Exit::NotPassed, false, false), Exit::NotPassed);
    assert_eq!(exit_code(Exit::Success, false, false), Exit::Output);
    assert_eq!(exit_code(Exit::Success, true, false), Exit::Success);
}

#[test]
fn readme_exit_code_table_matches_code() {
    let readme =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../README.md")).unwrap();
    let rows: Vec<_> = readme
        .lines()
        .skip_while(|line| *line != "## Exit codes")
        .skip_while(|line| *line != "| --- | --- |")
        .skip(1)
        .take_while(|line| line.starts_with('|'))
        .map(str::to_owned)
        .collect();
    let table: Vec<_> = Exit::TABLE
        .iter()
        .map(|(exit, meaning)| format!("| {} | {meaning} |", *exit as u8))
        .collect();
    assert_eq!(rows, table);
}
