use std::fs;

use anyhow::anyhow;
use kperf_input::plugins::Plugins;
use kperf_report::Outcome;

use super::*;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Stage {
    Loading,
    Tracked,
    Replaced,
}

/// Takes a command through all stages, and lets it fail. The signal thread runs after the stage `signal_after`, and the
/// command continues. Returns the outcome in the file after the provisional report, and at the end.
fn outcomes(signal_after: Option<Stage>) -> [Option<Outcome>; 2] {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("report.json");
    fs::write(&file, "the report of an earlier run").unwrap();
    let outcome = || {
        let report: kperf_report::Report =
            serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        report.answer.outcome()
    };
    let invocation = Invocation::default();
    let reach = |stage| {
        if signal_after == Some(stage) {
            let _until_exit = record_signal(&invocation);
            assert!(
                invocation.outputs.0.is_locked(),
                "the command must block until the exit"
            );
        }
    };
    let selection = OutputSelection {
        outputs: vec![format!("json={}", file.display())],
        ..OutputSelection::default()
    };

    let loading = InputLoading::begin(&invocation);
    loading.track_selection(&selection, Vec::new());
    reach(Stage::Loading);
    let mut plugins = Plugins::new(&invocation.plugins).unwrap();
    let tracked = track(
        &invocation,
        Some(loading),
        &selection.prepare(&mut plugins).unwrap(),
    );
    reach(Stage::Tracked);
    tracked.replace();
    reach(Stage::Replaced);
    let provisional = outcome();
    record_result(
        &Err(Exit::Target.with_error(anyhow!("no response"))),
        &invocation,
    );
    [provisional, outcome()]
}

#[test]
fn result_of_the_command_replaces_the_provisional_report() {
    assert_eq!(
        outcomes(None),
        [Some(Outcome::Incomplete), Some(Outcome::Unreachable)]
    );
}

#[test]
fn command_cannot_replace_the_result_of_a_signal() {
    for stage in [Stage::Loading, Stage::Tracked, Stage::Replaced] {
        assert_eq!(
            outcomes(Some(stage)),
            [Some(Outcome::Interrupted); 2],
            "{stage:?}"
        );
    }
}
