//! Runs exporter plugins. They receive intervals during the run and the full report at the end, never on the hot path.
//!
//! All exporters run on one dedicated thread. A failed exporter is named in the result, and does not affect other
//! exporters, the run or the terminal summary.

use std::{path::PathBuf, sync::Arc, time::Duration};

use anyhow::{Context as _, anyhow};
use kperf_engine::phase_result::Interval;
use kperf_report as report;
use kperf_results::{interval_buffer::Intervals, report_builder};
use kperf_runtime::{BeginContext, Exporter, Plugin, Reports};
use tokio::sync::mpsc;

use crate::{
    output::sink::{Destination, ExporterSink, is_job_summary},
    plugins::role::Role,
    process::{
        atomic_file,
        blocking_runtime::BlockingRuntime,
        exit_code::{Exit, ExitError, OrExit as _},
        shutdown,
    },
    terminal,
};

/// How long a run waits for a checkpoint. The exporters' thread may be waiting for a server.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(5);
/// Total time that deliveries to URLs may take after a signal.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(12);
/// Time that sending intervals to a URL may take after a signal. File outputs are blocked meanwhile.
const INTERVALS_GRACE: Duration = Duration::from_secs(2);
const CANCELLED: &str = "timed out waiting for a response after the run was interrupted";

/// One `--output`: an exporter, its configuration and its destination.
#[derive(Clone)]
pub struct ExportTarget {
    /// As written in `--output`, without the destination.
    pub name: String,
    pub plugin: Arc<Plugin>,
    pub config: serde_json::Value,
    pub destination: Destination,
    pub is_builtin: bool,
}

impl ExportTarget {
    pub fn writes_whole_report(&self) -> bool {
        Role::from_manifest(self.plugin.manifest()) == Some(Role::ReportExporter)
    }

    /// Returns whether the exporter can run twice without side effects, with the second result replacing the first.
    fn supports_checkpoints(&self) -> bool {
        let Destination::File(path) = &self.destination else {
            return false;
        };
        // Replacing the file behind a link such as `/dev/stdout` would leave the descriptor with a deleted file.
        self.is_builtin
            && !is_job_summary(path)
            && path.symlink_metadata().map_or(true, |file| file.is_file())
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
    fn clear_config_map(&self) -> Result<(), ExitError> {
        let Destination::ConfigMap(config_map) = &self.destination else {
            return Ok(());
        };
        config_map.clear().map_err(|failure| {
            Exit::Usage.with_error(anyhow!(
                "{}: {}; run in a pod whose service account may patch this ConfigMap in its namespace",
                kperf_text::flag("--output", &self.name),
                failure.message
            ))
        })
    }
}

/// The result of writing all outputs.
#[derive(Default)]
#[must_use]
pub struct ExportResult {
    /// The name and the error of each output that was not written completely.
    failures: Vec<(String, String)>,
    /// A message that names the fallback file of an undelivered report, and the command that exports it again.
    fallback_message: Option<String>,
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
}

impl Exporters {
    /// Opens every exporter, so that an invalid configuration or an unwritable destination is reported before anything
    /// is measured.
    pub fn start(outputs: Vec<ExportTarget>, run_id: &str) -> Result<Self, ExitError> {
        Self::start_with_labels(outputs, run_id, &[])
    }

