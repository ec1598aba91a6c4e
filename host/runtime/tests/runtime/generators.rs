use std::{sync::Arc, time::Duration};

use kperf_generator::Generator;
use kperf_request::{Batch, Outcomes};
use kperf_runtime::{Limits, OpenContext, Phase, Plugin, PluginError};
use serde_json::json;

use crate::plugin_fixtures::{limits, load};

fn open_with(plugin: &Arc<Plugin>, misbehave: &str, seed: u64) -> Result<Generator, PluginError> {
    let config = plugin
        .resolve_config(Some(json!({"misbehave": misbehave})))
        .unwrap();
    let context = OpenContext {
        seed,
        shards: 1,
        deadline: Duration::from_secs(60),
        ..OpenContext::default()
    };
    Generator::open(plugin, context, &config)
}

/// Plugins try to connect to this server.
fn server() -> std::net::TcpListener {
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    server.set_nonblocking(true).unwrap();
    server
}

fn open(misbehave: &str) -> Generator {
    open_with(&load("generator", limits()), misbehave, 1).unwrap()
}

/// Checks the parts that every error must have, and the given texts.
fn assert_error(error: &PluginError, phase: Phase, code: &str, needles: &[&str]) {
    assert_eq!(error.code(), code, "{error}");
    assert_eq!(error.phase(), Some(phase), "{error}");
    let message = error.to_string();
    assert!(
        message.starts_with("plugin hostile-generator 0.1.0 (reactive-replay-generator, sha256 "),
        "{message}"
    );
    assert!(
        message.contains(&format!("failed in {phase}: ")),
        "{message}"
    );
    assert!(
        !message.contains("0x"),
        "the message must not contain addresses: {message}"
    );
    assert!(!message.chars().any(char::is_control), "{message:?}");
    for needle in needles {
        assert!(
            message.contains(needle),
            "expected `{needle}` in `{message}`"
        );
    }
}

fn assert_next_fails(misbehave: &str, code: &str, needles: &[&str]) {
    let mut generator = open(misbehave);
    let error = generator.next(8).unwrap_err();
    assert_error(&error, Phase::Next, code, needles);
    // After a failure, the same error is returned without another call of the plugin.
    let again = generator.next(8).unwrap_err();
    assert_eq!(error.to_string(), again.to_string());
    assert!(generator.templates().is_empty());
}

fn assert_open_fails(misbehave: &str, code: &str, needles: &[&str]) {
    let error = open_with(&load("generator", limits()), misbehave, 1).unwrap_err();
    assert_error(&error, Phase::Open, code, needles);
}

#[test]
fn generator_returns_requested_batch_size() {
    let mut generator = open("no");
    assert_eq!(generator.templates().len(), 1);
    let batch = generator.next(64).unwrap();
    assert_eq!(batch.count, 64);
    assert!(batch.template.is_empty() && batch.tag.is_empty());
    assert!(batch.arena.starts_with(b"/api/v1/namespaces/ns-"));
    assert_eq!(generator.next(0).unwrap(), Batch::default());
    // A larger limit is clamped to the maximum batch size.
    assert_eq!(
        generator.next(u32::MAX).unwrap().count,
        limits().batch_items
    );
}

#[test]
fn seed_determines_generated_requests() {
    let plugin = load("generator", limits());
    for misbehave in ["no", "random"] {
        let batch = |seed| {
            open_with(&plugin, misbehave, seed)
                .unwrap()
                .next(16)
                .unwrap()
        };
        assert_eq!(batch(1), batch(1), "{misbehave}");
        assert_ne!(batch(1), batch(4), "{misbehave}");
    }
}

#[test]
fn infinite_loop_in_next_call_times_out() {
    let limits = Limits {
        next_timeout: Duration::from_millis(250),
        ..limits()
    };
    let mut generator = open_with(&load("generator", limits), "loop", 1).unwrap();
    let error = generator.next(8).unwrap_err();
    assert_error(&error, Phase::Next, "deadline", &["timed out after 250 ms"]);
}

#[test]
fn infinite_loop_in_open_call_times_out() {
    let limits = Limits {
        open_timeout: Duration::from_millis(300),
        ..limits()
    };
    let error = open_with(&load("generator", limits), "open-loop", 1).unwrap_err();
    assert_error(&error, Phase::Open, "deadline", &["timed out after 300 ms"]);
}

#[test]
fn endless_stderr_output_is_truncated_and_times_out() {
    let limits = Limits {
        next_timeout: Duration::from_millis(250),
        ..limits()
    };
    let max_stderr_bytes = limits.stderr_bytes;
    let mut generator = open_with(&load("generator", limits), "stderr-endlessly", 1).unwrap();
    let error = generator.next(8).unwrap_err();
    assert_error(&error, Phase::Next, "deadline", &["noise"]);
    assert!(error.details().stderr.len() <= max_stderr_bytes);
}

