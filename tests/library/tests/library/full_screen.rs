//! The alternate screen of the live view.

use std::process::Command;

use kperf_process::terminal::full_screen::FullScreen;
use kperf_tests::{
    kperf,
    pseudo_terminal::{LEAVE_ALTERNATE_SCREEN, SCRIPT_PROGRAM, run_in_terminal},
    require_programs,
};

/// The test runs itself in a terminal, as the process that panics.
#[test]
#[ignore = "needs script"]
fn panic_restores_terminal() {
    const CHILD_VARIABLE: &str = "KPERF_TEST_CHILD";
    if std::env::var_os(CHILD_VARIABLE).is_some() {
        let _screen = FullScreen::open().unwrap();
        panic!("deliberate test panic");
    }
    require_programs(&[SCRIPT_PROGRAM]);
    let kperf = kperf!();
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--ignored", "--exact", "--nocapture"]);
    // Test names do not include the crate name.
    let (_, module) = module_path!().split_once("::").unwrap();
    command.arg(format!("{module}::panic_restores_terminal"));
    command.env(CHILD_VARIABLE, "1");
    let transcript = run_in_terminal(&kperf, (120, 40), &command, 101);
    let (_, after) = transcript
        .split_once(LEAVE_ALTERNATE_SCREEN)
        .expect("the alternate screen is left");
    assert!(after.contains("deliberate test panic"), "{after}");
}
