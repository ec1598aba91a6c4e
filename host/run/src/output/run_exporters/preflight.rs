//! Checks the outputs of a command that opens them only after its runs, or never.

use std::sync::Arc;

use anyhow::Context as _;
use kperf_input::warning::Warning;
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::warnings::WarningPrinter,
};
use kperf_runtime::{
    BeginContext, BoxFuture, Delivery, Failure, OpenFile, PluginError, Receipt, Sinks, failure,
};

use super::ExportTarget;
use crate::output::sink::ExporterSink;

/// Rejects an unwritable destination, and an exporter that rejects its configuration or the kind of its destination.
/// Prints and returns the exporters' warnings. Nothing is written or sent.
pub fn check_outputs(
    outputs: &[ExportTarget],
    printer: &WarningPrinter,
) -> Result<Vec<String>, ExitError> {
    let mut warnings = Vec::new();
    for output in outputs {
        output.check()?;
        warnings.extend(config_warnings(output)?);
    }
    printer.warn_all(&warnings);
    Ok(warnings)
}

/// Returns the settings that have no effect. A built-in exporter has no other warnings about its configuration.
pub fn ignored_settings(outputs: &[ExportTarget]) -> Result<Vec<Warning>, ExitError> {
    let mut ignored = Vec::new();
    for output in outputs.iter().filter(|output| output.plugin.is_trusted()) {
        ignored.extend(config_warnings(output)?.into_iter().map(Warning::Ignored));
    }
    Ok(ignored)
}

fn config_warnings(output: &ExportTarget) -> Result<Vec<String>, ExitError> {
    let runtime = BlockingRuntime::new().or_exit(Exit::Failure)?;
    runtime
        .block_on(begin(output))
        .with_context(|| format!("output {}", output.name))
        .or_exit(Exit::Plugin)
}

/// Only the exporter knows which kinds of destination it supports.
async fn begin(output: &ExportTarget) -> Result<Vec<String>, PluginError> {
    let context = BeginContext {
        run_id: "preflight".to_owned(),
        sink: ExporterSink::NAME.to_owned(),
        sink_kind: output.destination.kind().to_owned(),
        labels: output.facts.iter().cloned().map(Into::into).collect(),
        holds_warnings: true,
    };
    let opened = output
        .plugin
        .open_exporter(context, &output.config, Arc::new(ClosedSink));
    let is_rejection = |error: &PluginError| {
        let code = error.details().plugin_code.as_deref();
        matches!(code, Some("wrong-kind" | "invalid-config"))
    };
    match opened.await {
        Ok(exporter) => Ok(output.config_warnings(&exporter)),
        Err(error) if is_rejection(&error) => Err(error),
        // The closed sink may be the cause of any other error.
        Err(_) => Ok(Vec::new()),
    }
}

struct ClosedSink;

impl Sinks for ClosedSink {
    fn open(&self, _: &str, _: &str) -> Result<Box<dyn OpenFile>, Failure> {
        Err(closed())
    }

    fn send<'a>(&'a self, _: &'a str, _: Delivery) -> BoxFuture<'a, Result<Receipt, Failure>> {
        Box::pin(async { Err(closed()) })
    }
}

fn closed() -> Failure {
    failure("denied", "the output is only being checked")
}
