//! Runs exporter plugins. They receive intervals during the run and the full report at the end, never on the hot path.
//!
//! All exporters run on one dedicated thread. A failed exporter is named in the result, and does not affect other
//! exporters, the run or the terminal summary.

mod exporter_thread;
mod missing_reports;
mod preflight;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, anyhow};
use kperf_engine::phase_result::Interval;
use kperf_process::{
    atomic_file,
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::{self, warnings::WarningPrinter},
};
use kperf_report as report;
use kperf_results::{names::code, report_builder};
use kperf_runtime::{Exporter, Plugin, Role};
use tokio::sync::mpsc;

pub(crate) use self::missing_reports::{ReportedOutputs, write_if_missing};
pub use self::preflight::{check_outputs, ignored_settings};
use crate::{
    Invocation,
    output::sink::{Destination, is_job_summary, is_replaceable, is_stream},
};

/// How long a run waits for a checkpoint. The exporters' thread may be waiting for a server.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(5);

/// The fact that names one of the several runs of a command.
pub const INPUT_NAME_FACT: &str = "input/name";

/// The modification time and the size of a file.
pub type FileVersion = (std::time::SystemTime, u64);

/// One `--output`: an exporter, its configuration and its destination.
#[derive(Clone)]
pub struct ExportTarget {
    /// As written in `--output`, without the destination.
    pub name: String,
    pub plugin: Arc<Plugin>,
    pub config: serde_json::Value,
    pub destination: Destination,
    /// Further labels for the exporter's `begin`.
    pub facts: Vec<(String, String)>,
}

impl ExportTarget {
    pub fn writes_whole_report(&self) -> bool {
        self.plugin.manifest().declarations.role == Some(Role::ReportExporter)
    }

    fn writes_tables(&self) -> bool {
        self.plugin.manifest().declarations.exports_experiments || self.writes_whole_report()
    }

    /// Returns whether an experiment passes each run to this output, instead of the table.
    pub fn receives_each_run(&self) -> bool {
        matches!(self.destination, Destination::Http(_)) && !self.writes_tables()
    }

    /// Returns whether the exporter can run twice without side effects, with the second result replacing the first.
    pub fn supports_checkpoints(&self) -> bool {
        self.plugin.is_trusted()
            && matches!(&self.destination, Destination::File(path) if is_replaceable(path))
    }

    /// The facts distinguish the runs of a command.
    pub fn is_same_output(&self, other: &Self) -> bool {
        (&self.name, &self.destination, &self.facts)
            == (&other.name, &other.destination, &other.facts)
    }

    pub fn is_url_or_directory(&self) -> bool {
        matches!(
            self.destination,
            Destination::Http(_) | Destination::Directory(_)
        )
    }

    pub fn writes_job_summary(&self) -> bool {
        matches!(&self.destination, Destination::File(path) if is_job_summary(path))
    }

    /// Returns `None` unless the destination is a regular file or a directory.
    fn path(&self) -> Option<PathBuf> {
        match &self.destination {
            Destination::File(path) if !is_stream(path) => Some(path.clone()),
            Destination::Directory(path) => Some(path.clone()),
            _ => None,
        }
    }

    /// Returns whether the final report can be written again.
    fn is_rewritable(&self) -> bool {
        match self.destination {
            Destination::Directory(_) | Destination::ConfigMap(_) => self.plugin.is_trusted(),
            _ => self.supports_checkpoints(),
        }
    }

    /// Returns `None` unless the destination is an existing file.
    pub fn version(&self) -> Option<FileVersion> {
        let Destination::File(path) = &self.destination else {
            return None;
        };
        let metadata = path.metadata().ok()?;
        Some((metadata.modified().ok()?, metadata.len()))
    }

    /// Returns the warnings of this output's exporter about its configuration.
    fn config_warnings(&self, exporter: &Exporter) -> Vec<String> {
        let messages = exporter.config_warnings().iter();
        messages
            .map(|message| format!("output {}: {message}", self.name))
            .collect()
    }

    pub fn check(&self) -> Result<(), ExitError> {
        self.destination.check().map_err(|failure| {
            Exit::Usage.with_error(anyhow!(
                "{}: {}; choose another destination",
                kperf_text::flag("--output", &self.name),
                failure.message
            ))
        })
    }

    /// A failure is an error, unlike for a URL: a fallback file would be deleted with its pod.
    fn clear_config_map(&self, invocation: &Invocation) -> Result<(), ExitError> {
        let Destination::ConfigMap(config_map) = &self.destination else {
            return Ok(());
        };
        config_map.clear(&invocation.server_warnings).map_err(|failure| {
            Exit::Usage.with_error(anyhow!(
                "{}: {}; run in a pod whose service account may patch this ConfigMap in its namespace",
                kperf_text::flag("--output", &self.name),
                failure.message
            ))
        })
    }
}

