//! Progress messages and results of `net launch`.

use std::path::Path;

use anyhow::{Context as _, anyhow};
use kperf_network::{NetworkRun, ResultsFile};
use kperf_network_benchmark::PreparedMeasurement;
use kperf_pods::network_benchmark::{LaunchEvent, LaunchOutcome, LaunchSpec, planned_workers};
use kperf_process::{
    atomic_file::write_private,
    exit_code::{Exit, ExitError, OrExit as _},
};
use kperf_run::{cleanup::print_cleanup_report, output::live_progress::LiveView};
use kperf_text::flag;

use super::with_target_context;
use crate::cli::net::result_output::RunReporter;

/// Formats a launch event as a progress line.
pub(super) fn format_event(event: &LaunchEvent<'_>, spec: &LaunchSpec) -> String {
    match event {
        LaunchEvent::Created { objects } => {
            let mut nodes: Vec<&str> = spec.nodes.iter().map(|node| &*node.name).collect();
            let omitted = nodes.len().saturating_sub(10);
            nodes.truncate(10);
            let mut line = format!(
                "run {}: created {objects} objects in namespace {}; {} on nodes {}",
                spec.run.as_str(),
                spec.namespace,
                kperf_text::count(planned_workers(spec).len(), "worker"),
                nodes.join(", ")
            );
            if omitted > 0 {
                line.push_str(&format!(" and {omitted} more"));
            }
            line
        }
        LaunchEvent::PodProblem(problem) => format!("pod {problem}"),
        LaunchEvent::Orchestrator(message) => format!("orchestrator: {message}"),
        LaunchEvent::ApiUnavailable(error) => {
            format!("no response from the API server, retrying: {error}")
        }
        LaunchEvent::StoppingOrchestrator => {
            "requesting partial results from the orchestrator".to_owned()
        }
        LaunchEvent::CleanupWaiting(blocker) => {
            format!("cleanup: {}", kperf_text::one_line(blocker, 300))
        }
        LaunchEvent::CleaningUp => format!("deleting namespace {} and its objects", spec.namespace),
    }
}

/// Writes and evaluates the results, and returns the exit code.
pub(super) fn conclude(
    launched: LaunchOutcome,
    spec: &LaunchSpec,
    prepared: &PreparedMeasurement,
    directory: &Path,
    reporter: RunReporter,
    cleanup_command: &str,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let run_id = spec.run.as_str();
    print_cleanup_report(&launched.cleanup, &spec.run, live);
    if let Some(reason) = launched.read_error {
        return Err(reason)
            .with_context(|| recovery_instructions(spec, cleanup_command))
            .or_exit(Exit::Leftovers);
    }
    if !launched.cleanup.is_complete() {
        live.print_message(&format!(
            "to delete the leftover objects, run {cleanup_command}"
        ));
    }
    if spec.keep {
        live.print_message(&format!(
            "keeping namespace {}; delete it with {cleanup_command}",
            spec.namespace
        ));
    }
    let failure = match launched.outcome {
        Ok(finished) => {
            live.print_message(&format!("orchestrator: {}", finished.message));
            None
        }
        Err(reason) => Some(with_target_context(reason, &spec.namespace)),
    };
    let Some(results) = launched.results else {
        return match failure {
            Some(error) => Err(error),
            None => Err(anyhow!(
                "the orchestrator produced no results; see its last messages above"
            ))
            .or_exit(Exit::Failure),
        };
    };
    let path = directory.join(format!("{}-{run_id}.json", prepared.benchmark));
    let written = write_private(&path, &results);
    live.print_message(&match &written {
        Ok(()) => format!("results: {}", path.display()),
        Err(error) => format!("cannot write {}: {error}", path.display()),
    });
    let run = parse_results(&results).or_exit(Exit::Failure)?;
    let has_leftovers = !launched.cleanup.is_complete();
    let exit = reporter
        .with_leftovers(has_leftovers)
        .with_results_file(written.is_ok())
        .finish(&run, &prepared.criteria);
    failure.map_or(Ok(exit), Err)
}

/// Returns instructions for fetching results that are still in the cluster.
fn recovery_instructions(spec: &LaunchSpec, cleanup_command: &str) -> String {
    let LaunchSpec { namespace, run, .. } = spec;
    let run = run.as_str();
    let namespace_flag = flag("-n", namespace);
    let report = "kperf-net.report-0";
    format!(
        "run {run}: cannot read the results, so nothing was deleted. Wait until the key `mail` of ConfigMap {report} in namespace \
         {namespace} shows the state done or failed and the number of parts (PARTS), then fetch the results with:
  for i in '' $(seq -f .%g $((PARTS-1))); do kubectl {namespace_flag} get configmap {report}$i \
         -o 'jsonpath={{.binaryData.gz}}' | base64 -d; done | gunzip >results.json
Evaluate and export them with `kperf-host net report results.json`; {cleanup_command} deletes all objects"
    )
}

fn parse_results(bytes: &[u8]) -> anyhow::Result<NetworkRun> {
    let file = ResultsFile::parse(bytes).context("cannot parse the orchestrator's results")?;
    Ok(file.to_run())
}
