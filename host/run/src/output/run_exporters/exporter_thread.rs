//! The exporter thread: opens the exporters, and passes intervals, checkpoints and the final report to them.
//!
//! The files, directories and ConfigMaps of built-in exporters are written first, and again after a failure. The rest are written
//! once: URLs, then pipes and the files of third-party exporters, then standard output and the job summary.

use std::{sync::Arc, time::Duration};

use anyhow::Context as _;
use kperf_formats::report_names::FindingCode;
use kperf_process::{
    blocking_runtime::BlockingRuntime, shutdown::Shutdown, terminal::warnings::WarningPrinter,
};
use kperf_report as report;
use kperf_results::{interval_buffer::Intervals, names::code};
use kperf_runtime::{BeginContext, Exporter, Reports};
use tokio::sync::mpsc;

use super::{ExportResult, ExportTarget, Message, add_failed_output, save_fallback_report};
use crate::{
    Invocation,
    output::sink::{Destination, ExporterSink, is_job_summary},
};

/// Total time that deliveries to URLs may take after a signal.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(12);
/// Time that sending intervals to a URL may take after a signal. File outputs are blocked meanwhile.
const INTERVALS_GRACE: Duration = Duration::from_secs(2);
const CANCELLED: &str = "timed out waiting for a response after the run was interrupted";

/// The body of the exporter thread. Sends the exporters' warnings through `started` once all are open.
pub(super) fn run(
    outputs: Vec<ExportTarget>,
    run_id: &str,
    labels: &[(String, String)],
    started: &std::sync::mpsc::Sender<anyhow::Result<Vec<String>>>,
    inbox: mpsc::UnboundedReceiver<Message>,
    invocation: &Invocation,
) -> ExportResult {
    let mut checkpointed = outputs.clone();
    checkpointed.retain(ExportTarget::supports_checkpoints);
    let opened = BlockingRuntime::new().and_then(|runtime| {
        let exporters = runtime.block_on(async {
            let mut exporters = Vec::with_capacity(outputs.len());
            for output in outputs {
                // An exporter that rejects the run must not receive an empty report instead.
                let exporter = OpenExporter::open(output.clone(), run_id, labels, invocation)
                    .await
                    .inspect_err(|_| {
                        invocation.reported_outputs.insert(&output);
                    })?;
                exporter.warn_if_unreachable(&invocation.warnings).await;
                exporters.push(exporter);
            }
            anyhow::Ok(exporters)
        })?;
        Ok((runtime, exporters))
    });
    match opened {
        Ok((runtime, exporters)) => {
            let warnings = exporters
                .iter()
                .flat_map(|open| open.target.config_warnings(&open.exporter))
                .inspect(|warning| invocation.warnings.warn(warning));
            started.send(Ok(warnings.collect())).ok();
            runtime.block_on(serve(exporters, &checkpointed, inbox, invocation))
        }
        Err(error) => {
            started.send(Err(error)).ok();
            ExportResult::default()
        }
    }
}

struct OpenExporter {
    target: ExportTarget,
    exporter: Exporter,
    sinks: Arc<ExporterSink>,
    is_remote: bool,
    shutdown: Shutdown,
    /// True after a call was cancelled, which leaves the exporter's instance unusable.
    is_cancelled: bool,
    failure: Option<String>,
}

impl OpenExporter {
    async fn open(
        output: ExportTarget,
        run_id: &str,
        labels: &[(String, String)],
        invocation: &Invocation,
    ) -> anyhow::Result<Self> {
        let facts = labels
            .iter()
            .map(|(name, value)| (format!("label/{name}"), value.clone()))
            .chain(output.facts.iter().cloned());
        let context = BeginContext {
            run_id: run_id.to_owned(),
            sink: ExporterSink::NAME.to_owned(),
            sink_kind: output.destination.kind().to_owned(),
            labels: facts.map(Into::into).collect(),
            holds_warnings: true,
        };
        let is_remote = matches!(output.destination, Destination::Http(_));
        let mut sinks = ExporterSink::new(output.destination.clone())
            .with_server_warnings(invocation.server_warnings.clone());
        if !output.plugin.is_trusted() {
            sinks = sinks.untrusted(run_id);
        }
        let sinks = Arc::new(sinks);
        let exporter = output
            .plugin
            .open_exporter(context, &output.config, sinks.clone())
            .await
            .with_context(|| format!("output {}", output.name))?;
        Ok(Self {
            is_remote,
            is_cancelled: false,
            shutdown: invocation.shutdown.clone(),
            target: output,
            exporter,
            sinks,
            failure: None,
        })
    }

