//! Reporting for a network run: exporters, the results file, the summary and the exit code.

use std::{path::Path, sync::Arc, time::SystemTime};

use anyhow::{Context as _, anyhow};
use kperf_engine::StopSignal;
use kperf_network::{
    NetworkError, NetworkRun, ResultsFile, RunEnd, StoredCriteria, orchestrator::Abort,
};
use kperf_network_benchmark::PassCriteria;
use kperf_process::{
    exit_code::{Exit, ExitError},
    terminal::summary::Summary,
};
use kperf_results::report_builder::RunMetadata;
use kperf_run::{
    Invocation,
    output::{
        live_progress::LiveView,
        run_exporters::{ExportTarget, Exporters},
    },
};
use kperf_runtime::Plugin;

/// Reports the results of a run whose exporters have been started.
pub struct RunReporter {
    invocation: Invocation,
    facts: RunMetadata,
    exports: Exporters,
    has_leftovers: bool,
}

impl RunReporter {
    /// Starts the exporters. `location` describes where the benchmark runs. `tool` is `None` if only stored results are
    /// available.
    pub fn new(
        outputs: Vec<ExportTarget>,
        run_id: String,
        start: SystemTime,
        tool: Option<&Plugin>,
        location: &str,
        invocation: &Invocation,
    ) -> Result<Self, ExitError> {
        let exports = Exporters::start(outputs, &run_id, invocation)?;
        let facts = kperf_network_benchmark::run_facts(run_id, start, tool, location);
        Ok(Self {
            invocation: invocation.clone(),
            facts,
            exports,
            has_leftovers: false,
        })
    }

    /// Records the image of the workers in the report.
    pub fn with_worker_image(mut self, image: &str) -> Self {
        let key = kperf_network_benchmark::WORKER_IMAGE_KEY.to_owned();
        self.facts.environment.push((key, image.to_owned()));
        self
    }

    /// Records whether the cleanup has failed.
    pub fn with_leftovers(self, has_leftovers: bool) -> Self {
        Self {
            has_leftovers,
            ..self
        }
    }

    /// Records whether the results file could be written.
    pub fn with_results_file(mut self, is_written: bool) -> Self {
        if !is_written {
            self.exports.add_failure("the results file");
        }
        self
    }

    /// Prints the summary, passes the report to the exporters, and returns the exit code.
    #[must_use]
    pub fn finish(self, run: &NetworkRun, thresholds: &PassCriteria) -> Exit {
        let conclusion = kperf_network_benchmark::conclude(
            &self.facts,
            run,
            thresholds,
            self.has_leftovers,
            &self.invocation.shutdown,
        );
        let summary = Summary::from_report(
            &conclusion.displayed,
            self.exports.uses_stdout(),
            &self.invocation.warnings,
        );
        let is_exported =
            kperf_run::export(conclusion.summary, summary, self.exports, &self.invocation);
        conclusion.exit.with_outputs(is_exported)
    }
}

/// Passes the benchmark's name to the exporters, because a report without results does not have it.
pub fn name_benchmark(outputs: &mut [ExportTarget], benchmark: &str) {
    for output in outputs {
        output
            .facts
            .push(("network/benchmark".to_owned(), benchmark.to_owned()));
    }
}

/// Checks before the run that the results file is writable.
pub fn check_results_writable(file: Option<&Path>) -> anyhow::Result<()> {
    let Some(file) = file else { return Ok(()) };
    let context = || format!("--results: cannot write {}", file.display());
    if file.is_dir() || file.file_name().is_none() {
        return Err(anyhow!("it is a directory")).with_context(context);
    }
    let directory = match file.parent() {
        Some(parent) if parent != Path::new("") => parent,
        _ => Path::new("."),
    };
    tempfile::tempfile_in(directory).with_context(context)?;
    Ok(())
}

/// Writes the results file. On failure, prints the error and returns `false`, so that the results are still printed and
/// exported.
pub fn write_results(run: &NetworkRun, file: Option<&Path>, live: &LiveView) -> bool {
    let Some(file) = file else { return true };
    match ResultsFile::from_run(run).write(file) {
        Ok(()) => true,
        Err(error) => {
            live.print_message(&format!("--results: {error}"));
            false
        }
    }
}

/// Returns a signal that cancels all waits when a stopping run is interrupted again.
pub fn abort_signal(stop: &StopSignal) -> Abort {
    let stop = stop.clone();
    Arc::new(move || {
        let stop = stop.clone();
        Box::pin(async move { stop.aborted().await })
    })
}

/// Converts the orchestrator's result. A run that was stopped before any measurement becomes a run without tasks, so
/// that the started exporters are finished properly.
pub fn run_or_failure(
    result: Result<NetworkRun, NetworkError>,
    benchmark: &str,
    main_metric: &str,
) -> Result<NetworkRun, ExitError> {
    result.or_else(|error| match error {
        NetworkError::Stopped => Ok(NetworkRun {
            benchmark: benchmark.to_owned(),
            main_metric: main_metric.to_owned(),
            workers: Vec::new(),
            lost: Vec::new(),
            tasks: Vec::new(),
            end: RunEnd::Stopped,
            restored_tasks: 0,
            criteria: StoredCriteria::default(),
        }),
        error => Err(ExitError {
            exit: match error {
                NetworkError::NothingToMeasure(_) => Exit::Usage,
                _ => Exit::Failure,
            },
            error: error.into(),
        }),
    })
}
