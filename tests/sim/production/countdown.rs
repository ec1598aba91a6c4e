//! The countdown on a terminal.

use std::{
    fs::File,
    io::Read as _,
    sync::{Arc, Mutex},
};

use kperf_tests::{Program, eventually};
use nix::pty::openpty;

use super::Production;

/// A command whose standard error is a pseudo-terminal.
struct OnTerminal {
    program: Program,
    screen: Arc<Mutex<Vec<u8>>>,
}

impl OnTerminal {
    fn start(production: &Production, words: &str) -> Self {
        let terminal = openpty(None, None).unwrap();
        let mut command = production.command(words);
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
            program: Program::spawn(command),
            screen,
        }
    }

    /// Waits until the screen contains `text`, and returns the screen.
    fn until(&self, text: &str) -> String {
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
fn interrupt_during_countdown_changes_nothing() {
    let production = Production::new();
    let before = production.writes();
    for (words, object) in [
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
        let mut run = OnTerminal::start(&production, words);
        let screen = run.until("starting in 5 s");
        run.program.interrupt();
        let _ = run.program.end().expect(130);
        assert!(
            screen.contains(object) && screen.contains("--yes"),
            "{screen}"
        );
        assert!(!screen.contains("settings-15"), "{screen}");
    }
    assert_eq!(production.writes(), before);
    assert!(!production.kperf.path("report.json").exists());
}

#[test]
fn run_after_countdown_sends_the_same_requests() {
    let production = Production::new();
    let puts = || -> Vec<String> {
        let events = production.events().into_iter();
        let updates = events.filter(|event| event["verb"] == "update");
        updates
            .map(|event| event["requestURI"].to_string())
            .collect()
    };
    let words = "run put.yaml --seed 7 --client 1 --shards 1";
    let scripted = production.run(words);
    assert!(!scripted.stderr.contains("starting in"), "{scripted:?}");
    let expected = puts();
    assert_eq!(expected.len(), 40);
    // Without a terminal there is no preview, which would read the objects.
    let reads_object = |event: &serde_json::Value| {
        event["verb"] == "get" && event["objectRef"]["name"] == "settings-3"
    };
    assert!(!production.events().iter().any(reads_object));

    let mut run = OnTerminal::start(&production, words);
    run.until("starting in 1 s");
    assert_eq!(run.program.end().code, scripted.code);
    assert_eq!(puts()[expected.len()..], expected);
}

#[test]
fn benchmark_runs_after_countdown() {
    let production = Production::new();
    let mut run = OnTerminal::start(&production, "run delete.yml");
    run.until("starting in 1 s");
    let _ = run.program.end().expect(0);
    let path = "/api/v1/namespaces/shop/configmaps/settings-3";
    assert!(production.client.get(path).unwrap().success().is_err());
}

#[test]
fn no_countdown_with_yes_explicit_target_or_own_objects() {
    let production = Production::new();
    for words in [
        "run put.yaml --yes",
        "run put.yaml --kubeconfig prod.yaml",
        "run --plugin post_del --total 10",
        "run --plugin stale_list --total 10",
    ] {
        // With `--plain`, the first progress line is printed after the point where the countdown would appear.
        let mut run = OnTerminal::start(&production, &format!("{words} --plain"));
        let _ = run.program.end();
        let screen = run.until("in flight");
        assert!(!screen.contains("starting in"), "{words}: {screen}");
    }
}
