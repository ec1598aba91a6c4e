use std::{
    future::pending,
    sync::{Arc, Mutex},
    time::Duration,
};

use kperf_generator::Generator;
use kperf_report::{Interval, Report, Series};
use kperf_runtime::{
    BeginContext, BoxFuture, Delivery, Exporter, Failure, Limits, OpenFile, Phase, PluginError,
    Receipt, Reports, Sinks, failure,
};
use serde_json::json;

use crate::plugin_fixtures::{limits, load};

/// Provides one sink, `out`, which stores up to 1 MiB and responds with a large body.
#[derive(Default)]
struct MockSinks {
    state: Arc<Mutex<SinkState>>,
}

#[derive(Default)]
struct SinkState {
    written: Vec<u8>,
    finished: bool,
    dropped: u32,
}

struct MockOutput(Arc<Mutex<SinkState>>);

impl OpenFile for MockOutput {
    fn write(&mut self, chunk: &[u8]) -> Result<(), Failure> {
        let mut state = self.0.lock().unwrap();
        if state.written.len() + chunk.len() > 1 << 20 {
            return Err(failure("io", "no space left"));
        }
        state.written.extend_from_slice(chunk);
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<(), Failure> {
        self.0.lock().unwrap().finished = true;
        Ok(())
    }
}

impl Drop for MockOutput {
    fn drop(&mut self) {
        self.0.lock().unwrap().dropped += 1;
    }
}

impl Sinks for MockSinks {
    fn open(&self, name: &str, _file: &str) -> Result<Box<dyn OpenFile>, Failure> {
        if name == "out" {
            Ok(Box::new(MockOutput(Arc::clone(&self.state))))
        } else {
            Err(failure("no-such-sink", format!("`{name}` is not declared")))
        }
    }

    fn send<'a>(
        &'a self,
        _name: &'a str,
        delivery: Delivery,
    ) -> BoxFuture<'a, Result<Receipt, Failure>> {
        Box::pin(async move {
            if delivery.body == b"never answered" {
                pending::<()>().await;
            }
            Ok(Receipt {
                status: 202,
                headers: Vec::new(),
                body: vec![b'x'; 1 << 20],
            })
        })
    }
}

fn reports() -> Arc<Reports> {
    let report = Report {
        run_id: "r1".into(),
        overall: Series {
            sent: 1000,
            ..Series::default()
        },
        ..Report::default()
    };
    Arc::new(Reports::new(vec![report]).unwrap())
}

async fn open_exporter(
    limits: Limits,
    misbehave: &str,
) -> (Result<Exporter, PluginError>, Arc<Mutex<SinkState>>) {
    let sinks = MockSinks::default();
    let state = Arc::clone(&sinks.state);
    let plugin = load("exporter", limits);
    let context = BeginContext {
        run_id: "r1".into(),
        sink: "out".into(),
        sink_kind: "file".into(),
        ..BeginContext::default()
    };
    let config = plugin
        .resolve_config(Some(json!({"misbehave": misbehave})))
        .unwrap();
    let exporter = plugin
        .open_exporter(context, &config, Arc::new(sinks))
        .await;
    (exporter, state)
}

fn short_timeout() -> Limits {
    Limits {
        exporter_timeout: Duration::from_secs(1),
        ..limits()
    }
}

fn assert_error(error: &PluginError, phase: Phase, code: &str, needles: &[&str]) {
    assert_eq!(error.code(), code, "{error}");
    assert_eq!(error.phase(), Some(phase), "{error}");
    let message = error.to_string();
    assert!(
        message.starts_with("plugin hostile-exporter 0.1.0 (exporter, sha256 "),
        "{message}"
    );
    for needle in needles {
        assert!(
            message.contains(needle),
            "expected `{needle}` in `{message}`"
        );
    }
}

async fn finish_with_error(
    limits: Limits,
    misbehave: &str,
) -> (PluginError, Arc<Mutex<SinkState>>) {
    let (exporter, state) = open_exporter(limits, misbehave).await;
    let mut exporter = exporter.unwrap();
    let error = exporter.finish(&reports()).await.unwrap_err();
    drop(exporter);
    (error, state)
}

#[tokio::test]
async fn exporter_writes_report_to_sink() {
    let (exporter, state) = open_exporter(limits(), "no").await;
    let mut exporter = exporter.unwrap();
    exporter.intervals(&[Interval::default()]).await.unwrap();
    exporter.finish(&reports()).await.unwrap();
    let state = state.lock().unwrap();
    assert_eq!(state.written, b"run Some(\"r1\"), Some(\"1000\") sent\n");
    assert!(state.finished);
}

#[tokio::test]
async fn opening_undeclared_sink_fails() {
    let (exporter, _) = open_exporter(limits(), "undeclared-sink").await;
    let error = exporter.unwrap_err();
    assert_error(
        &error,
        Phase::Begin,
        "failure",
        &["`/etc/passwd` is not declared", "[no-such-sink]"],
    );
    assert_eq!(error.details().plugin_code.as_deref(), Some("no-such-sink"));
}

