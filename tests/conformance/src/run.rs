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
    api::{Api, on_existing_cluster},
    case::{Case, FEATURE_GATES},
    cases,
};

/// Number of cases that run concurrently.
const THREADS: usize = 4;
/// The real server compacts a revision one to two intervals after it is superseded. The interval is long enough for
/// every case that reads an old revision, and short enough to wait for.
const COMPACTION: &str = "--etcd-compaction-interval=10s";

/// Runs every case against the simulator. Writes a summary line, then a line for each known limitation and each
/// failure.
pub fn on_simulator(out: &mut dyn Write) -> anyhow::Result<()> {
    let done = run_table(&simulator()?, &cases::table());
    let (expected, limits): (Vec<Ran>, Vec<Ran>) = done
        .ran
        .into_iter()
        .partition(|ran| ran.case.limit.is_none());
    writeln!(out, "conformance: simulator {}", score(&expected))?;
    for ran in &limits {
        let why = ran.case.limit.map_or("", |limit| limit.why);
        writeln!(out, "known limitation: {}: {why}", ran.case.name)?;
    }
    let mut failures: Vec<String> = failed(&expected).collect();
    failures.extend(limits.iter().filter_map(beside_its_limit));
    conclude(out, failures, &done.left_behind)
}

/// Runs every case against a real API server. Writes a summary line, then a line for each failure.
pub fn on_real_server(out: &mut dyn Write) -> anyhow::Result<()> {
    let mut table = cases::table();
    let options = if on_existing_cluster() {
        table.retain(|case| !case.compacts && !case.is_gated);
        Options::api_server()
    } else {
        Options::api_server()
            .api_server_flag(COMPACTION)
            .api_server_flag(FEATURE_GATES)
    };
    let plane = ControlPlane::start(options)?;
    let client = Client::from_kubeconfig(&plane.kubeconfig())?;
    let api = Api::new(client, None).controlled(plane.is_external());
    let done = run_table(&api, &table);
    writeln!(out, "conformance: real {}", score(&done.ran))?;
    conclude(out, failed(&done.ran).collect(), &done.left_behind)
}

fn conclude(
    out: &mut dyn Write,
    mut failures: Vec<String>,
    left_behind: &[String],
) -> anyhow::Result<()> {
    failures.extend(
        left_behind
            .iter()
            .map(|what| format!("leftover object: {what}")),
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

struct Ran {
    case: Case,
    error: Option<anyhow::Error>,
}

/// The results of all cases.
struct Done {
    ran: Vec<Ran>,
    /// Objects that cleanup failed to delete.
    left_behind: Vec<String>,
}

fn score(ran: &[Ran]) -> String {
    let passed = ran.iter().filter(|ran| ran.error.is_none()).count();
    format!("{passed}/{}", ran.len())
}

fn failed(ran: &[Ran]) -> impl Iterator<Item = String> {
    ran.iter().filter_map(|ran| {
        let error = ran.error.as_ref()?;
        Some(format!("{}: {error:#}", ran.case.name))
    })
}

/// Returns a failure message if a case with a known limitation passes, or fails with a different error.
fn beside_its_limit(ran: &Ran) -> Option<String> {
    let limit = ran.case.limit?;
    let name = ran.case.name;
    let why = limit.why;
    match &ran.error {
        None => Some(format!(
            "{name}: passed unexpectedly; remove its known limitation: {why}"
        )),
        Some(error) => {
            let error = format!("{error:#}");
            let fits = error.contains(limit.fails_with);
            (!fits).then(|| {
                format!(
                    "{name}: expected an error containing {:?} (known limitation: {why}), got: {error}",
                    limit.fails_with
                )
            })
        }
    }
}

/// Starts a dedicated simulator, which stops when the `Api` is dropped.
pub(crate) fn simulator() -> anyhow::Result<Api> {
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
    let folder = tempfile::tempdir()?;
    let kubeconfig = folder.path().join("kubeconfig");
    std::fs::write(&kubeconfig, sim.kubeconfig())?;
    let client = Client::from_kubeconfig(&kubeconfig)?;
    let compact = move || sim.compact();
    Ok(Api::new(client, Some(Box::new(compact))))
}

fn run_table(api: &Api, table: &[Case]) -> Done {
    let (compacting, others): (Vec<usize>, Vec<usize>) =
        (0..table.len()).partition(|i| table.get(*i).is_some_and(|case| case.compacts));
    let mut done = if api.forgets_when_told() {
        // Compaction affects all cases, so the compacting cases run last, one at a time.
        let mut done = run_at_once(api, table, &others, THREADS);
        done.extend(run_at_once(api, table, &compacting, 1));
        done
    } else {
        // Start the cases that wait for the server's periodic compaction first.
        run_at_once(api, table, &[compacting, others].concat(), THREADS)
    };
    done.sort_by_key(|(at, _)| *at);
    Done {
        ran: done.into_iter().map(|(_, ran)| ran).collect(),
        left_behind: api.left_behind(),
    }
}

fn run_at_once(api: &Api, table: &[Case], order: &[usize], threads: usize) -> Vec<(usize, Ran)> {
    let next = AtomicUsize::new(0);
    let done = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some(at) = order.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let Some(case) = table.get(*at) else { continue };
                    let error = (case.run)(api).err();
                    if let Ok(mut done) = done.lock() {
                        done.push((*at, Ran { case: *case, error }));
                    }
                }
            });
        }
    });
    done.into_inner().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn cases_have_names_of_their_own_and_limits_that_the_simulator_documents() {
        let mut names = BTreeSet::new();
        for case in cases::table() {
            assert!(
                names.insert(case.name),
                "duplicate case name: {}",
                case.name
            );
            if let Some(limit) = case.limit {
                assert!(
                    kperf_sim::limit::ALL.contains(&limit.why),
                    "{}: the simulator does not document this limitation: {}",
                    case.name,
                    limit.why
                );
            }
        }
    }

    #[test]
    fn a_limit_explains_the_failure_that_it_names_and_no_other() {
        let told = |error: Option<&'static str>| {
            beside_its_limit(&Ran {
                case: Case::new("case", |_| Ok(())).limit("description", "got 201"),
                error: error.map(anyhow::Error::msg),
            })
        };
        assert_eq!(told(Some("expected status 400\n  got 201")), None);
        let other = told(Some("no response")).unwrap();
        assert!(
            other.contains("got 201") && other.contains("no response"),
            "{other}"
        );
        assert!(told(None).unwrap().contains("passed unexpectedly"));
    }
}