    async fn warn_if_unreachable(&self, warnings: &WarningPrinter) {
        if let Err(failure) = self.sinks.probe().await {
            warnings.warn(format_args!(
                "output {}: {}; if the export fails after the run, the report will be saved to a file instead",
                self.target.name, failure.message
            ));
        }
    }

    async fn send_intervals(&mut self, batch: &[report::Interval]) {
        if self.failure.is_some() || self.is_cancelled {
            return;
        }
        let sent = self.exporter.intervals(batch);
        let sent = if self.is_remote {
            self.shutdown.with_grace(INTERVALS_GRACE, sent).await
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
    invocation: &Invocation,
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
                if report.intervals.is_empty() {
                    report.intervals = intervals.clone().into_sorted();
                }
                if let Err(error) = write_checkpoint(checkpointed, *report, invocation).await {
                    // If the failure persists, it is reported with the final report.
                    tracing::debug!("cannot save a provisional report: {error:#}");
                }
            }
            Some(Message::Finish(mut report, runs)) => {
                if report.intervals.is_empty() {
                    report.intervals = intervals.into_sorted();
                }
                let reports = std::iter::once(*report).chain(runs);
                return finish(exporters, reports.collect(), invocation).await;
            }
            Some(Message::Interval(_)) | None => {}
        }
    }
    // The run was abandoned before it finished, so there is nothing to write.
    ExportResult::default()
}

async fn write_checkpoint(
    outputs: &[ExportTarget],
    report: report::Report,
    invocation: &Invocation,
) -> anyhow::Result<()> {
    let run_id = report.run_id.clone();
    let reports = Arc::new(Reports::new(vec![report])?);
    let mut result = Ok(());
    for output in outputs {
        result = result.and(rewrite(output, &run_id, &reports, invocation).await);
    }
    result
}

async fn rewrite(
    output: &ExportTarget,
    run_id: &str,
    reports: &Arc<Reports>,
    invocation: &Invocation,
) -> anyhow::Result<()> {
    anyhow::ensure!(output.is_rewritable(), "it cannot be written twice");
    write_once(output, run_id, &[], reports, invocation).await
}

/// Uses a new instance of the exporter, because an instance finishes only once.
pub(super) async fn write_once(
    output: &ExportTarget,
    run_id: &str,
    labels: &[(String, String)],
    reports: &Arc<Reports>,
    invocation: &Invocation,
) -> anyhow::Result<()> {
    let exporter = OpenExporter::open(output.clone(), run_id, labels, invocation).await?;
    exporter.finish(reports).await.map_err(anyhow::Error::msg)
}

/// Serialises the reports for built-in exporters and for third-party exporters, in this order. The latter do not receive
/// the server's messages, which may quote the contents of objects.
fn serialise(
    reports: Vec<report::Report>,
    has_third_party: bool,
) -> serde_json::Result<[Arc<Reports>; 2]> {
    let quotes_server = |finding: &report::Finding| {
        matches!(
            &FindingCode(&finding.code),
            code::TARGET_SERVER_MESSAGE | code::TARGET_SERVER_WARNING
        )
    };
    let has_messages = |report: &report::Report| report.findings.iter().any(quotes_server);
    let needs_redaction = has_third_party && reports.iter().any(has_messages);
    let redacted = needs_redaction.then(|| reports.clone());
    let complete = Arc::new(Reports::new(reports)?);
    let Some(mut redacted) = redacted else {
        return Ok([Arc::clone(&complete), complete]);
    };
    for report in &mut redacted {
        report.findings.retain(|finding| !quotes_server(finding));
    }
    Ok([complete, Arc::new(Reports::new(redacted)?)])
}

