//! Tests an exporter: it writes a small report to every kind of destination, and then to a full disk.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use kperf_report::{EndState, Interval, LoadGeneratorStatus, Phase, Report, Series};
use kperf_results::histogram::histogram;
use kperf_runtime::{
    BeginContext, BoxFuture, Delivery, Failure, OpenFile, Plugin, PluginError, Receipt, Reports,
    Sinks, failure,
};
use serde_json::Value;

use super::{Checks, new_waiter};

/// The destination kinds that `--output` supports.
const DESTINATION_KINDS: [&str; 4] = ["file", "directory", "stdout", "http"];

pub(super) fn check(checks: &mut Checks, plugin: &Arc<Plugin>, config: &Value) {
    let runtime = match new_waiter() {
        Ok(runtime) => runtime,
        Err(reason) => return checks.skip("output", &reason),
    };
    let mut writable_kind = None;
    checks.add("output", || {
        let mut lines = Vec::new();
        let mut rejections = Vec::new();
        for kind in DESTINATION_KINDS {
            let sinks = Arc::new(CountingSinks::default());
            let exported = export(plugin, config, kind, Arc::clone(&sinks));
            match runtime.block_on(exported) {
                // An exporter may reject some kinds.
                Err(ExportError::Begin(error)) => rejections.push(format!("{kind}: {error}")),
                Err(ExportError::Write(error)) => {
                    return Err(format!("cannot export to a {kind} destination: {error}"));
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
        Ok(format!("wrote to {}", lines.join(", ")))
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
        match runtime.block_on(export(plugin, config, kind, sinks)) {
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
    kind: &str,
    sinks: Arc<CountingSinks>,
) -> Result<(), ExportError> {
    let context = BeginContext {
        run_id: "test".to_owned(),
        sink: DESTINATION.to_owned(),
        sink_kind: kind.to_owned(),
        labels: Vec::new(),
    };
    let mut exporter = plugin
        .open_exporter(context, config, sinks)
        .await
        .map_err(ExportError::Begin)?;
    let report = sample_report();
    exporter
        .intervals(&report.intervals)
        .await
        .map_err(ExportError::Write)?;
    let reports = Reports::new(vec![report]).unwrap_or_default();
    exporter
        .finish(&Arc::new(reports))
        .await
        .map_err(ExportError::Write)
}

fn sample_report() -> Report {
    const START_UNIX_US: u64 = 1_767_225_600_000_000;
    const SECOND_NS: u64 = 1_000_000_000;
    let times = histogram(&(1..=98).map(|ms| ms * 1_000_000).collect());
    let series = Series {
        name: "GET pods".to_owned(),
        sent: 100,
        succeeded: 98,
        failed: 2,
        received_bytes: 98_000,
        errors: kperf_report::counts([("timeout", 2)]),
        response_time: times.clone(),
        service_time: times,
        ..Series::default()
    };
    let interval = Interval {
        phase: "load".to_owned(),
        start_unix_us: START_UNIX_US,
        length_ns: SECOND_NS,
        series: vec![series.clone()],
        ..Interval::default()
    };
    Report {
        schema: kperf_report::SCHEMA.to_owned(),
        run_id: "test".to_owned(),
        host_version: env!("CARGO_PKG_VERSION").to_owned(),
        start: "2026-01-01T00:00:00Z".to_owned(),
        start_unix_us: START_UNIX_US,
        length_ns: SECOND_NS,
        ended: EndState::Completed.to_string(),
        verdict: LoadGeneratorStatus::Ok.to_string(),
        server: "https://127.0.0.1:6443".to_owned(),
        overall: series.clone(),
        series: vec![series.clone()],
        phases: vec![Phase {
            name: "load".to_owned(),
            start_unix_us: START_UNIX_US,
            length_ns: SECOND_NS,
            ended: EndState::Completed.to_string(),
            overall: series.clone(),
            series: vec![series],
            ..Phase::default()
        }],
        intervals: vec![interval],
        ..Report::default()
    }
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
    bytes: Arc<AtomicUsize>,
    is_full: bool,
}

impl Sinks for CountingSinks {
    fn open(&self, name: &str, _file: &str) -> Result<Box<dyn OpenFile>, Failure> {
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