    /// Also passes the labels of the run to the exporters, as the facts `label/NAME`.
    pub fn start_with_labels(
        outputs: Vec<ExportTarget>,
        run_id: &str,
        labels: &[(String, String)],
    ) -> Result<Self, ExitError> {
        outputs.iter().try_for_each(ExportTarget::check)?;
        outputs
            .iter()
            .try_for_each(ExportTarget::clear_config_map)?;
        let (messages, inbox) = mpsc::unbounded_channel();
        let mut exporters = Self {
            messages,
            thread: None,
            uses_stdout: outputs.iter().any(|output| output.destination.is_stdout()),
            supports_checkpoints: outputs.iter().any(ExportTarget::supports_checkpoints),
        };
        if outputs.is_empty() {
            return Ok(exporters);
        }
        let (started_sender, started_receiver) = std::sync::mpsc::channel();
        let (run_id, labels) = (run_id.to_owned(), labels.to_vec());
        let thread = std::thread::Builder::new()
            .name("exporters".to_owned())
            .spawn(move || run_exporter_thread(outputs, &run_id, &labels, &started_sender, inbox))
            .context("cannot start the exporter thread")
            .or_exit(Exit::Failure)?;
        exporters.thread = Some(thread);
        started_receiver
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

    /// Writes a provisional report to the regular files of built-in exporters.
    pub fn checkpoint(&self, report: impl FnOnce() -> report::Report) {
        if self.supports_checkpoints {
            let (done, written) = std::sync::mpsc::channel();
            let message = Message::Checkpoint(Box::new(report()), done);
            self.messages.send(message).ok();
            written.recv_timeout(CHECKPOINT_TIMEOUT).ok();
        }
    }

    /// Passes the report to every exporter and waits for them to finish.
    pub fn finish(self, report: report::Report) -> ExportResult {
        self.finish_comparison(report, Vec::new())
    }

    /// Like [`Self::finish`], but also passes the compared runs, for exporters that show them.
    pub fn finish_comparison(
        mut self,
        report: report::Report,
        runs: Vec<report::Report>,
    ) -> ExportResult {
        let Some(thread) = self.thread.take() else {
            return ExportResult::default();
        };
        self.messages
            .send(Message::Finish(Box::new(report), runs))
            .ok();
        let panicked = |_| ExportResult::all_failed("the exporter thread panicked".to_owned());
        thread.join().unwrap_or_else(panicked)
    }
}

/// The body of the exporter thread. Reports through `started` whether all exporters could be opened.
fn run_exporter_thread(
    outputs: Vec<ExportTarget>,
    run_id: &str,
    labels: &[(String, String)],
    started: &std::sync::mpsc::Sender<anyhow::Result<()>>,
    inbox: mpsc::UnboundedReceiver<Message>,
) -> ExportResult {
    let mut checkpointed = outputs.clone();
    checkpointed.retain(ExportTarget::supports_checkpoints);
    let opened = BlockingRuntime::new().and_then(|runtime| {
        let exporters = runtime.block_on(async {
            let mut exporters = Vec::with_capacity(outputs.len());
            for output in outputs {
                exporters.push(OpenExporter::open(output, run_id, labels).await?);
            }
            anyhow::Ok(exporters)
        })?;
        Ok((runtime, exporters))
    });
    match opened {
        Ok((runtime, exporters)) => {
            started.send(Ok(())).ok();
            runtime.block_on(serve(exporters, &checkpointed, inbox))
        }
        Err(error) => {
            started.send(Err(error)).ok();
            ExportResult::default()
        }
    }
}

impl ExportResult {
    fn all_failed(reason: String) -> Self {
        Self {
            failures: vec![("all".to_owned(), reason)],
            fallback_message: None,
        }
    }
    /// Prints the failed outputs and the location of the fallback report. Returns true if no output failed.
    #[must_use]
    pub fn print_failures(&self) -> bool {
        for (name, reason) in &self.failures {
            terminal::print_message(format_args!("output {name}: {reason}"));
        }
        if let Some(message) = &self.fallback_message {
            terminal::print_message(message);
        }
        self.failures.is_empty()
    }
}

/// Sends intervals to the exporters, if there are any. Never blocks.
#[derive(Clone)]
pub struct IntervalSender(Option<mpsc::UnboundedSender<Message>>);

impl IntervalSender {
    pub fn send(&self, measured: &Interval) {
        if let Some(messages) = &self.0 {
            // Convert first: a queued interval in the engine's format would take a hundred times as much memory.
            let interval = Box::new(report_builder::interval(measured));
            // A closed channel means that the thread has exited; `finish` reports that.
            messages.send(Message::Interval(interval)).ok();
        }
    }
}

struct OpenExporter {
    name: String,
    exporter: Exporter,
    sinks: Arc<ExporterSink>,
    is_builtin: bool,
    writes_whole_report: bool,
    is_remote: bool,
    /// True after a call was cancelled, which leaves the exporter's instance unusable.
    is_cancelled: bool,
    failure: Option<String>,
}

impl OpenExporter {
    async fn open(
        output: ExportTarget,
        run_id: &str,
        labels: &[(String, String)],
    ) -> anyhow::Result<Self> {
        let facts = labels
            .iter()
            .map(|(name, value)| (format!("label/{name}"), value.clone()).into());
        let context = BeginContext {
            run_id: run_id.to_owned(),
            sink: ExporterSink::NAME.to_owned(),
            sink_kind: output.destination.kind().to_owned(),
            labels: facts.collect(),
        };
        let writes_whole_report = output.writes_whole_report();
        let is_remote = matches!(output.destination, Destination::Http(_));
        let mut sinks = ExporterSink::new(output.destination);
        if !output.is_builtin {
            sinks = sinks.untrusted(run_id);
        }
        if let Err(failure) = sinks.probe().await {
            terminal::warn(format_args!(
                "output {}: {}; if the export fails after the run, the report will be saved to a file instead",
                output.name, failure.message
            ));
        }
        let sinks = Arc::new(sinks);
        let exporter = output
            .plugin
            .open_exporter(context, &output.config, sinks.clone())
            .await
            .with_context(|| format!("output {}", output.name))?;
        Ok(Self {
            is_builtin: output.is_builtin,
            writes_whole_report,
            is_remote,
            is_cancelled: false,
            name: output.name,
            exporter,
            sinks,
            failure: None,
        })
    }