/// Announces the table of an experiment to the exporters, and rejects those that would present it as a run without
/// requests.
pub fn prepare_for_table(outputs: &mut [ExportTarget]) -> Result<(), ExitError> {
    for output in outputs {
        output
            .facts
            .push(("experiment/table".to_owned(), true.to_string()));
        if !output.writes_tables() {
            return Err(Exit::Usage.with_error(anyhow!(
                "{}: this exporter cannot write the table of an experiment; use a file that ends in .md, .csv, .json, \
                 .xml or .html, or export a single run with `kperf-host report FILE --output …`",
                kperf_text::flag("--output", &output.name)
            )));
        }
    }
    Ok(())
}

/// The result of writing all outputs.
#[derive(Default)]
#[must_use]
pub struct ExportResult {
    /// The regular files and the directories that were written.
    written_paths: Vec<PathBuf>,
    /// The name and the error of each output that was not written completely.
    failures: Vec<(String, String)>,
    /// The number of `failures` whose destination is a URL.
    failed_deliveries: usize,
    /// A warning for each output that was written, but does not show all failures.
    warnings: Vec<String>,
    /// A message that names the fallback file of an undelivered report, and the command that exports it again.
    fallback_message: Option<String>,
    /// True after [`Exporters::add_failure`].
    has_other_failure: bool,
}

enum Message {
    Interval(Box<report::Interval>),
    /// A provisional report. The sender is dropped once the report is written.
    Checkpoint(Box<report::Report>, std::sync::mpsc::Sender<()>),
    /// The final report and, for a comparison, the compared runs.
    Finish(Box<report::Report>, Vec<report::Report>),
}

pub struct Exporters {
    messages: mpsc::UnboundedSender<Message>,
    thread: Option<std::thread::JoinHandle<ExportResult>>,
    uses_stdout: bool,
    supports_checkpoints: bool,
    /// Stored in the report, so that a later export has the same fact.
    input_name: Option<String>,
    /// The command's own outputs that could not be written.
    failures: Vec<&'static str>,
    /// The command's own files that were written.
    written_paths: Vec<PathBuf>,
    first_file: Option<PathBuf>,
    /// The printed warnings of the exporters about their configurations.
    pub config_warnings: Vec<String>,
}

impl Exporters {
    /// Opens every exporter, so that an invalid configuration or an unwritable destination is reported before anything
    /// is measured.
    pub fn start(
        outputs: Vec<ExportTarget>,
        run_id: &str,
        invocation: &Invocation,
    ) -> Result<Self, ExitError> {
        Self::start_with_labels(outputs, run_id, &[], invocation)
    }

    /// Also passes the labels of the run to the exporters, as the facts `label/NAME`.
    pub fn start_with_labels(
        outputs: Vec<ExportTarget>,
        run_id: &str,
        labels: &[(String, String)],
        invocation: &Invocation,
    ) -> Result<Self, ExitError> {
        outputs.iter().try_for_each(ExportTarget::check)?;
        outputs
            .iter()
            .try_for_each(|output| output.clear_config_map(invocation))?;
        let (messages, inbox) = mpsc::unbounded_channel();
        let mut exporters = Self {
            messages,
            thread: None,
            uses_stdout: outputs.iter().any(|output| output.destination.is_stdout()),
            supports_checkpoints: outputs.iter().any(ExportTarget::supports_checkpoints),
            input_name: outputs
                .iter()
                .flat_map(|output| &output.facts)
                .find_map(|(key, name)| (key == INPUT_NAME_FACT).then(|| name.clone())),
            failures: Vec::new(),
            written_paths: Vec::new(),
            first_file: outputs.iter().find_map(|output| match &output.destination {
                Destination::File(path) if !is_stream(path) && !is_job_summary(path) => {
                    Some(path.clone())
                }
                _ => None,
            }),
            config_warnings: Vec::new(),
        };
        if outputs.is_empty() {
            return Ok(exporters);
        }
        let (started_sender, started_receiver) = std::sync::mpsc::channel();
        let (run_id, labels) = (run_id.to_owned(), labels.to_vec());
        let invocation = invocation.clone();
        let thread = std::thread::Builder::new()
            .name("exporters".to_owned())
            .spawn(move || {
                exporter_thread::run(
                    outputs,
                    &run_id,
                    &labels,
                    &started_sender,
                    inbox,
                    &invocation,
                )
            })
            .context("cannot start the exporter thread")
            .or_exit(Exit::Failure)?;
        exporters.thread = Some(thread);
        exporters.config_warnings = started_receiver
            .recv()
            .context("the exporter thread exited during startup")
            .or_exit(Exit::Failure)?
            .or_exit(Exit::Plugin)?;
        Ok(exporters)
    }

    /// Returns whether an exporter writes to standard output. Human-readable text then goes to standard error.
    pub fn uses_stdout(&self) -> bool {
        self.uses_stdout
    }

    /// Returns a handle that passes the engine's intervals to the exporters.
    pub fn interval_sender(&self) -> IntervalSender {
        IntervalSender(self.thread.is_some().then(|| self.messages.clone()))
    }

    /// Returns `None` if no output can hold a provisional report.
    pub fn checkpoint_writer(&self) -> Option<CheckpointWriter> {
        self.supports_checkpoints
            .then(|| CheckpointWriter(self.messages.clone()))
    }

