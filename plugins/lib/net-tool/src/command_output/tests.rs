use super::*;

#[test]
fn rejects_timed_out_killed_truncated_and_empty_output() {
    let mut output = Output {
        stdout: "numbers".to_owned(),
        exit: Exit::TimedOut,
        ..Output::default()
    };
    let class = |output: &Output| output.check().unwrap_err().class;
    assert_eq!(class(&output), ErrorClass::TimedOut);
    output.exit = Exit::Signal("SIGTERM".to_owned());
    assert_eq!(class(&output), ErrorClass::Interrupted);
    output.exit = Exit::Code(0);
    assert_eq!(output.check(), Ok(()));
    output.clipped = true;
    assert_eq!(class(&output), ErrorClass::Truncated);
    output.clipped = false;
    output.stdout = " \n".to_owned();
    assert_eq!(class(&output), ErrorClass::Empty);
}

#[test]
fn finds_option_value_in_same_or_next_argument() {
    let args = ["-l", "10", "-f", "G", "-P0", "--time=5"].map(str::to_owned);
    assert_eq!(option_value(&args, &["-l"]), Some("10"));
    assert_eq!(option_value(&args, &["-P"]), Some("0"));
    assert_eq!(option_value(&args, &["-t", "--time"]), Some("5"));
    assert_eq!(option_value(&args, &["-x"]), None);
    assert_eq!(option_value(&["-l".to_owned()], &["-l"]), None);
}
