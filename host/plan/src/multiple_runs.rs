//! Several runs from one command: one per file, or one per test of a suite. Each request comes with the name of its run.

use std::path::Path;

use anyhow::{Context as _, anyhow};
use kperf_input::{
    format_detection::{FileKind, SuiteTest, detect_file_kind},
    plugins::{file_access::FileAccess, shorthands},
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_run::{
    Invocation,
    earlier_reports::{self, InputLoading},
    output::{live_progress::LiveView, run_exporters::ExportTarget},
};
use kperf_text::file::{FileError, FileErrorKind};

use super::{Input, Mode, Resolver, RunRequest, Warning, input_file::relative_path};

/// Executes the runs in order, each with its own result files. A failed threshold does not stop later runs. Returns the
/// exit code that takes precedence.
pub(super) fn run(
    mut runs: Vec<(String, RunRequest)>,
    invocation: &Invocation,
    mut loading: Option<InputLoading>,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let mut worst = Exit::Success;
    let has_siblings = runs.len() > 1;
    if has_siblings {
        number_outputs(&mut runs);
        let empty_logs = remove_empty_logs(&mut runs);
        // A run that is skipped must not keep the report of an earlier command.
        let outputs = [outputs_of(&empty_logs)?, outputs_of(&runs)?].concat();
        let tracked = earlier_reports::track(invocation, loading.take(), &outputs);
        // The files of later runs must not count as files of the first run.
        let (checked, _) = invocation
            .plugins
            .opened_files()
            .isolate(|| check_all(&runs[1..]));
        checked?;
        tracked.replace();
        let audit_logs = runs.iter().filter(|(_, request)| is_audit_log(request));
        if audit_logs.count() > 1 {
            live.warn("each log is replayed alone, one after another; for the combined load of several API servers, merge their logs by time: jq -r '.stageTimestamp + \" \" + tojson' LOGS | sort -u > merged.log");
        }
    }
    let names: Vec<String> = runs.iter().map(|(name, _)| name.clone()).collect();
    for (number, (name, request)) in (1..).zip(runs) {
        live.print_message(&format!("{name}:"));
        let result = super::run(&request, loading.take(), live.detached());
        let is_interrupted = invocation.shutdown.is_requested() && has_siblings;
        let may_continue = matches!(result, Ok(Exit::Success | Exit::NotPassed | Exit::Output));
        if is_interrupted || !may_continue {
            if let skipped @ [_, ..] = &names[number..] {
                live.warn(format_args!(
                    "skipping the remaining runs: {}",
                    skipped.join(", ")
                ));
            }
            let signal = if is_interrupted {
                Exit::Interrupted
            } else {
                Exit::Success
            };
            return Ok(worst.combine(result?).combine(signal));
        }
        worst = worst.combine(result?);
    }
    Ok(worst)
}

/// Rejects the invalid input of later runs before the first run starts.
fn check_all(runs: &[(String, RunRequest)]) -> Result<(), ExitError> {
    for (name, request) in runs.iter().filter(|(_, run)| run.mode == Mode::Execute) {
        check(request).map_err(|error| {
            error.exit.with_error(anyhow!(
                "nothing was run, because {name} is invalid: {error}"
            ))
        })?;
    }
    Ok(())
}

fn check(request: &RunRequest) -> Result<(), ExitError> {
    let ignore_warning = &mut drop;
    let mut resolver = Resolver::new(request, request.new_plugins()?, ignore_warning);
    let kind = resolver.detect_input()?;
    match split(request, kind.as_ref())? {
        Some(runs) => check_all(&runs),
        None => resolver.resolve(kind)?.check(&[], &mut drop).map(drop),
    }
}

fn number_outputs(runs: &mut [(String, RunRequest)]) {
    for (number, (name, request)) in (1..).zip(runs) {
        request.outputs = request.outputs.for_run(number, name);
    }
}

fn detect_input(request: &RunRequest) -> Result<Option<FileKind>, ExitError> {
    Resolver::new(request, request.new_plugins()?, &mut drop).detect_input()
}

/// Removes and returns the empty files if all other files are audit logs. A log is empty after its rotation.
fn remove_empty_logs(runs: &mut Vec<(String, RunRequest)>) -> Vec<(String, RunRequest)> {
    let (empty, mut others): (Vec<_>, Vec<_>) = runs
        .iter()
        .cloned()
        .partition(|(_, request)| has_empty_file(request));
    if others.is_empty() || !others.iter().all(|(_, request)| is_audit_log(request)) {
        return Vec::new();
    }
    let warnings = empty
        .iter()
        .map(|(name, _)| Warning::General(format!("{name} is empty, and is not replayed")));
    let (_, first_request) = &mut others[0];
    first_request.warnings.extend(warnings);
    *runs = others;
    empty
}

fn has_empty_file(request: &RunRequest) -> bool {
    let Some(file) = request.input.file() else {
        return false;
    };
    let error = detect_file_kind(file, request.loader())
        .err()
        .and_then(|error| error.downcast::<FileError>().ok());
    error.is_some_and(|error| matches!(error.problem, FileErrorKind::Empty))
}

fn is_audit_log(request: &RunRequest) -> bool {
    matches!(detect_input(request), Ok(Some(FileKind::Workload(file_type))) if file_type.plugin == shorthands::TOP)
}

/// Returns the outputs of the runs that will be executed.
fn outputs_of(runs: &[(String, RunRequest)]) -> Result<Vec<ExportTarget>, ExitError> {
    let mut all_outputs = Vec::new();
    for (_, request) in runs.iter().filter(|(_, run)| run.mode == Mode::Execute) {
        match detect_input(request).and_then(|kind| split(request, kind.as_ref())) {
            Ok(Some(mut suite)) if suite.len() > 1 => {
                number_outputs(&mut suite);
                all_outputs.extend(outputs_of(&suite)?);
            }
            _ => {
                let outputs = request.outputs.prepare(&mut request.new_plugins()?)?;
                request.protect_inputs(&outputs)?;
                all_outputs.extend(outputs);
            }
        }
    }
    Ok(all_outputs)
}

/// Splits a request into one run per file or per test of a suite. Returns `None` for a single run.
pub(super) fn split(
    request: &RunRequest,
    kind: Option<&FileKind>,
) -> Result<Option<Vec<(String, RunRequest)>>, ExitError> {
    let Input::Files { paths, plugin } = &request.input else {
        return Ok(None);
    };
    let for_file = |file: &Path| RunRequest {
        input: Input::Files {
            paths: vec![file.to_owned()],
            plugin: plugin.clone(),
        },
        ..request.clone()
    };
    let ([file], Some(FileKind::Suite { tests, is_builtin })) = (paths.as_slice(), kind) else {
        let runs = paths
            .iter()
            .map(|file| (file.display().to_string(), for_file(file)));
        return Ok((paths.len() > 1).then(|| runs.collect()));
    };
    if !is_builtin {
        check_third_party_suite(request, tests)
            .with_context(|| file.display().to_string())
            .or_exit(Exit::Usage)?;
    }
    let runs = tests.iter().cloned().map(|test| {
        let mut request = for_file(&test.file);
        // The tests of a suite differ in their overrides, so these take precedence over the user's variables.
        request
            .parameters
            .variable_files
            .extend(test.variable_files);
        // The label becomes the test's name in the JUnit report, unless the user overrides it.
        request
            .labels
            .splice(..0, test.name.clone().map(|name| ("test".to_owned(), name)));
        (
            test.name.unwrap_or_else(|| test.file.display().to_string()),
            request,
        )
    });
    Ok(Some(runs.collect()))
}

/// The plugin's declaration selects the values of a suite that are paths, so the plugin must be allowed to read
/// each of these files itself.
fn check_third_party_suite(request: &RunRequest, tests: &[SuiteTest]) -> anyhow::Result<()> {
    let directory = request.files.as_deref().context(
        "the suite of a third-party plugin requires --files DIR, a directory that contains the files of all tests",
    )?;
    request.register_credentials();
    let files = FileAccess::new(request.loader(), Some(directory), None).untrusted();
    for test in tests {
        for path in std::iter::once(&test.file).chain(&test.variable_files) {
            files
                .read(&relative_path(path, directory)?)
                .map_err(|failure| anyhow!(failure.message))?;
        }
    }
    Ok(())
}