/// Rewritable outputs come first, so that an unresponsive server cannot block them. Any other output shows only the
/// failures before it, so the outputs that are most likely to fail come next.
fn write_order(output: &OpenExporter) -> u8 {
    match &output.target.destination {
        _ if output.target.is_rewritable() => 0,
        _ if output.failure.is_some() || output.is_cancelled => 1,
        Destination::Http(_) => 2,
        Destination::Stdout => 4,
        Destination::File(path) if is_job_summary(path) => 4,
        _ => 3,
    }
}

async fn finish(
    mut exporters: Vec<OpenExporter>,
    reports: Vec<report::Report>,
    invocation: &Invocation,
) -> ExportResult {
    for output in &exporters {
        invocation.reported_outputs.insert(&output.target);
    }
    let run_id = reports.first().map(|report| report.run_id.clone());
    let mut plugins = exporters.iter().map(|output| &output.target.plugin);
    let has_third_party = plugins.any(|plugin| !plugin.is_trusted());
    let [mut reports, mut redacted] = match serialise(reports, has_third_party) {
        Ok(reports) => reports,
        Err(error) => {
            return ExportResult::all_failed(format!(
                "cannot serialise the report as JSON: {error}"
            ));
        }
    };
    // Without a redaction, `serialise` returns the same reports twice.
    let is_redacted = !Arc::ptr_eq(&reports, &redacted);
    exporters.sort_by_key(write_order);
    let remote_count = exporters.iter().filter(|output| output.is_remote).count();
    let grace = SHUTDOWN_GRACE / u32::try_from(remote_count.max(1)).unwrap_or(u32::MAX);
    // Each written output is stored with the number of failures that preceded it, and that it therefore shows.
    let (mut written, mut failures) = (Vec::new(), Vec::new());
    let mut failed_deliveries = 0;
    for output in exporters {
        let target = output.target.clone();
        let own = if target.plugin.is_trusted() {
            &reports
        } else {
            &redacted
        };
        let finished = if output.is_remote {
            let finished = invocation
                .shutdown
                .with_grace(grace, output.finish(own))
                .await;
            finished.unwrap_or_else(|| Err(CANCELLED.to_owned()))
        } else {
            output.finish(own).await
        };
        let Err(message) = finished else {
            written.push((target, failures.len()));
            continue;
        };
        let name = format!("output {}", target.name);
        for reports in [&mut reports, &mut redacted] {
            if let Some(edited) =
                reports.with_edited_first(|report| add_failed_output(report, &name))
            {
                *reports = Arc::new(edited);
            }
        }
        failed_deliveries += usize::from(matches!(target.destination, Destination::Http(_)));
        failures.push((target.name, message));
    }
    // A report from which the server's messages were withheld does not replace the fallback file.
    let is_saved = written.iter().any(|(output, _)| {
        output.writes_whole_report() && (output.plugin.is_trusted() || !is_redacted)
    });
    let written_paths = Vec::from_iter(written.iter().filter_map(|(output, _)| output.path()));
    let (run_id, mut warnings) = (run_id.unwrap_or_default(), Vec::new());
    // Write an output again if a later output has failed.
    for (output, shown_failure_count) in written {
        if let Some((failed, _)) = failures.get(shown_failure_count)
            && let Err(error) = rewrite(&output, &run_id, &reports, invocation).await
        {
            let name = output.name;
            warnings.push(format!(
                "output {name} does not show that output {failed} failed later: {error:#}"
            ));
        }
    }
    let is_lost = !failures.is_empty() && !is_saved;
    let lost = is_lost.then(|| reports.first()).flatten();
    ExportResult {
        written_paths,
        fallback_message: lost.map(|report| save_fallback_report(&report)),
        failures,
        failed_deliveries,
        warnings,
        has_other_failure: false,
    }
}
