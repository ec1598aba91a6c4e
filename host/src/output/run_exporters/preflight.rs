//! Checks the outputs of a command that opens them only after its runs, or never.

use std::sync::Arc;

use anyhow::Context as _;
use kperf_runtime::{
    BeginContext, BoxFuture, Delivery, Failure, OpenFile, PluginError, Receipt, Sinks, failure,
};

use super::ExportTarget;
use crate::{
    output::sink::ExporterSink,
    process::{
        blocking_runtime::BlockingRuntime,
        exit_code::{Exit, ExitError, OrExit as _},
    },
};

/// Rejects an unwritable destination, and an exporter that rejects its configuration or the kind of its destination.
/// Nothing is written or sent.
pub fn check_outputs(outputs: &[ExportTarget]) -> Result<(), ExitError> {
    for output in outputs {
        output.check()?;
        let runtime = BlockingRuntime::new().or_exit(Exit::Failure)?;
        runtime
            .block_on(begin(output))
            .with_context(|| format!("output {}", output.name))
            .or_exit(Exit::Plugin)?;
    }
    Ok(())
}

/// Only the exporter knows which kinds of destination it supports.
async fn begin(output: &ExportTarget) -> Result<(), PluginError> {
    let context = BeginContext {
        run_id: "preflight".to_owned(),
        sink: ExporterSink::NAME.to_owned(),
        sink_kind: output.destination.kind().to_owned(),
        labels: Vec::new(),
    };
    let opened = output
        .plugin
        .open_exporter(context, &output.config, Arc::new(ClosedSink));
    let is_rejection = |error: &PluginError| {
        let code = error.details().plugin_code.as_deref();
        matches!(code, Some("wrong-kind" | "invalid-config"))
    };
    // The closed sink may be the cause of any other error.
    opened.await.err().filter(is_rejection).map_or(Ok(()), Err)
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