#[test]
fn exceeding_memory_limit_reports_memory_error() {
    assert_next_fails("grow", "memory", &["limit is 64 MiB", "--plugin-memory"]);
}

#[test]
fn stack_overflow_invalid_memory_access_and_exit_have_distinct_error_codes() {
    assert_next_fails("recurse", "stack", &["stack"]);
    assert_next_fails(
        "out-of-bounds",
        "out-of-bounds",
        &["out-of-bounds memory access"],
    );
    assert_next_fails("exit", "exit", &["exited with status"]);
}

#[test]
fn panic_error_includes_panic_message() {
    assert_next_fails(
        "panic",
        "trap",
        &["panicked or aborted", "the moon is not full"],
    );
}

#[test]
fn plugin_failure_includes_code_message_and_hint() {
    assert_next_fails(
        "fail",
        "failure",
        &["the moon is not full", "[moon]", "do something else"],
    );
}

#[test]
fn batches_before_a_trap_are_delivered() {
    let mut generator = open("trap-midway");
    for _ in 0..3 {
        assert_eq!(generator.next(8).unwrap().count, 8);
    }
    let error = generator.next(8).unwrap_err();
    assert_error(&error, Phase::Next, "trap", &["panicked or aborted"]);
}

#[test]
fn rejects_oversized_batches_and_missing_paths() {
    assert_next_fails(
        "million",
        "malformed-batch",
        &["the batch has 1000000 requests, but at most 8 were requested"],
    );
    assert_next_fails(
        "one-more",
        "malformed-batch",
        &["the batch has 9 requests, but at most 8 were requested"],
    );
    let expected = ["neither request 7 nor its template has a path"];
    assert_next_fails("no-path", "malformed-batch", &expected);
}

#[test]
fn rejects_call_that_exceeds_data_limit() {
    assert_next_fails("flood", "too-much-data", &["more than 24 MiB in one call"]);
}

#[test]
fn rejects_batch_with_inconsistent_lengths_template_index_or_path() {
    assert_next_fails(
        "arena-short",
        "malformed-batch",
        &["`arena` has", "add up to"],
    );
    assert_next_fails(
        "arena-long",
        "malformed-batch",
        &["`arena` has", "add up to"],
    );
    assert_next_fails(
        "column",
        "malformed-batch",
        &["`tag` has length 1; expected 0 or the request count (8)"],
    );
    assert_next_fails(
        "template",
        "malformed-batch",
        &["refers to template 7", "highest index is 0"],
    );
    assert_next_fails("relative", "malformed-batch", &["path of request 0"]);
}

#[test]
fn supports_per_request_headers_and_deadlines() {
    let batch = open("own").next(2).unwrap();
    assert_eq!(batch.deadline_ms, [100, 100]);
    for index in 0..2 {
        let headers: Vec<_> = batch.request_headers(index).collect();
        assert_eq!(headers.len(), 1);
        assert_eq!(
            (headers[0].0.as_str(), headers[0].1.as_bytes()),
            ("x-number", &b"7"[..])
        );
    }
    assert_next_fails(
        "unknown-column",
        "malformed-batch",
        &["`priority` is not supported by this version of kperf-host"],
    );
}

#[test]
fn open_reports_failures_and_invalid_templates() {
    assert_open_fails(
        "open-fails",
        "failure",
        &["the moon is not full", "[invalid-config]"],
    );
    assert_open_fails(
        "open-no-templates",
        "malformed-template",
        &["0 request templates"],
    );
    assert_open_fails(
        "open-many-templates",
        "malformed-template",
        &["12501 request templates"],
    );
    assert_open_fails(
        "open-bad-header",
        "malformed-template",
        &["`authorization`"],
    );
    let error = open_with(&load("generator", limits()), "open-bad-header", 1).unwrap_err();
    assert!(!format!("{error:?}").contains("s3cret"));
}

#[test]
fn sandbox_hides_network_files_and_wall_clock() {
    let (server, directory) = (server(), tempfile::tempdir().unwrap());
    assert_open_fails(
        &format!("connect {}", server.local_addr().unwrap()),
        "failure",
        &["[network]", "PermissionDenied"],
    );
    assert_eq!(
        server.accept().unwrap_err().kind(),
        std::io::ErrorKind::WouldBlock
    );
    assert_open_fails(
        &format!("read-files {}", directory.path().display()),
        "failure",
        &["not readable", "0 variables"],
    );
    assert_open_fails("clock", "failure", &["unix time Ok(0)"]);
}

