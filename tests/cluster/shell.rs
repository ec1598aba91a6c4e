//! Shell completions in a real shell.

use std::process::Command;

use kperf_tests::{kperf, skip_without};

#[test]
fn bash_completes_a_command() {
    if skip_without(&["bash"]) {
        return;
    }
    let kperf = kperf!();
    let text = kperf.run(&["completions", "bash"]).expect(0).stdout;
    let file = kperf.write("completions.bash", &text);
    let checked = Command::new("bash").arg("-n").arg(&file).output().unwrap();
    assert!(
        checked.status.success(),
        "{}",
        String::from_utf8_lossy(&checked.stderr)
    );
    // Call the completion function as bash does when the user presses Tab.
    let function = text
        .split_whitespace()
        .skip_while(|word| *word != "-F")
        .nth(1)
        .unwrap();
    let script = format!(
        ". {} && COMP_WORDS=(kperf-host mer) COMP_CWORD=1 && {function} kperf-host mer kperf-host && \
         echo \"${{COMPREPLY[@]}}\"",
        file.display()
    );
    let offered = Command::new("bash").args(["-c", &script]).output().unwrap();
    assert_eq!(
        String::from_utf8_lossy(&offered.stdout).trim(),
        "merge",
        "{offered:?}"
    );
}
