//! The result of validating one file, as `validate --output json` prints it.

use std::path::Path;

use kperf_engine::request::redaction::redact_output;
use kperf_input::{
    format_detection::FileKind,
    profile::{Problem, ProfileError},
    warning::IgnoredInput,
};
use kperf_process::{
    exit_code::ExitError,
    terminal::warnings::{Recording, WarningPrinter},
};
use kperf_run::output::live_progress::LiveView;
use serde::Serialize;

use crate::Warning;

#[derive(Debug, Serialize)]
pub struct FileResult {
    file: String,
    valid: bool,
    /// `None` if the format was not detected.
    kind: Option<&'static str>,
    /// `None` if the file is invalid.
    description: Option<String>,
    errors: Vec<Diagnostic>,
    warnings: Vec<Diagnostic>,
    #[serde(skip)]
    recording: Recording,
}

#[derive(Debug, Default, PartialEq, Serialize)]
struct Diagnostic {
    message: String,
    line: Option<usize>,
    column: Option<usize>,
    key: Option<String>,
}

impl Diagnostic {
    fn without_location(message: String) -> Self {
        Self {
            message,
            ..Self::default()
        }
    }
}

impl From<&Problem> for Diagnostic {
    fn from(problem: &Problem) -> Self {
        let (line, column) = problem.position.unzip();
        Self {
            message: problem.message.clone(),
            line,
            column,
            key: Some(problem.path.clone()).filter(|key| !key.is_empty()),
        }
    }
}

impl FileResult {
    /// The result lists all warnings that are printed from now on.
    pub fn new(file: &Path, printer: &WarningPrinter) -> Self {
        Self {
            recording: printer.start_recording(),
            file: file.display().to_string(),
            valid: false,
            kind: None,
            description: None,
            errors: Vec::new(),
            warnings: Vec::new(),
        }
    }

    pub fn set_kind(&mut self, kind: &FileKind) {
        self.kind = Some(match kind {
            FileKind::Profile => "profile",
            FileKind::RunnerGroup => "runner-group",
            FileKind::Rules => "queries",
            FileKind::Suite { .. } => "suite",
            FileKind::Workload(_) => "workload",
        });
    }

    /// Prints and records a warning.
    pub fn warn(&mut self, warning: Warning, live: &LiveView) {
        self.add_recorded();
        live.warn(&warning);
        // Discard the recorded text of this warning, because the diagnostic below also has its location.
        self.recording.drain();
        self.add_warning(self.to_diagnostic(&warning));
    }

    fn to_diagnostic(&self, warning: &Warning) -> Diagnostic {
        let is_in_this_file = |problem: &Problem| {
            problem
                .file
                .as_ref()
                .is_none_or(|file| *file == Path::new(&self.file))
        };
        match warning.problem() {
            Some(problem) if is_in_this_file(problem) => Diagnostic::from(problem),
            // The line and the column would refer to the wrong file.
            problem => Diagnostic {
                key: problem.and_then(|problem| Diagnostic::from(problem).key),
                ..Diagnostic::without_location(warning.to_string())
            },
        }
    }

    fn add_recorded(&mut self) {
        let recorded = self.recording.drain();
        for message in recorded.warnings {
            self.add_warning(Diagnostic::without_location(message));
        }
        let errors = recorded.errors.into_iter();
        self.errors.extend(errors.map(Diagnostic::without_location));
    }

    fn add_warning(&mut self, mut diagnostic: Diagnostic) {
        diagnostic.message = redact_output(&diagnostic.message);
        // Each variant of an experiment repeats the warnings about its file.
        if !self.warnings.contains(&diagnostic) {
            self.warnings.push(diagnostic);
        }
    }

    #[must_use]
    pub fn finish(mut self, outcome: &Result<String, ExitError>) -> Self {
        self.add_recorded();
        match outcome {
            Ok(description) => {
                self.valid = true;
                self.errors.clear();
                self.description = Some(description.clone());
            }
            // The errors of a failed dry run follow the error of the command.
            Err(ExitError { error, .. }) => {
                let errors = if let Some(error) = error.downcast_ref::<ProfileError>() {
                    error.problems.iter().map(Diagnostic::from).collect()
                } else if let Some(IgnoredInput(ignored)) = error.downcast_ref() {
                    Vec::from_iter(ignored.iter().map(|input| self.to_diagnostic(input)))
                } else {
                    vec![Diagnostic::without_location(format!("{error:#}"))]
                };
                self.errors.splice(..0, errors);
            }
        }
        self
    }
}
