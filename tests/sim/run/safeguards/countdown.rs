//! The countdown on a terminal.

use std::{
    fs::File,
    io::Read as _,
    sync::{Arc, Mutex},
};

use kperf_tests::{ChildProcess, eventually};
use nix::pty::openpty;

use super::Production;

/// A command whose standard error is a pseudo-terminal.
struct TerminalRun {
    program: ChildProcess,
    screen: Arc<Mutex<Vec<u8>>>,
}

impl TerminalRun {
    fn start(production: &Production, command_line: &str) -> Self {
        let terminal = openpty(None, None).unwrap();
        let mut command = production.command(command_line);
        command
            .stdout(std::process::Stdio::piped())
            .stderr(terminal.slave);
        let screen = Arc::<Mutex<Vec<u8>>>::default();
        let (mut master, shared) = (File::from(terminal.master), Arc::clone(&screen));
        std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(length @ 1..) = master.read(&mut buffer) {
                shared.lock().unwrap().extend(&buffer[..length]);
            }
        });
        Self {
            program: ChildProcess::spawn(command),
            screen,
        }
    }

    /// Waits until the screen contains `text`, and returns the screen.
    fn wait_for(&self, text: &str) -> String {
        eventually(text, || {
            let screen = String::from_utf8_lossy(&self.screen.lock().unwrap()).into_owned();
            if screen.contains(text) {
                Ok(screen)
            } else {
                Err(screen)
            }
        })
    }
}

#[test]
fn interrupt_during_countdown_leaves_cluster_unchanged() {
    let production = Production::new();
    let before = production.write_count();
    for (command_line, object) in [
        (
            "run put.yaml --output json=report.json",
            "modify configmaps shop/settings-3",
        ),
        (
            "run delete.yml --output json=report.json",
            "delete configmaps shop/settings-7",
        ),
        ("search put.yaml", "modify configmaps shop/settings-3"),
        (
            "rg run --local 2 --runnergroup group.yaml",
            "modify configmaps shop/settings-3",
        ),
    ] {
        let mut run = TerminalRun::start(&production, command_line);
        let screen = run.wait_for("starting in 5 s");
        run.program.interrupt();
        let _ = run.program.wait().assert_exit_code(130);
        assert!(
            screen.contains(object) && screen.contains("--yes"),
            "{screen}"
        );
        assert!(!screen.contains("settings-15"), "{screen}");
    }
    assert_eq!(production.write_count(), before);
    assert!(!production.kperf.path("report.json").exists());
}

#[test]
fn run_sends_same_writes_with_and_without_countdown() {
    let production = Production::new();
    let puts = || -> Vec<String> {
        let updates = production
            .audit_events()
            .into_iter()
            .filter(|event| event["verb"] == "update");
        updates
            .map(|event| event["requestURI"].to_string())
            .collect()
    };
    let command_line = "run put.yaml --seed 7 --client 1 --shards 1";
    let scripted = production.run(command_line);
    assert!(!scripted.stderr.contains("starting in"), "{scripted:?}");
    let expected = puts();
    assert_eq!(expected.len(), 40);
    // Without a terminal there is no preview, which would read the objects.
    let reads_object = |event: &serde_json::Value| {
        event["verb"] == "get" && event["objectRef"]["name"] == "settings-3"
    };
    assert!(!production.audit_events().iter().any(reads_object));

    let mut run = TerminalRun::start(&production, command_line);
    run.wait_for("starting in 1 s");
    assert_eq!(run.program.wait().code, scripted.code);
    assert_eq!(puts()[expected.len()..], expected);
}

#[test]
fn benchmark_runs_after_countdown() {
    let production = Production::new();
    let mut run = TerminalRun::start(&production, "run delete.yml");
    run.wait_for("starting in 1 s");
    let _ = run.program.wait().assert_exit_code(0);
    let path = "/api/v1/namespaces/shop/configmaps/settings-3";
    assert!(
        production
            .client
            .get(path)
            .unwrap()
            .error_for_status()
            .is_err()
    );
}

#[test]
fn skips_countdown_with_yes_flag_explicit_target_or_no_affected_objects() {
    let production = Production::new();
    for command_line in [
        "run put.yaml --yes",
        "run put.yaml --kubeconfig prod.yaml",
        "run --plugin post_del --total 10",
        "run --plugin stale_list --total 10",
    ] {
        // With `--plain`, the first progress line is printed after the point where the countdown would appear.
        let mut run = TerminalRun::start(&production, &format!("{command_line} --plain"));
        let _ = run.program.wait();
        let screen = run.wait_for("in flight");
        assert!(!screen.contains("starting in"), "{command_line}: {screen}");
    }
}
