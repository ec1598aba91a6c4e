//! Parses every captured output of a network tool with the corresponding tool plugin.

use std::collections::{BTreeMap, BTreeSet};

use kperf_host::{cli::net::document, plugins};
use kperf_runtime::{Runtime, RuntimeConfig, Tool, ToolOutput};
use kperf_tests::{Kperf, Program, compiled, kperf};
use net_tool::Exit;
use serde_json::Value;
use tool_samples::{Expected, Sample};

/// Opens a built-in tool plugin in this process, because there are too many samples to start the binary for each.
fn tool(runtime: &Runtime, benchmark: &str) -> Tool {
    let found = plugins::find(benchmark).unwrap();
    let plugin = runtime.load(&found.label, &found.bytes).unwrap();
    let config = plugin.resolve_config(None).unwrap();
    plugin.open_tool(&config).unwrap()
}

fn output(sample: &Sample) -> ToolOutput {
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
fn printed(kperf: &Kperf, sample: &Sample) -> (Option<i32>, Value) {
    let stdout = kperf.write("stdout.txt", &sample.output.stdout);
    let stderr = kperf.write("stderr.txt", &sample.output.stderr);
    let mut command = kperf.command(&["net", "parse", "--benchmark"]);
    command.arg(sample.benchmark.replace('_', "-"));
    if !sample.output.args.is_empty() {
        let words = ["tool"]
            .into_iter()
            .chain(sample.output.args.iter().map(String::as_str));
        command
            .arg("--command")
            .arg(shlex::try_join(words).unwrap());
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
    let ran = Program::start(command).end();
    let value = serde_json::from_str(&ran.stdout);
    (
        ran.code,
        value.unwrap_or_else(|_| panic!("{}: {ran:?}", sample.case)),
    )
}

#[track_caller]
fn assert_expected(sample: &Sample, document: &Value) {
    let case = &sample.case;
    match &sample.expected {
        Expected::Metrics { metrics } => {
            let found = document["metrics"].as_array().unwrap();
            assert_eq!(found.len(), metrics.len(), "{case}: {document}");
            for metric in metrics {
                let labels = |value: &Value| -> BTreeMap<String, String> {
                    serde_json::from_value(value.clone()).unwrap()
                };
                let same = found.iter().find(|found| {
                    found["name"] == metric.name.as_str()
                        && labels(&found["labels"]) == metric.labels
                });
                let same = same.unwrap_or_else(|| panic!("{case}: no {}", metric.name));
                assert_eq!(same["unit"], metric.unit.as_str(), "{case}");
                let value = same["value"].as_f64().unwrap();
                let near = (value - metric.value).abs() <= metric.value.abs() * 1e-9;
                assert!(near, "{case}: {} {value} != {}", metric.name, metric.value);
            }
        }
        Expected::Error { error, says } => {
            assert_eq!(document["error"]["class"], error.as_str(), "{case}");
            let message = document["error"]["message"].as_str().unwrap();
            assert!(message.contains(says.as_str()), "{case}: {message}");
        }
    }
}

#[test]
fn every_sample_says_what_it_said_to_people() {
    let kperf = kperf!();
    let samples = tool_samples::samples();
    assert!(samples.len() > 160, "{}", samples.len());
    let runtime = Runtime::new(RuntimeConfig {
        cache_dir: Some(compiled()),
        ..RuntimeConfig::default()
    })
    .unwrap();
    let mut tools = BTreeMap::new();
    let mut kinds = BTreeSet::new();
    for sample in &samples {
        let benchmark = sample.benchmark.replace('_', "-");
        let tool = tools
            .entry(benchmark.clone())
            .or_insert_with(|| tool(&runtime, &benchmark));
        let document = document(&benchmark, &tool.parse(output(sample)));
        assert_expected(sample, &document);
        if document["error"].is_null() {
            // Editors and shells may add or remove trailing newlines.
            for end in ["", "\n\n"] {
                let mut saved = output(sample);
                for text in [&mut saved.stdout, &mut saved.stderr] {
                    if let Some(whole) = text.strip_suffix('\n') {
                        *text = format!("{whole}{end}");
                    }
                }
                let again = self::document(&benchmark, &tool.parse(saved));
                assert_eq!(again, document, "{} with suffix {end:?}", sample.case);
            }
        }
        // The command prints the same document. One sample of each kind is enough to check this.
        let is_read = matches!(sample.expected, Expected::Metrics { .. });
        let kind = (std::mem::discriminant(&sample.output.exit), is_read);
        if kinds.insert(format!("{kind:?}")) {
            let code = if is_read { 0 } else { 8 };
            assert_eq!(
                printed(&kperf, sample),
                (Some(code), document),
                "{}",
                sample.case
            );
        }
    }
}
