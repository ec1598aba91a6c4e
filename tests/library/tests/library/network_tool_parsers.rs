//! Parses every captured output of a network tool with the corresponding tool plugin.

use std::collections::{BTreeMap, BTreeSet};

use kperf_host::cli::net::to_json;
use kperf_input::plugins::PluginLoader;
use kperf_runtime::{Runtime, RuntimeConfig, Tool, ToolOutput};
use kperf_tests::{ChildProcess, Kperf, kperf, plugin_cache_dir};
use net_tool::Exit;
use serde_json::Value;
use tool_samples::{Expected, Sample};

/// Opens a built-in tool plugin in this process, because there are too many samples to start the binary for each.
fn open_tool(runtime: &Runtime, benchmark: &str) -> Tool {
    let source = PluginLoader::default().resolve(benchmark).unwrap();
    let plugin = runtime.load(&source.label, &source.bytes).unwrap();
    let config = plugin.resolve_config(None).unwrap();
    plugin.open_tool(&config).unwrap()
}

fn tool_output(sample: &Sample) -> ToolOutput {
    let output = &sample.output;
    let (exit_code, signal) = match &output.exit {
        Exit::Code(code) => (Some(*code), String::new()),
        Exit::Signal(name) => (None, name.clone()),
        Exit::TimedOut | Exit::Unknown => (None, String::new()),
    };
    ToolOutput {
        arguments: output.args.clone(),
        stdout: output.stdout.clone(),
        stderr: output.stderr.clone(),
        exit_code,
        signal,
        timed_out: output.exit == Exit::TimedOut,
        clipped: output.clipped,
        labels: Vec::new(),
    }
}

/// Runs `net parse` and returns its exit code and JSON output.
fn run_net_parse(kperf: &Kperf, sample: &Sample) -> (Option<i32>, Value) {
    let stdout = kperf.write("stdout.txt", &sample.output.stdout);
    let stderr = kperf.write("stderr.txt", &sample.output.stderr);
    let mut command = kperf.command(&["net", "parse", "--benchmark"]);
    command.arg(sample.benchmark.replace('_', "-"));
    if !sample.output.args.is_empty() {
        let args = ["tool"]
            .into_iter()
            .chain(sample.output.args.iter().map(String::as_str));
        command.arg("--command").arg(shlex::try_join(args).unwrap());
    }
    match &sample.output.exit {
        net_tool::Exit::Code(code) => {
            command.arg("--exit-code").arg(code.to_string());
        }
        net_tool::Exit::Signal(name) => {
            command.arg("--signal").arg(name);
        }
        net_tool::Exit::TimedOut => {
            command.arg("--timed-out");
        }
        net_tool::Exit::Unknown => {}
    }
    command.arg("--stderr").arg(stderr).arg(stdout);
    let output = ChildProcess::start(command).wait();
    let value = serde_json::from_str(&output.stdout);
    (
        output.code,
        value.unwrap_or_else(|_| panic!("{}: {output:?}", sample.case)),
    )
}

#[track_caller]
fn assert_expected(sample: &Sample, document: &Value) {
    let case = &sample.case;
    match &sample.expected {
        Expected::Metrics { metrics } => {
            let parsed = document["metrics"].as_array().unwrap();
            assert_eq!(parsed.len(), metrics.len(), "{case}: {document}");
            for metric in metrics {
                let labels = |value: &Value| -> BTreeMap<String, String> {
                    serde_json::from_value(value.clone()).unwrap()
                };
                let actual = parsed
                    .iter()
                    .find(|candidate| {
                        candidate["name"] == metric.name.as_str()
                            && labels(&candidate["labels"]) == metric.labels
                    })
                    .unwrap_or_else(|| panic!("{case}: no {}", metric.name));
                assert_eq!(actual["unit"], metric.unit.as_str(), "{case}");
                let value = actual["value"].as_f64().unwrap();
                let is_close = (value - metric.value).abs() <= metric.value.abs() * 1e-9;
                assert!(
                    is_close,
                    "{case}: {} {value} != {}",
                    metric.name, metric.value
                );
            }
        }
        Expected::Error {
            error,
            message_part,
        } => {
            assert_eq!(document["error"]["class"], error.as_str(), "{case}");
            let message = document["error"]["message"].as_str().unwrap();
            assert!(message.contains(message_part.as_str()), "{case}: {message}");
        }
    }
}

#[test]
fn parses_all_captured_tool_outputs() {
    let kperf = kperf!();
    let samples = tool_samples::samples();
    assert!(samples.len() > 160, "{}", samples.len());
    let runtime = Runtime::new(RuntimeConfig {
        cache_dir: Some(plugin_cache_dir()),
        ..RuntimeConfig::default()
    })
    .unwrap();
    let mut tools = BTreeMap::new();
    let mut kinds = BTreeSet::new();
    for sample in &samples {
        let benchmark = sample.benchmark.replace('_', "-");
        let tool = tools
            .entry(benchmark.clone())
            .or_insert_with(|| open_tool(&runtime, &benchmark));
        let document = to_json(&benchmark, &tool.parse(tool_output(sample)));
        assert_expected(sample, &document);
        if document["error"].is_null() {
            // Editors and shells may add or remove trailing newlines.
            for suffix in ["", "\n\n"] {
                let mut saved = tool_output(sample);
                for text in [&mut saved.stdout, &mut saved.stderr] {
                    if let Some(trimmed) = text.strip_suffix('\n') {
                        *text = format!("{trimmed}{suffix}");
                    }
                }
                let reparsed = self::to_json(&benchmark, &tool.parse(saved));
                assert_eq!(reparsed, document, "{} with suffix {suffix:?}", sample.case);
            }
        }
        // The command prints the same document. One sample of each kind is enough to check this.
        let has_metrics = matches!(sample.expected, Expected::Metrics { .. });
        let kind = (std::mem::discriminant(&sample.output.exit), has_metrics);
        if kinds.insert(format!("{kind:?}")) {
            let code = if has_metrics { 0 } else { 8 };
            assert_eq!(
                run_net_parse(&kperf, sample),
                (Some(code), document),
                "{}",
                sample.case
            );
        }
    }
}
