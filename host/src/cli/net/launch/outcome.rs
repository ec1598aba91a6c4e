//! Progress messages and results of `net launch`.

use std::path::Path;

use anyhow::{Context as _, anyhow};
use kperf_network::{NetworkRun, ResultsFile};
use kperf_pods::network::{Event, LaunchSpec, Launched, planned_workers};
use kperf_text::flag;

use super::failed;
use crate::{
    benchmark::say_clean,
    cli::net::deliver::Begun,
    network::Prepared,
    output::live::Live,
    process::{
        exit::{Exit, Failed, OrExit as _},
        new_file::write_private,
    },
};

/// Formats a launch event as a progress line.
pub(super) fn news(event: &Event<'_>, spec: &LaunchSpec) -> String {
    match event {
        Event::Created { objects } => {
            let mut nodes: Vec<&str> = spec.nodes.iter().map(|node| &*node.name).collect();
            let more = nodes.len().saturating_sub(10);
            nodes.truncate(10);
            let mut line = format!(
                "run {}: created {objects} objects in namespace {}; {} workers on {}",
                spec.run.as_str(),
                spec.namespace,
                planned_workers(spec).len(),
                nodes.join(", ")
            );
            if more > 0 {
                line.push_str(&format!(" and {more} more"));
            }
            line
        }
        Event::Trouble(trouble) => format!("pod {trouble}"),
        Event::Orchestrator(said) => format!("orchestrator: {said}"),
        Event::Silent(why) => format!("no response from the API server, retrying: {why}"),
        Event::HandingOver => "requesting partial results from the orchestrator".to_owned(),
        Event::Cleaning => format!("deleting namespace {} and its objects", spec.namespace),
    }
}

/// Writes and evaluates the results, and returns the exit code.
pub(super) fn conclude(
    launched: Launched,
    spec: &LaunchSpec,
    prepared: &Prepared,
    folder: &Path,
    begun: Begun,
    live: &Live,
) -> Result<Exit, Failed> {
    let run_id = spec.run.as_str();
    say_clean(&launched.clean, &spec.run, live);
    if let Some(reason) = launched.unread {
        return Err(reason)
            .with_context(|| unread(spec))
            .or_exit(Exit::LeftBehind);
    }
    if spec.keep {
        live.say(&format!(
            "keeping namespace {}; delete it with `kperf-host cleanup {}`",
            spec.namespace,
            flag("--run", run_id)
        ));
    }
    let failure = match launched.outcome {
        Ok(finished) => {
            live.say(&format!("orchestrator: {}", finished.message));
            None
        }
        Err(reason) => Some(failed(reason, &spec.namespace)),
    };
    let Some(results) = launched.results else {
        return match failure {
            Some(failed) => Err(failed),
            None => Err(anyhow!(
                "the orchestrator produced no results; see its last messages above"
            ))
            .or_exit(Exit::Failure),
        };
    };
    let path = folder.join(format!("{}-{run_id}.json", prepared.benchmark));
    let written = write_private(&path, &results);
    live.say(&match &written {
        Ok(()) => format!("results: {}", path.display()),
        Err(error) => format!("cannot write {}: {error}", path.display()),
    });
    let run = measured(&results).or_exit(Exit::Failure)?;
    let verdict = begun.finish(&run, &prepared.limits);
    let is_left = !launched.clean.is_complete();
    match failure {
        Some(failed) => Err(failed),
        None => Ok(Exit::of_measurement(verdict, written.is_ok(), is_left)),
    }
}

/// Returns instructions for fetching results that are still in the cluster.
fn unread(spec: &LaunchSpec) -> String {
    let LaunchSpec { namespace, run, .. } = spec;
    let run = run.as_str();
    let (in_namespace, of_run) = (flag("-n", namespace), flag("--run", run));
    let report = "kperf-net.report-0";
    format!(
        "run {run}: cannot read the results, so nothing was deleted. Wait until the key `mail` of ConfigMap {report} in namespace \
         {namespace} shows the state done or failed and the number of parts (PARTS), then fetch the results with:
  for i in '' $(seq -f .%g $((PARTS-1))); do kubectl {in_namespace} get configmap {report}$i \
         -o 'jsonpath={{.binaryData.gz}}' | base64 -d; done | gunzip >results.json
Evaluate and export them with `kperf-host net report results.json`; `kperf-host cleanup {of_run}` deletes all objects"
    )
}

fn measured(bytes: &[u8]) -> anyhow::Result<NetworkRun> {
    let file = ResultsFile::parse(bytes).context("cannot parse the orchestrator's results")?;
    Ok(file.run())
}