    async fn send_intervals(&mut self, batch: &[report::Interval]) {
        if self.failure.is_some() || self.is_cancelled {
            return;
        }
        let sent = self.exporter.intervals(batch);
        let sent = if self.is_remote {
            shutdown::with_grace(INTERVALS_GRACE, sent).await
        } else {
            Some(sent.await)
        };
        self.is_cancelled = sent.is_none();
        self.failure = sent.and_then(Result::err).map(|error| error.to_string());
    }

    /// Passes the report to the exporter. The error contains all failures of this output during the run.
    async fn finish(mut self, reports: &Arc<Reports>) -> Result<(), String> {
        if self.is_cancelled {
            return Err(CANCELLED.to_owned());
        }
        let finished = self.exporter.finish(reports).await;
        let finish_error = finished.err().map(|error| error.to_string());
        let denial = self.sinks.first_denial().map(str::to_owned);
        let mut messages: Vec<String> = Vec::new();
        for message in [self.failure, finish_error, denial].into_iter().flatten() {
            // An exporter that fails because of a denial quotes the denial.
            if !messages.iter().any(|earlier| earlier.contains(&message)) {
                messages.push(message);
            }
        }
        if messages.is_empty() {
            Ok(())
        } else {
            Err(messages.join("; then "))
        }
    }
}

async fn serve(
    mut exporters: Vec<OpenExporter>,
    checkpointed: &[ExportTarget],
    mut inbox: mpsc::UnboundedReceiver<Message>,
) -> ExportResult {
    let mut intervals = Intervals::default();
    let mut count = 0;
    while let Some(message) = inbox.recv().await {
        // Exporters that are slower than the run receive several intervals at once.
        let mut batch = Vec::new();
        let mut next = Some(message);
        while let Some(Message::Interval(mut interval)) =
            next.take_if(|message| matches!(message, Message::Interval(_)))
        {
            interval.index = count;
            count += 1;
            batch.push(*interval);
            next = inbox.try_recv().ok();
        }
        if !batch.is_empty() {
            for output in &mut exporters {
                output.send_intervals(&batch).await;
            }
        }
        batch
            .into_iter()
            .for_each(|interval| intervals.push(interval));
        match next {
            Some(Message::Checkpoint(mut report, _done)) => {
                report.intervals = intervals.clone().into_sorted();
                if let Err(error) = write_checkpoint(checkpointed, *report).await {
                    // If the failure persists, it is reported with the final report.
                    tracing::debug!("cannot save a provisional report: {error:#}");
                }
            }
            Some(Message::Finish(mut report, runs)) => {
                if report.intervals.is_empty() {
                    report.intervals = intervals.into_sorted();
                }
                let reports = std::iter::once(*report).chain(runs);
                return finish(exporters, reports.collect()).await;
            }
            Some(Message::Interval(_)) | None => {}
        }
    }
    // The run was abandoned before it finished, so there is nothing to write.
    ExportResult::default()
}

/// Uses new instances of the exporters, because an instance finishes only once.
async fn write_checkpoint(outputs: &[ExportTarget], report: report::Report) -> anyhow::Result<()> {
    let run_id = report.run_id.clone();
    let reports = Arc::new(Reports::new(vec![report])?);
    let mut result = Ok(());
    for output in outputs {
        let finished = OpenExporter::open(output.clone(), &run_id, &[])
            .await?
            .finish(&reports);
        result = result.and(finished.await.map_err(anyhow::Error::msg));
    }
    result
}

/// Serialises the reports for built-in exporters and for third-party exporters, in this order. The latter do not receive
/// the server's messages, which may quote the contents of objects.
fn serialise(
    reports: Vec<report::Report>,
    has_third_party: bool,
) -> serde_json::Result<[Arc<Reports>; 2]> {
    let has_messages =
        |report: &report::Report| run_result::server_messages(report).next().is_some();
    let needs_redaction = has_third_party && reports.iter().any(has_messages);
    let redacted = needs_redaction.then(|| reports.clone());
    let complete = Arc::new(Reports::new(reports)?);
    let Some(mut redacted) = redacted else {
        return Ok([Arc::clone(&complete), complete]);
    };
    for report in &mut redacted {
        report
            .findings
            .retain(|finding| finding.code != run_result::SERVER_MESSAGE);
    }
    Ok([complete, Arc::new(Reports::new(redacted)?)])
}

async fn finish(exporters: Vec<OpenExporter>, reports: Vec<report::Report>) -> ExportResult {
    let has_third_party = exporters.iter().any(|output| !output.is_builtin);
    let [reports, redacted] = match serialise(reports, has_third_party) {
        Ok(reports) => reports,
        Err(error) => {
            return ExportResult::all_failed(format!(
                "cannot serialise the report as JSON: {error}"
            ));
        }
    };
    // Write files first, so that an unresponsive server cannot block them.
    let (remote, local): (Vec<OpenExporter>, Vec<OpenExporter>) =
        exporters.into_iter().partition(|output| output.is_remote);
    let grace = SHUTDOWN_GRACE / u32::try_from(remote.len().max(1)).unwrap_or(u32::MAX);
    let mut failures = Vec::new();
    let mut is_saved = false;
    for output in local.into_iter().chain(remote) {
        let name = output.name.clone();
        // A report from which the server's messages were withheld does not replace the fallback file.
        let saves_report =
            output.writes_whole_report && (output.is_builtin || Arc::ptr_eq(&reports, &redacted));
        let reports = if output.is_builtin {
            &reports
        } else {
            &redacted
        };
        let finished = if output.is_remote {
            let finished = shutdown::with_grace(grace, output.finish(reports)).await;
            finished.unwrap_or_else(|| Err(CANCELLED.to_owned()))
        } else {
            output.finish(reports).await
        };
        match finished {
            Ok(()) => is_saved |= saves_report,
            Err(message) => failures.push((name, message)),
        }
    }
    let is_lost = !failures.is_empty() && !is_saved;
    let lost = is_lost.then(|| reports.first()).flatten();
    ExportResult {
        fallback_message: lost.map(|report| save_fallback_report(&report)),
        failures,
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
