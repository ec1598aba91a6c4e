//! Runs the cases against either server and reports the results.

use std::{
    io::Write,
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};

use anyhow::ensure;
use kperf_control_plane::{Client, ControlPlane, Options};
use kperf_sim::{Seed, Sim, SimConfig};

use crate::{
    api_client::{Api, on_existing_cluster},
    case::{Case, FEATURE_GATES},
    cases,
};

/// Number of cases that run concurrently.
const THREADS: usize = 4;
/// The real server compacts a revision one to two intervals after it is superseded. The interval is long enough for
/// every case that reads an old revision, and short enough to wait for.
const COMPACTION_FLAG: &str = "--etcd-compaction-interval=10s";

/// Runs every case against the simulator. Writes a summary line, then a line for each known limitation and each
/// failure.
pub fn run_on_simulator(out: &mut dyn Write) -> anyhow::Result<()> {
    let outcome = run_cases(&start_simulator()?, &cases::all());
    let (regular, limited): (Vec<CaseResult>, Vec<CaseResult>) = outcome
        .results
        .into_iter()
        .partition(|result| result.case.limitation.is_none());
    writeln!(out, "conformance: simulator {}", pass_ratio(&regular))?;
    for result in &limited {
        let description = result
            .case
            .limitation
            .map_or("", |limitation| limitation.description);
        writeln!(out, "known limitation: {}: {description}", result.case.name)?;
    }
    let mut failures: Vec<String> = failure_messages(&regular).collect();
    failures.extend(limited.iter().filter_map(check_expected_failure));
    report_failures(out, failures, &outcome.leftovers)
}

/// Runs every case against a real API server. Writes a summary line, then a line for each failure.
pub fn run_on_real_server(out: &mut dyn Write) -> anyhow::Result<()> {
    let mut selected = cases::all();
    let options = if on_existing_cluster() {
        selected.retain(|case| !case.compacts && !case.needs_feature_gates);
        Options::api_server()
    } else {
        Options::api_server()
            .api_server_flag(COMPACTION_FLAG)
            .api_server_flag(FEATURE_GATES)
    };
    let plane = ControlPlane::start(options)?;
    let client = Client::from_kubeconfig(&plane.kubeconfig())?;
    let api = Api::new(client, None).with_controllers(plane.is_external());
    let outcome = run_cases(&api, &selected);
    writeln!(out, "conformance: real {}", pass_ratio(&outcome.results))?;
    report_failures(
        out,
        failure_messages(&outcome.results).collect(),
        &outcome.leftovers,
    )
}

fn report_failures(
    out: &mut dyn Write,
    mut failures: Vec<String>,
    leftovers: &[String],
) -> anyhow::Result<()> {
    failures.extend(
        leftovers
            .iter()
            .map(|leftover| format!("leftover object: {leftover}")),
    );
    for failure in &failures {
        writeln!(out, "failed: {failure}")?;
    }
    ensure!(
        failures.is_empty(),
        "conformance failures: {}",
        failures.len()
    );
    Ok(())
}

struct CaseResult {
    case: Case,
    error: Option<anyhow::Error>,
}

/// The results of all cases.
struct Outcome {
    results: Vec<CaseResult>,
    /// Objects that cleanup failed to delete.
    leftovers: Vec<String>,
}

fn pass_ratio(results: &[CaseResult]) -> String {
    let passed = results
        .iter()
        .filter(|result| result.error.is_none())
        .count();
    format!("{passed}/{}", results.len())
}

fn failure_messages(results: &[CaseResult]) -> impl Iterator<Item = String> {
    results.iter().filter_map(|result| {
        let error = result.error.as_ref()?;
        Some(format!("{}: {error:#}", result.case.name))
    })
}

/// Returns a failure message if a case with a known limitation passes, or fails with a different error.
fn check_expected_failure(result: &CaseResult) -> Option<String> {
    let limitation = result.case.limitation?;
    let name = result.case.name;
    let description = limitation.description;
    match &result.error {
        None => Some(format!(
            "{name}: passed unexpectedly; remove its known limitation: {description}"
        )),
        Some(error) => {
            let error = format!("{error:#}");
            let is_expected = error.contains(limitation.expected_error);
            (!is_expected).then(|| {
                format!(
                    "{name}: expected an error containing {:?} (known limitation: {description}), got: {error}",
                    limitation.expected_error
                )
            })
        }
    }
}

/// Starts a dedicated simulator, which stops when the `Api` is dropped.
pub(crate) fn start_simulator() -> anyhow::Result<Api> {
    let sim = Sim::start(SimConfig {
        seed_objects: Seed {
            nodes: 2,
            namespaces: 1,
            pods: 2,
            configmaps: 2,
            secrets: 0,
            services: 0,
            kubevirt: false,
        },
        threads: 2,
        // The real server also runs without controllers.
        controllers: false,
        ..SimConfig::default()
    })?;
    let directory = tempfile::tempdir()?;
    let kubeconfig = directory.path().join("kubeconfig");
    std::fs::write(&kubeconfig, sim.kubeconfig())?;
    let client = Client::from_kubeconfig(&kubeconfig)?;
    let compact = move || sim.compact();
    Ok(Api::new(client, Some(Box::new(compact))))
}

fn run_cases(api: &Api, table: &[Case]) -> Outcome {
    let (compacting, others): (Vec<usize>, Vec<usize>) =
        (0..table.len()).partition(|i| table.get(*i).is_some_and(|case| case.compacts));
    let mut results = if api.can_compact() {
        // Compaction affects all cases, so the compacting cases run last, one at a time.
        let mut results = run_concurrently(api, table, &others, THREADS);
        results.extend(run_concurrently(api, table, &compacting, 1));
        results
    } else {
        // Start the cases that wait for the server's periodic compaction first.
        run_concurrently(api, table, &[compacting, others].concat(), THREADS)
    };
    results.sort_by_key(|(index, _)| *index);
    Outcome {
        results: results.into_iter().map(|(_, result)| result).collect(),
        leftovers: api.take_leftovers(),
    }
}

fn run_concurrently(
    api: &Api,
    table: &[Case],
    order: &[usize],
    threads: usize,
) -> Vec<(usize, CaseResult)> {
    let next = AtomicUsize::new(0);
    let results = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some(index) = order.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let Some(case) = table.get(*index) else {
                        continue;
                    };
                    let error = (case.run)(api).err();
                    if let Ok(mut results) = results.lock() {
                        results.push((*index, CaseResult { case: *case, error }));
                    }
                }
            });
        }
    });
    results.into_inner().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn case_names_are_unique_and_limitations_documented() {
        let mut names = BTreeSet::new();
        for case in cases::all() {
            assert!(
                names.insert(case.name),
                "duplicate case name: {}",
                case.name
            );
            if let Some(limitation) = case.limitation {
                assert!(
                    kperf_sim::limitations::ALL.contains(&limitation.description),
                    "{}: the simulator does not document this limitation: {}",
                    case.name,
                    limitation.description
                );
            }
        }
    }

    #[test]
    fn case_with_known_limitation_must_fail_with_expected_error() {
        let check = |error: Option<&'static str>| {
            check_expected_failure(&CaseResult {
                case: Case::new("case", |_| Ok(())).known_limitation("description", "got 201"),
                error: error.map(anyhow::Error::msg),
            })
        };
        assert_eq!(check(Some("expected status 400\n  got 201")), None);
        let other = check(Some("no response")).unwrap();
        assert!(
            other.contains("got 201") && other.contains("no response"),
            "{other}"
        );
        assert!(check(None).unwrap().contains("passed unexpectedly"));
    }
}
