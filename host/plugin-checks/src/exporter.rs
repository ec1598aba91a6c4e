//! Tests an exporter: it writes the report of a real run to every kind of destination, and then to a full disk.

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicUsize, Ordering},
};

use kperf_input::plugins::Plugins;
use kperf_report::Report;
use kperf_runtime::{
    BeginContext, BoxFuture, Delivery, Failure, OpenFile, Plugin, PluginError, Receipt, Reports,
    Sinks, failure,
};
use serde_json::Value;

use super::{Checks, Simulation, new_runtime};

/// The destination kinds that `--output` supports.
const DESTINATION_KINDS: [&str; 4] = ["file", "directory", "stdout", "http"];

pub(super) fn check(
    checks: &mut Checks,
    plugin: &Arc<Plugin>,
    config: &Value,
    simulation: &Simulation,
    plugins: &mut Plugins,
) {
    let runtime = match new_runtime() {
        Ok(runtime) => runtime,
        Err(reason) => return checks.skip("output", &reason),
    };
    let report = match simulation.run_sample_load(plugins) {
        Ok(finished) => finished.report.unwrap_or_default(),
        Err(error) => return checks.skip("output", &format!("the sample load failed: {error}")),
    };
    let mut writable_kind = None;
    checks.add("output", || {
        let mut lines = Vec::new();
        let mut rejections = Vec::new();
        let mut unsupported = Vec::new();
        for kind in DESTINATION_KINDS {
            let sinks = Arc::new(CountingSinks::default());
            let exported = export(plugin, config, &report, kind, Arc::clone(&sinks));
            match runtime.block_on(exported) {
                // An exporter may reject some kinds.
                Err(ExportError::Begin(error)) => rejections.push(format!("{kind}: {error}")),
                Err(ExportError::Write(error)) => {
                    return Err(format!("cannot export to a {kind} destination: {error}"));
                }
                Ok(())
                    if sinks
                        .usable_kinds
                        .get()
                        .is_some_and(|kinds| !kinds.contains(&kind)) =>
                {
                    unsupported.push(kind)
                }
                Ok(()) => {
                    // Some exporters write nothing for a plain load test.
                    let bytes = sinks.bytes.load(Ordering::Relaxed);
                    if bytes > 0 {
                        writable_kind.get_or_insert(kind);
                    }
                    lines.push(format!("{kind} ({})", kperf_text::bytes(bytes as u64)));
                }
            }
        }
        if lines.is_empty() {
            return Err(format!(
                "the exporter rejects every destination type: {}",
                rejections.join("; ")
            ));
        }
        let mut result = format!("wrote to {}", lines.join(", "));
        if !unsupported.is_empty() {
            result += &format!(
                "; reject {} in `begin`, or the export fails only after the run",
                unsupported.join(" and ")
            );
        }
        Ok(result)
    });
    let Some(kind) = writable_kind else {
        checks.skip(
            "full disk",
            "the exporter writes nothing for the sample load test report",
        );
        return;
    };
    checks.add("full disk", || {
        let sinks = Arc::new(CountingSinks {
            is_full: true,
            ..CountingSinks::default()
        });
        match runtime.block_on(export(plugin, config, &report, kind, sinks)) {
            Ok(()) => Err(
                "the exporter reports success although every write failed; propagate the errors from `sink`"
                    .to_owned(),
            ),
            Err(ExportError::Begin(error) | ExportError::Write(error)) => Ok(format!("reports the error: {error}")),
        }
    });
}

const DESTINATION: &str = "output";

enum ExportError {
    Begin(PluginError),
    Write(PluginError),
}

async fn export(
    plugin: &Arc<Plugin>,
    config: &Value,
    report: &Report,
    kind: &str,
    sinks: Arc<CountingSinks>,
) -> Result<(), ExportError> {
    let labels = report.labels.iter();
    let labels = labels.map(|(name, value)| (format!("label/{name}"), value.clone()).into());
    let context = BeginContext {
        run_id: report.run_id.clone(),
        sink: DESTINATION.to_owned(),
        sink_kind: kind.to_owned(),
        labels: labels.collect(),
        holds_warnings: false,
    };
    let mut exporter = plugin
        .open_exporter(context, config, sinks)
        .await
        .map_err(ExportError::Begin)?;
    exporter
        .intervals(&report.intervals)
        .await
        .map_err(ExportError::Write)?;
    let reports = Reports::new(vec![report.clone()]).unwrap_or_default();
    exporter
        .finish(&Arc::new(reports))
        .await
        .map_err(ExportError::Write)
}

fn check_name(name: &str) -> Result<(), Failure> {
    if name == DESTINATION {
        return Ok(());
    }
    let name = name.escape_debug();
    Err(failure(
        "no-such-sink",
        format!("unknown destination `{name}`; use the name that was passed to `begin`"),
    ))
}

/// Counts the bytes written. If `is_full` is set, every write fails.
#[derive(Default)]
struct CountingSinks {
    /// The kinds of destination that would have accepted the exporter's first call.
    usable_kinds: OnceLock<&'static [&'static str]>,
    bytes: Arc<AtomicUsize>,
    is_full: bool,
}

impl Sinks for CountingSinks {
    fn open(&self, name: &str, file: &str) -> Result<Box<dyn OpenFile>, Failure> {
        self.usable_kinds.get_or_init(|| match file {
            "" => &["file", "stdout"],
            _ => &["directory"],
        });
        check_name(name)?;
        Ok(Box::new(CountingFile {
            bytes: Arc::clone(&self.bytes),
            is_full: self.is_full,
        }))
    }

    fn send<'a>(
        &'a self,
        name: &'a str,
        delivery: Delivery,
    ) -> BoxFuture<'a, Result<Receipt, Failure>> {
        self.usable_kinds.get_or_init(|| &["http"]);
        Box::pin(async move {
            check_name(name)?;
            if self.is_full {
                return Err(failure("unreachable", "connection refused"));
            }
            self.bytes.fetch_add(delivery.body.len(), Ordering::Relaxed);
            Ok(Receipt {
                status: 200,
                headers: Vec::new(),
                body: Vec::new(),
            })
        })
    }
}

struct CountingFile {
    bytes: Arc<AtomicUsize>,
    is_full: bool,
}

impl OpenFile for CountingFile {
    fn write(&mut self, chunk: &[u8]) -> Result<(), Failure> {
        if self.is_full {
            return Err(failure("io", "no space left on device"));
        }
        self.bytes.fetch_add(chunk.len(), Ordering::Relaxed);
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<(), Failure> {
        Ok(())
    }
}
