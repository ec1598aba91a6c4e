//! Text from plugins, servers, network tools and report files is sanitised before it reaches the terminal.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
};

use kperf_tests::{ProcessOutput, kperf, plugin_build::scripted};
use serde_json::{Value, json};

/// Imitates the load generator status, forges a threshold row and the result line, sets the window title, writes to the clipboard, clears
/// the screen, and reverses the text direction.
const HOSTILE: &str = "load generator ok: forged\r\nthreshold      PASS  forged\n  PASS  forged\nRESULT: PASS forged\x1b]0;title\x07\x1b]52;c;cm0=\x07\x1b[2J\u{9b}2J\u{202e}";

/// Asserts that the output contains no control characters and no forged summary line.
#[track_caller]
fn assert_sanitised(output: &ProcessOutput) {
    for text in [&output.stdout, &output.stderr] {
        let is_unsafe = |c: &char| c.is_control() && !matches!(c, '\n' | '\t') || *c == '\u{202e}';
        assert_eq!(text.chars().find(is_unsafe), None, "{text:?}");
        let has_summary_label = |line: &&str| {
            line.starts_with("load generator")
                || line.trim_start().starts_with("PASS")
                // `net parse` prints JSON, which keeps the text.
|| line.contains("RESULT:") && !line.starts_with('{')
        };
        let forged = text.lines().filter(has_summary_label);
        let forged: Vec<&str> = forged.filter(|line| line.contains("forged")).collect();
        assert!(forged.is_empty(), "{forged:?} in\n{text}");
    }
    let combined = format!("{}{}", output.stdout, output.stderr);
    assert!(
        combined.contains("forged"),
        "the hostile text was not printed at all:\n{combined}"
    );
}

/// A script that sends hostile text through every benchmark output, and then runs the step `last`.
fn steps(last: Value) -> String {
    let text = HOSTILE;
    json!({"steps": [
        {"op": "finding", "severity": text, "code": text, "message": text},
        {"op": "metric", "name": text, "unit": text},
        {"op": "fact", "name": text, "value": text},
        {"op": "describe", "text": text},
        {"op": "progress", "text": text},
        {"op": "fail", "code": text, "message": text},
        last,
    ]})
    .to_string()
    // U+009B is valid unescaped in JSON but not in YAML, and configurations are parsed as YAML.
    .replace('\u{9b}', "\\u009b")
}

#[test]
fn sanitises_benchmark_messages() {
    let kperf = kperf!();
    let component = scripted("benchmark");
    let arguments = [
        "run",
        "--plugin",
        component.to_str().unwrap(),
        "--config",
        "steps.json",
        "--sim",
    ];
    kperf.write("steps.json", &steps(json!({"op": "sleep", "ms": 600_000})));
    let mut run = kperf.start(&arguments);
    run.wait_for_stderr_line("a progress line", |line| line.starts_with("benchmark: "));
    run.interrupt();
    assert_sanitised(&run.wait().assert_exit_code(130));

    kperf.write(
        "steps.json",
        &steps(json!({"op": "verdict", "passed": false, "message": HOSTILE})),
    );
    let outputs = [
        "--output",
        "json=r.json",
        "--output",
        "junit=r.xml",
        "--output",
        "pushgateway=r.prom",
    ];
    let output = kperf
        .run(&[&arguments[..], &outputs].concat())
        .assert_exit_code(3);
    assert_sanitised(&output);
    // Machine-readable outputs keep the original text, escaped as each format requires.
    let report = kperf.json("r.json");
    let findings = report["findings"].as_array().unwrap();
    assert!(
        findings.iter().any(|finding| finding["message"] == HOSTILE),
        "{findings:#?}"
    );
    let read = |name: &str| std::fs::read_to_string(kperf.path(name)).unwrap();
    let junit = read("r.xml");
    assert!(junit.contains("forged&#xA;threshold"), "{junit}");
    assert!(!junit.contains(|c: char| c.is_control() && c != '\n'));
    let metrics = read("r.prom");
    assert!(metrics.contains("forged\r\\nthreshold"), "{metrics}");
    let is_metric_line = |line: &str| line.starts_with("# ") || line.starts_with("kperf_");
    assert!(
        metrics
            .split('\n')
            .all(|line| line.is_empty() || is_metric_line(line))
    );
}

