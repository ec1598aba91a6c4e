//! Shell completions in a real shell.

use std::process::Command;

use kperf_tests::{kperf, require_programs};

#[test]
#[ignore = "needs bash"]
fn bash_completes_subcommand_name() {
    require_programs(&["bash"]);
    let kperf = kperf!();
    let text = kperf
        .run(&["completions", "bash"])
        .assert_exit_code(0)
        .stdout;
    let file = kperf.write("completions.bash", &text);
    let syntax_check = Command::new("bash").arg("-n").arg(&file).output().unwrap();
    assert!(
        syntax_check.status.success(),
        "{}",
        String::from_utf8_lossy(&syntax_check.stderr)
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
    let completions = Command::new("bash").args(["-c", &script]).output().unwrap();
    assert_eq!(
        String::from_utf8_lossy(&completions.stdout).trim(),
        "merge",
        "{completions:?}"
    );
}