#[tokio::test]
async fn exporter_stays_usable_after_returning_failure() {
    let (exporter, state) = open_exporter(limits(), "intervals-fail-once").await;
    let mut exporter = exporter.unwrap();
    let error = exporter
        .intervals(&[Interval::default()])
        .await
        .unwrap_err();
    assert_error(&error, Phase::Intervals, "failure", &["not this one"]);
    exporter
        .intervals(&[Interval::default(), Interval::default()])
        .await
        .unwrap();
    exporter.finish(&reports()).await.unwrap();
    assert!(state.lock().unwrap().finished);
}

#[tokio::test]
async fn trap_in_finish_makes_exporter_unusable() {
    let (exporter, _) = open_exporter(limits(), "trap").await;
    let mut exporter = exporter.unwrap();
    let error = exporter.finish(&reports()).await.unwrap_err();
    assert_error(&error, Phase::Finish, "trap", &["panicked or aborted"]);
    let again = exporter.finish(&reports()).await.unwrap_err();
    assert_eq!(error.to_string(), again.to_string());
    let (error, _) = finish_with_error(limits(), "panic").await;
    // The stack trace, which has no function names here, is not part of the error.
    assert!(std::error::Error::source(&error).is_none(), "{error:?}");
    assert_error(&error, Phase::Finish, "trap", &["no paper"]);
}

#[tokio::test]
async fn infinite_loop_in_exporter_times_out() {
    let (exporter, _) = open_exporter(short_timeout(), "begin-loop").await;
    let error = exporter.unwrap_err();
    assert_error(
        &error,
        Phase::Begin,
        "deadline",
        &["timed out after 1000 ms"],
    );
    let (error, _) = finish_with_error(short_timeout(), "loop").await;
    assert_error(
        &error,
        Phase::Finish,
        "deadline",
        &["timed out after 1000 ms"],
    );
}

#[tokio::test]
async fn exporter_times_out_while_waiting_for_sink() {
    let (exporter, _) = open_exporter(short_timeout(), "wait-endlessly").await;
    let mut exporter = exporter.unwrap();
    let error = exporter.finish(&reports()).await.unwrap_err();
    assert_error(
        &error,
        Phase::Finish,
        "deadline",
        &["timed out after 1000 ms"],
    );
    // The call was interrupted, so the instance cannot be used again.
    let again = exporter.intervals(&[]).await.unwrap_err();
    assert_eq!(again.code(), "deadline");
}

#[tokio::test]
async fn exporter_times_out_while_sleeping() {
    let (error, _) = finish_with_error(short_timeout(), "sleep-endlessly").await;
    assert_error(
        &error,
        Phase::Finish,
        "deadline",
        &["timed out after 1000 ms"],
    );
}

#[tokio::test]
async fn sink_error_stops_exporter_that_writes_endlessly() {
    let (error, state) = finish_with_error(limits(), "write-endlessly").await;
    assert_error(&error, Phase::Finish, "failure", &["no space left"]);
    let state = state.lock().unwrap();
    assert!(!state.finished && state.dropped == 1);
}

#[tokio::test]
async fn enforces_chunk_body_and_output_limits() {
    let cases = [
        (
            "huge-chunk",
            "chunk has 1048577 bytes, which exceeds the limit of 1.00MiB",
        ),
        ("huge-body", "exceeds the limit of 32.0MiB"),
        ("open-endlessly", "limit of 16 open outputs"),
        ("write-after-finish", "the output is already finished"),
        ("big-receipt", "65536 bytes, status 202"),
    ];
    for (misbehave, expected) in cases {
        let (error, _) = finish_with_error(limits(), misbehave).await;
        assert_error(&error, Phase::Finish, "failure", &[expected]);
    }
    let more_memory = Limits {
        memory_bytes: 128 << 20,
        ..limits()
    };
    let (error, _) = finish_with_error(more_memory, "flood").await;
    assert_error(
        &error,
        Phase::Finish,
        "too-much-data",
        &["more than 34 MiB"],
    );
}

#[tokio::test]
async fn unfinished_output_is_reported_as_error() {
    let (error, state) = finish_with_error(limits(), "no-finish").await;
    assert_error(
        &error,
        Phase::Finish,
        "unfinished-output",
        &["call `finish`"],
    );
    assert!(!state.lock().unwrap().finished);
}

#[tokio::test]
async fn dropping_exporter_drops_open_outputs() {
    let (_, state) = finish_with_error(limits(), "open-endlessly").await;
    let state = state.lock().unwrap();
    assert_eq!(state.dropped, 16);
    assert!(!state.finished);
}

#[tokio::test]
async fn exporter_cannot_be_opened_as_generator() {
    let plugin = load("exporter", limits());
    let error =
        Generator::open(&plugin, kperf_runtime::OpenContext::default(), &json!({})).unwrap_err();
    assert_error(&error, Phase::Open, "wrong-world", &["not a generator"]);
}