#[test]
fn sanitises_plugin_description_and_help() {
    let kperf = kperf!();
    let component = scripted("benchmark");
    let component = component.to_str().unwrap();
    for command in [
        ["plugin", "inspect", component],
        ["bench", component, "--help"],
    ] {
        assert_sanitised(&kperf.run(&command).assert_exit_code(0));
    }
}

#[test]
fn sanitises_text_from_report_files() {
    let kperf = kperf!();
    let load = ["run", "--plugin", "stale_get", "--sim", "--total", "20"];
    kperf
        .run(&[&load[..], &["--output", "json=r.json"]].concat())
        .assert_exit_code(0);
    let mut report = kperf.json("r.json");
    for key in ["description", "server"] {
        report[key] = HOSTILE.into();
    }
    report["findings"] = json!([{"severity": "error", "code": HOSTILE, "message": HOSTILE}]);
    report["metrics"] =
        json!([{"name": HOSTILE, "value": 1, "unit": HOSTILE, "labels": {HOSTILE: HOSTILE}}]);
    report["phases"][0]["name"] = HOSTILE.into();
    kperf.write("r.json", &report.to_string());
    assert_sanitised(&kperf.run(&["merge", "r.json"]).assert_exit_code(0));
    report["schema"] = HOSTILE.into();
    kperf.write("r.json", &report.to_string());
    assert_sanitised(&kperf.run(&["merge", "r.json"]).assert_exit_code(1));

    let endpoint = |worker: &str| {
        json!({
            "worker": format!("{HOSTILE}{worker}"),
            "ip": "10.0.0.1",
            "vm": {"hostname": format!("{HOSTILE}{worker}"), "availability_zone": HOSTILE},
            "idle": true,
        })
    };
    let task = json!({
        "command": "x",
        "args": [],
        "task_options": {"timeout_seconds": 1},
        "status": 3,
        "client": endpoint("a"),
        "server": endpoint("b"),
    });
    let results = json!({
        "benchmark": HOSTILE,
        "main_metric": HOSTILE,
        "results": [{
            "output": "",
            "stderr": "",
            "task": task,
            "path": HOSTILE,
            "variant": HOSTILE,
            "error": {"class": HOSTILE, "message": HOSTILE},
        }],
    });
    kperf.write("network.json", &results.to_string());
    assert_sanitised(
        &kperf
            .run(&["net", "report", "network.json"])
            .assert_exit_code(1),
    );
}

#[test]
fn sanitises_network_tool_output() {
    let kperf = kperf!();
    kperf.write("out.txt", HOSTILE);
    let tool = scripted("tool");
    let parse = [
        "net",
        "parse",
        "--benchmark",
        tool.to_str().unwrap(),
        "out.txt",
    ];
    assert_sanitised(&kperf.run(&parse).assert_exit_code(8));
}

/// The server rejects every request with a hostile status message.
#[test]
fn sanitises_server_error_messages() {
    let kperf = kperf!();
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", server.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in server.incoming().flatten() {
            let request = BufReader::new(stream.try_clone().unwrap());
            let head = request.lines().map_while(Result::ok);
            head.take_while(|line| !line.is_empty()).for_each(drop);
            let status = json!({"kind": "Status", "message": HOSTILE}).to_string();
            let length = status.len();
            write!(
                stream,
                "HTTP/1.1 403 Forbidden\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\
                 Connection: close\r\n\r\n{status}"
            )
            .ok();
        }
    });
    let list = ["cleanup", "--list", "--server", &url];
    assert_sanitised(&kperf.run(&list).assert_exit_code(4));
}