#[test]
fn excessive_logging_does_not_fail_generator() {
    let mut generator = open("open-log-endlessly");
    assert_eq!(generator.next(8).unwrap().count, 8);
}

/// A plugin that uses streams must not start a tokio runtime inside the shard's runtime.
#[test]
fn generator_can_be_called_inside_tokio_runtime() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    runtime.block_on(async {
        let mut generator = open("stderr");
        assert_eq!(generator.next(8).unwrap().count, 8);
        let mut generator = open("panic");
        let error = generator.next(8).unwrap_err();
        assert_error(&error, Phase::Next, "trap", &["the moon is not full"]);
        let connect = format!("connect {}", server().local_addr().unwrap());
        let error = open_with(&load("generator", limits()), &connect, 1).unwrap_err();
        assert_eq!(error.code(), "failure");
    });
}

#[test]
fn observe_forwards_request_outcomes_to_plugin_and_reports_its_errors() {
    let mut generator = open("seen");
    assert!(generator.wants_outcomes());
    let outcomes = Outcomes {
        count: 2,
        tag: vec![1, 2],
        status: vec![200, 0],
        failure: vec!["", "timeout"],
        capture_len: vec![4, 0],
        arena: b"[42]".to_vec(),
        ..Outcomes::default()
    };
    generator.observe(outcomes).unwrap();
    // The plugin returns the sum of its inputs: 2 outcomes, 4 bytes of captures, 7 letters in `timeout`.
    assert_eq!(generator.next(1).unwrap().tag, [2 + 4 + 7]);
    let mut generator = open("observe-panics");
    let error = generator.observe(Outcomes::default()).unwrap_err();
    assert_error(&error, Phase::Observe, "trap", &["seen too much"]);
    let error = open("observe-fails").observe(Outcomes::default());
    let expected = ["there is more than it can remember", "[seen-too-much]"];
    assert_error(&error.unwrap_err(), Phase::Observe, "failure", &expected);
}

#[test]
fn rejects_decreasing_or_excess_arrival_times() {
    let mut generator = open("no");
    assert!(generator.owns_arrivals());
    assert_eq!(generator.schedule(3).unwrap(), [0, 1, 2]);
    let cases = [
        ("schedule-backwards", "arrival time 1 is 1 ns"),
        (
            "schedule-many",
            "the plugin returned 5 arrival times, but at most 4 were requested",
        ),
    ];
    for (misbehave, expected) in cases {
        let error = open(misbehave).schedule(4).unwrap_err();
        assert_error(&error, Phase::Schedule, "malformed-schedule", &[expected]);
    }
    let mut generator = open("schedule-restarts");
    assert_eq!(generator.schedule(1).unwrap(), [10]);
    let error = generator.schedule(1).unwrap_err();
    assert_error(&error, Phase::Schedule, "malformed-schedule", &["9 ns"]);
}

#[test]
fn sanitises_plugin_summary_and_validates_config() {
    let plugin = load("generator", limits());
    assert_eq!(
        plugin.manifest().summary,
        "Misbehaves\u{fffd}[31m on request"
    );
    assert_eq!(
        plugin.resolve_config(None).unwrap(),
        json!({"misbehave": "no"})
    );
    let error = plugin
        .resolve_config(Some(json!({"misbehaev": "no"})))
        .unwrap_err();
    let message = error.to_string();
    assert!(
        message.starts_with("invalid configuration of plugin hostile-generator 0.1.0: "),
        "{message}"
    );
    assert!(message.contains("did you mean `misbehave`?"), "{message}");
}

#[tokio::test]
async fn generator_cannot_be_opened_as_exporter() {
    struct NoSinks;
    impl kperf_runtime::Sinks for NoSinks {
        fn open(
            &self,
            _: &str,
            _: &str,
        ) -> Result<Box<dyn kperf_runtime::OpenFile>, kperf_runtime::Failure> {
            Err(kperf_runtime::failure("no-such-sink", "none"))
        }
        fn send<'a>(
            &'a self,
            _: &'a str,
            _: kperf_runtime::Delivery,
        ) -> kperf_runtime::BoxFuture<'a, Result<kperf_runtime::Receipt, kperf_runtime::Failure>>
        {
            Box::pin(async { Err(kperf_runtime::failure("no-such-sink", "none")) })
        }
    }
    let error = load("generator", limits())
        .open_exporter(
            kperf_runtime::BeginContext::default(),
            &json!({}),
            Arc::new(NoSinks),
        )
        .await
        .unwrap_err();
    assert_error(&error, Phase::Begin, "wrong-world", &["not an exporter"]);
}
