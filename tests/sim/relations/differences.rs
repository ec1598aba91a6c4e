//! The deliberate differences between kinds of run, each with its reason. The relations allow no others.

use kperf_tests::Exit;

use super::scenario::{Event, Kind, Scenario};

/// Phases that a benchmark measures besides the workload of the relations: the deletions of an operator file.
pub(super) const OTHER_MEASURED_PHASES: [&str; 1] = ["delete"];

/// A benchmark's report has phases for its set-up, which count towards no total. An incident has one for each entry.
pub(super) fn is_setup_phase(name: &str) -> bool {
    matches!(name, "setup" | "create ConfigMaps") || name.starts_with("objects ")
}

/// Only a profile has a warm-up before its whole measurement. The warm-ups of a search precede each step, whose own values
/// exclude them. The whole-run metrics of servers and components cover one continuous period, and so include the later ones.
pub(super) fn has_one_warm_up(kind: Kind) -> bool {
    kind.is_profile()
}

/// The command that a run with leftover objects prints. An experiment retries a failed cleanup when it is resumed.
pub(super) fn cleanup_advice(scenario: &Scenario, run_id: &str) -> String {
    match scenario.kind {
        Kind::Experiment if scenario.has(Event::FailedCleanup) => "--resume".to_owned(),
        _ => format!("cleanup --run {run_id}"),
    }
}

/// Returns the reason why an event cannot occur in a kind of run.
pub(super) fn impossible(kind: Kind, event: Event) -> Option<&'static str> {
    match event {
        Event::FailedSetup | Event::SignalInSetup if !kind.has_common_keys() => {
            Some("the file format has no `setup`")
        }
        Event::FailedPlugin if !kind.has_load() => Some("only built-in plugins take part"),
        Event::FailedOutput if kind == Kind::Experiment => {
            Some("an exporter without support for tables is rejected before the first run")
        }
        _ => None,
    }
}

/// An operator file deletes its objects during the measurement, so a failed deletion is a result of the run.
pub(super) fn deletes_only_in_cleanup(kind: Kind) -> bool {
    !kind.is_operator()
}

/// Whether the input file can change existing objects. The loads of a third-party benchmark are denied that.
pub(super) fn changes_existing_objects(kind: Kind) -> bool {
    kind == Kind::KubeBurner || kind.has_load() && kind != Kind::ThirdPartyBenchmark
}

/// Returns the exit code of an event, if it is not that of a load profile.
pub(super) fn exit_code(kind: Kind, event: Event) -> Option<Exit> {
    match (kind, event) {
        // The failing generator is in the disruption. An incident that did not happen as configured is inconclusive.
        (Kind::Incident | Kind::IncidentWithRunners, Event::FailedPlugin) => Some(Exit::NotPassed),
        _ => None,
    }
}

/// The search of the relations has one step, which cannot show where the capacity ends.
pub(super) fn is_never_conclusive(kind: Kind) -> bool {
    kind == Kind::Search
}

/// The thresholds of a search apply to each step, and a failed step is no failed run. The report has the result of the
/// search instead of the results of the thresholds.
pub(super) fn reports_thresholds(kind: Kind) -> bool {
    kind != Kind::Search
}

/// Runners start at an agreed time, and do not wait for the launcher's first scrape, which may miss that time by 0.5 s.
/// Returns the number of requests in that time.
pub(super) fn monitoring_tolerance(kind: Kind) -> u64 {
    match kind {
        Kind::LocalRunners | Kind::RunnerGroup | Kind::IncidentWithRunners => 4,
        _ => 0,
    }
}