    /// Records that an output without an exporter could not be written. The caller prints the reason.
    pub fn add_failure(&mut self, output: &'static str) {
        self.failures.push(output);
    }

    /// Records a file that was written without an exporter.
    pub fn add_written_path(&mut self, path: PathBuf) {
        self.written_paths.push(path);
    }

    /// Returns the first destination that is a regular file.
    pub fn first_file(&self) -> Option<&Path> {
        self.first_file.as_deref()
    }

    /// Passes the report to every exporter and waits for them to finish.
    pub fn finish(self, report: report::Report) -> ExportResult {
        self.finish_comparison(report, Vec::new())
    }

    /// Like [`Self::finish`], but also passes the compared runs, for exporters that show them.
    pub fn finish_comparison(
        mut self,
        mut report: report::Report,
        runs: Vec<report::Report>,
    ) -> ExportResult {
        if let Some(name) = self.input_name.take() {
            report
                .environment
                .insert(run_result::INPUT_NAME_KEY.to_owned(), name);
        }
        for output in &self.failures {
            add_failed_output(&mut report, output);
        }
        let mut result = self
            .thread
            .take()
            .map_or_else(ExportResult::default, |thread| {
                let message = Message::Finish(Box::new(report), runs);
                self.messages.send(message).ok();
                let panicked =
                    |_| ExportResult::all_failed("the exporter thread panicked".to_owned());
                thread.join().unwrap_or_else(panicked)
            });
        result.written_paths.append(&mut self.written_paths);
        ExportResult {
            has_other_failure: !self.failures.is_empty(),
            ..result
        }
    }
}

/// The finding omits the reason, which may name a destination that other exporters must not learn.
fn add_failed_output(report: &mut report::Report, output: &str) {
    let effect = match Exit::from_report(report) {
        Exit::Success => ", so the run ended with exit code 6",
        _ => "",
    };
    let message = format!("{output} could not be written{effect}");
    let finding = report::Finding::error(code::OUTPUT_FAILED, message);
    report.findings.push(finding);
}

/// Writes provisional reports to the regular files of built-in exporters.
#[derive(Clone)]
pub struct CheckpointWriter(mpsc::UnboundedSender<Message>);

impl CheckpointWriter {
    pub fn write(&self, report: report::Report) {
        let (done, written) = std::sync::mpsc::channel();
        let message = Message::Checkpoint(Box::new(report), done);
        self.0.send(message).ok();
        written.recv_timeout(CHECKPOINT_TIMEOUT).ok();
    }
}

impl ExportResult {
    fn all_failed(reason: String) -> Self {
        Self {
            failures: vec![("all".to_owned(), reason)],
            ..Self::default()
        }
    }

    /// Returns whether all outputs were written, except perhaps those to URLs.
    pub fn is_stored(&self) -> bool {
        self.failures.len() == self.failed_deliveries
    }

    pub fn print_written_paths(&self) {
        if !self.written_paths.is_empty() {
            let paths =
                Vec::from_iter(self.written_paths.iter().map(|path| path.to_string_lossy()));
            terminal::print_message(format_args!("wrote {}", paths.join(", ")));
        }
    }

    /// Prints the failed outputs and the location of the fallback report. Returns true if no output failed.
    #[must_use]
    pub fn print_failures(&self, printer: &WarningPrinter) -> bool {
        for (name, reason) in &self.failures {
            terminal::print_message(format_args!("output {name}: {reason}"));
        }
        printer.warn_all(&self.warnings);
        if let Some(message) = &self.fallback_message {
            terminal::print_message(message);
        }
        self.failures.is_empty() && !self.has_other_failure
    }
}

/// Sends intervals to the exporters, if there are any. Never blocks.
#[derive(Clone)]
pub struct IntervalSender(Option<mpsc::UnboundedSender<Message>>);

impl IntervalSender {
    pub fn has_exporters(&self) -> bool {
        self.0.is_some()
    }

    pub fn send(&self, measured: &Interval) {
        if self.has_exporters() {
            // Convert first: a queued interval in the engine's format would take a hundred times as much memory.
            self.send_stored(report_builder::interval(measured));
        }
    }

    pub fn send_stored(&self, interval: report::Interval) {
        if let Some(messages) = &self.0 {
            // A closed channel means that the thread has exited; `finish` reports that.
            messages.send(Message::Interval(Box::new(interval))).ok();
        }
    }
}

/// Saves an undelivered report to a fallback file. Returns a message with the location.
pub fn save_fallback_report(report: &report::Report) -> String {
    let name = format!("kperf-host-{}.json", report.run_id);
    let candidates = [PathBuf::from(&name), std::env::temp_dir().join(&name)];
    let text = serde_json::to_vec(report).unwrap_or_default();
    let written = candidates
        .iter()
        .find(|path| atomic_file::replace(path, &text).is_ok());
    match written {
        Some(path) => {
            let path = kperf_text::shell_quote(path.to_string_lossy());
            format!(
                "the report was saved to {path}; to retry the export, run `kperf-host report {path} --output …`"
            )
        }
        None => {
            "the report is lost: neither the current directory nor the temporary directory is writable"
                .to_owned()
        }
    }
}
