//! Exporters can be swapped without a rebuild, and a failing exporter does not affect the run.

use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpListener},
    sync::{Arc, Mutex},
    thread,
};

use kperf_tests::{
    kperf,
    plugin_build::{self, hostile, scripted},
    repo_root,
};
use serde_json::{Value, json};

#[test]
fn writes_json_report_to_file() {
    let kperf = kperf!();
    let arguments = ["run", "--plugin", "stale_get", "--sim", "--total", "100"];
    kperf
        .run(&[&arguments[..], &["--output", "json=a.json"]].concat())
        .assert_exit_code(0);
    assert_eq!(kperf.json("a.json")["overall"]["sent"], 100);
}

/// The stored component was built with report types that lack `intervals`, as if that field had been added later.
#[test]
fn new_report_field_does_not_break_compiled_exporter() {
    let kperf = kperf!();
    let component = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/data/released/2026-12-24/components/exporter-of-an-older-report.wasm"
    );
    let output = format!("{component}=lines.txt");
    let arguments = ["run", "--plugin", "stale_get", "--sim", "--total", "100"];
    let outputs = ["--output", &output, "--output", "json=a.json"];
    kperf
        .run(&[&arguments[..], &outputs].concat())
        .assert_exit_code(0);
    assert!(kperf.json("a.json")["intervals"][0].is_object());
    let lines = std::fs::read_to_string(kperf.path("lines.txt")).unwrap();
    assert!(
        lines.starts_with("GET /") && lines.contains("\t100\t0\t"),
        "{lines}"
    );
}

#[test]
fn exporters_choose_file_names_in_output_directory() {
    let kperf = kperf!();
    let arguments = ["run", "--plugin", "stale_get", "--sim", "--total", "20"];
    let outputs = ["--output", "perf-data=out/", "--output", "junit=out/"];
    kperf
        .run(&[&arguments[..], &outputs].concat())
        .assert_exit_code(0);
    let mut names: Vec<String> = std::fs::read_dir(kperf.path("out"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    let [perf_data, junit] = names.as_slice() else {
        panic!("expected two files, found {names:?}");
    };
    assert!(
        perf_data.starts_with("GenericLatency_") && perf_data.ends_with("Z.json"),
        "{perf_data}"
    );
    let data = kperf.json(&format!("out/{perf_data}"));
    assert_eq!(data["dataItems"][0]["unit"], "ms");
    assert_eq!(junit, "junit.xml");

    // `out` is now a directory, which the json exporter cannot write to.
    kperf
        .run(&[&arguments[..], &["--output", "json=out"]].concat())
        .assert_exit_code(5)
        .assert_stderr_contains(&["json", "directory"]);
}

/// An exporter may write only result files to a directory. A denied write is reported even if the exporter ignores the
/// error.
#[test]
fn exporter_cannot_overwrite_files_or_escape_directory() {
    let kperf = kperf!();
    kperf.write("out/package.json", "theirs");
    let component = scripted("exporter");
    let component = component.display();
    let names = [
        "Makefile",
        ".bashrc",
        "package.json",
        "../a.json",
        "a.json",
        "junit.xml",
    ];
    let steps = names.map(|name| json!({"op": "file", "name": name, "text": "mine"}));
    let output = kperf
        .run(&[
            "run",
            "--plugin",
            "stale_get",
            "--sim",
            "--total",
            "20",
            "--output",
            &format!("{component}=out/"),
            "--output-set",
            &format!("{component}.steps={}", json!(steps)),
            "--output",
            "json=good.json",
        ])
        .assert_exit_code(6);
    output.assert_stderr_contains(&[
        &format!("output {component}: the exporter is not permitted to write \"Makefile\" to out/"),
        "name it explicitly",
    ]);
    assert_eq!(kperf.json("good.json")["overall"]["sent"], 20);
    let mut files: Vec<(String, String)> = std::fs::read_dir(kperf.path("out"))
        .unwrap()
        .map(|entry| {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_str().unwrap().to_owned();
            (name, std::fs::read_to_string(path).unwrap())
        })
        .collect();
    files.sort();
    let run = kperf.json("good.json")["run_id"]
        .as_str()
        .unwrap()
        .to_owned();
    let expected = [
        (format!("a-{run}.json"), "mine"),
        (format!("junit-{run}.xml"), "mine"),
        (format!("package-{run}.json"), "mine"),
        ("package.json".to_owned(), "theirs"),
    ];
    let expected = expected.map(|(name, text)| (name, text.to_owned()));
    assert_eq!(files, expected);
    assert!(!kperf.path("a.json").exists());
}

#[test]
fn unreachable_pushgateway_does_not_affect_other_outputs() {
    let kperf = kperf!();
    // Nothing listens on this port.
    let push = "pushgateway=http://127.0.0.1:1";
    let output = kperf
        .run(&[
            "run",
            "--plugin",
            "stale_get",
            "--sim",
            "--total",
            "100",
            "--output",
            push,
            "--output",
            "json=a.json",
        ])
        .assert_exit_code(6);
    output.assert_stderr_contains(&[
        "warning: output pushgateway: http://127.0.0.1:1: ",
        "refused",
        "attempt",
    ]);
    assert!(
        output.stdout.contains("100 sent, 100 succeeded"),
        "{}",
        output.stdout
    );
    assert_eq!(kperf.json("a.json")["overall"]["sent"], 100);
}

#[test]
fn saves_report_for_later_export_if_output_fails() {
    let kperf = kperf!();
    let run = ["run", "--plugin", "stale_get", "--sim", "--total", "100"];
    let push = ["--output", "pushgateway=http://127.0.0.1:1"];
    let output = kperf.run(&[&run[..], &push].concat()).assert_exit_code(6);
    let (_, rest) = output
        .stderr
        .rsplit_once("the report was saved to ")
        .unwrap();
    let (file, _) = rest.split_once(';').unwrap();
    assert_eq!(kperf.json(file)["overall"]["sent"], 100);
    kperf
        .run(&["merge", file, "--output", "json=again.json"])
        .assert_exit_code(0);
    assert_eq!(kperf.json("again.json")["overall"]["sent"], 100);
}

#[test]
fn report_on_stdout_moves_summary_to_stderr() {
    let kperf = kperf!();
    let output = kperf
        .run(&[
            "run",
            "--plugin",
            "stale_get",
            "--sim",
            "--total",
            "10",
            "--output",
            "json",
        ])
        .assert_exit_code(0);
    let report: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(report["overall"]["sent"], 10);
    output.assert_stderr_contains(&["10 sent, 10 succeeded", "\nLoad generator "]);
    kperf
        .run(&[
            "run",
            "--plugin",
            "stale_get",
            "--sim",
            "--total",
            "10",
            "--output",
            "json",
            "--output",
            "kperf-json",
        ])
        .assert_exit_code(2)
        .assert_stderr_contains(&["2 outputs write to stdout"]);
}

#[test]
fn rejects_invalid_outputs_before_run() {
    let kperf = kperf!();
    let arguments = ["run", "--plugin", "stale_get", "--sim", "--total", "10"];
    let run = |extra_args: &[&str]| kperf.run(&[&arguments[..], extra_args].concat());
    run(&["--output", "jsn=a"])
        .assert_exit_code(5)
        .assert_stderr_contains(&["`jsn`", "json"]);
    run(&["--output", "quorum_list=a"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["quorum_list", "generator"]);
    run(&["--output", "json=a", "--output-set", "json.colour=red"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["colour"]);
    run(&["--output", "json=a", "--output-set", "jsn.compact=true"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["jsn.compact", "NAME is json"]);
}

#[test]
fn output_set_flag_addresses_third_party_exporter_by_declared_name() {
    let kperf = kperf!();
    let exporter = hostile("exporter");
    let output = format!("{}=x.txt", exporter.display());
    let run = [
        "run",
        "--plugin",
        "stale_get",
        "--set",
        "name=node-1",
        "--sim",
        "--total",
        "10",
    ];
    let run = [&run[..], &["--output", &output, "--output-set"]].concat();
    let _ = kperf
        .run(&[&run[..], &["hostile-exporter.misbehave=no"]].concat())
        .assert_exit_code(0);
    assert!(kperf.path("x.txt").exists());
    // An unfinished output is discarded, with an error message.
    std::fs::remove_file(kperf.path("x.txt")).unwrap();
    kperf
        .run(&[&run[..], &["hostile-exporter.misbehave=no-finish"]].concat())
        .assert_exit_code(6)
        .assert_stderr_contains(&["call `finish`"]);
    assert!(!kperf.path("x.txt").exists());
}

/// One client can send at most 200 req/s, but 1000 req/s are scheduled. Service times do not include the resulting
/// wait.
#[test]
fn kperf_json_latencies_include_queueing_time() {
    let kperf = kperf!();
    let load = "run --plugin quorum_list --sim --sim-faults latency=5ms --rate 1000 --total 100 --conns 1 --client 1";
    let output = ["--output", "kperf-json=r.json"];
    let arguments: Vec<&str> = load.split(' ').chain(output).collect();
    kperf.run(&arguments).assert_exit_code(0);
    let result = kperf.json("r.json");
    let median = |latencies: &Value| latencies["percentileLatencies"][1][1].as_f64().unwrap();
    let aggregated = &result["aggregated"];
    let (response, service) = (median(aggregated), median(&aggregated["serviceTimes"]));
    assert!(service >= 0.005, "{service}");
    assert!(response > 5.0 * service, "{response} {service}");
}

/// The format of kperf before 0.3.5.
#[test]
fn kperf_json_supports_legacy_flat_format() {
    let kperf = kperf!();
    // Only a profile may request an object that does not exist.
    kperf.write(
        "p.yaml",
        "version: 1\nspecs:\n- total: 10\n  requests:\n  - shares: 1\n    quorumGet: {version: v1, resource: nodes, name: missing}\n",
    );
    kperf
        .run(&[
            "run",
            "p.yaml",
            "--sim",
            "--output",
            "kperf-json=r.json",
            "--output-set",
            "kperf-json.format=flat",
            "--output-set",
            "kperf-json.errorStats=classic",
        ])
        .assert_exit_code(3);
    let result = kperf.json("r.json");
    assert_eq!(result["total"], 10);
    assert_eq!(result["errorStats"]["responseCodes"]["404"], 10);
}

/// Starts a server that records request bodies. `respond` maps the index of a request to the response body.
fn start_recording_server(respond: fn(usize) -> Value) -> (SocketAddr, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let bodies = Arc::<Mutex<Vec<String>>>::default();
    let shared_bodies = Arc::clone(&bodies);
    thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let mut reader = BufReader::new(stream);
            let (mut line, mut head, mut length) = (String::new(), String::new(), 0);
            while reader.read_line(&mut line).is_ok_and(|read| read > 2) {
                if let Some(value) = line.to_lowercase().strip_prefix("content-length: ") {
                    length = value.trim().parse().unwrap();
                }
                head.push_str(&std::mem::take(&mut line));
            }
            // The client only checked that the port is open.
            if head.is_empty() {
                continue;
            }
            let mut body = vec![0; length];
            reader.read_exact(&mut body).unwrap();
            let mut bodies = shared_bodies.lock().unwrap();
            let response_body = respond(bodies.len()).to_string();
            bodies.push(String::from_utf8(body).unwrap());
            let length = response_body.len();
            let response = format!(
                "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{response_body}"
            );
            reader.get_mut().write_all(response.as_bytes()).unwrap();
        }
    });
    (address, bodies)
}

/// A bulk response has a status for each document of the request.
#[test]
fn retries_bulk_items_rejected_with_429() {
    let (address, bodies) = start_recording_server(|index| {
        let status = if index == 0 { 429 } else { 201 };
        let items = [json!({"index": {"status": status}})];
        json!({"errors": status == 429, "items": items})
    });
    let kperf = kperf!();
    let map = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: 'cm-{{.Iteration}}'}\n";
    kperf.write("cm.yml", map);
    let job = json!({
        "name": "maps", "jobIterations": 1, "qps": 50, "burst": 50, "namespacedIterations": false, "namespace": "maps",
        "objects": [{"objectTemplate": "cm.yml", "replicas": 1}],
    });
    kperf.write("jobs.yml", &json!({"jobs": [job]}).to_string());
    let output = format!("kube-burner-json=http://{address}/runs");
    kperf
        .run(&["run", "jobs.yml", "--sim", "--output", &output])
        .assert_exit_code(0);
    let bodies = bodies.lock().unwrap();
    assert_eq!(bodies.len(), 2, "{bodies:?}");
    assert!(bodies[0].contains("jobSummary"), "{bodies:?}");
    assert_eq!(bodies[0], bodies[1]);
}

#[test]
fn third_party_exporter_sends_otlp_metrics() {
    let (address, bodies) = start_recording_server(|_| json!({}));
    let project = repo_root().join("examples/exporter-third-party");
    let exporter = plugin_build::build(&project, "otlp");
    let output = format!("{}=http://{address}", exporter.display());
    let load = "run --plugin stale_get --set name=node-1 --sim --total 50 --output";
    let arguments: Vec<&str> = load.split(' ').chain([&*output]).collect();
    kperf!().run(&arguments).assert_exit_code(0);

    let bodies = bodies.lock().unwrap();
    let last: Value = serde_json::from_str(bodies.last().unwrap()).unwrap();
    let metrics = &last["resourceMetrics"][0]["scopeMetrics"][0]["metrics"];
    let point = |name: &str, kind: &str| {
        let metric = metrics
            .as_array()
            .unwrap()
            .iter()
            .find(|metric| metric["name"] == name);
        metric.unwrap_or_else(|| panic!("no {name}: {last:#}"))[kind]["dataPoints"][0].clone()
    };
    assert_eq!(point("kperf.requests", "sum")["asInt"], "50");
    let histogram = point("kperf.response_time", "histogram");
    let counted: u64 = histogram["bucketCounts"]
        .as_array()
        .unwrap()
        .iter()
        .map(|count| count.as_str().unwrap().parse::<u64>().unwrap())
        .sum();
    assert_eq!((&histogram["count"], counted), (&json!("50"), 50));
}

#[test]
fn csv_escapes_spreadsheet_formulas() {
    let kperf = kperf!();
    let requests = json!({"requests": [{"series": " =SUM(A1),\"x\";=1", "path": "/version"}]});
    kperf.write("config.json", &requests.to_string());
    let generator = scripted("generator");
    let run = "run --sim --config config.json --output csv=r.csv --output json=r.json --plugin";
    let run: Vec<&str> = run.split(' ').chain(generator.to_str()).collect();
    kperf.run(&run).assert_exit_code(0);
    let table = std::fs::read_to_string(kperf.path("r.csv")).unwrap();
    let (header, row) = (table.lines().next().unwrap(), table.lines().last().unwrap());
    let numbers = row.strip_prefix(r#""load","' =SUM(A1),""x"";'=1","#);
    let numbers: Vec<f64> = numbers
        .unwrap_or_else(|| panic!("{row}"))
        .split(',')
        .map(|cell| cell.parse().unwrap())
        .collect();
    let columns: Vec<&str> = header.split(',').skip(2).collect();
    assert_eq!(columns.len(), numbers.len(), "{table}");
    let cell = |name| numbers[columns.iter().position(|column| *column == name).unwrap()];
    let p99_ns = &kperf.json("r.json")["overall"]["response_time"]["percentiles_ns"]["p99"];
    assert_eq!(cell("succeeded"), 1.0);
    assert_eq!(
        (cell("response_p99") * 1e9).round(),
        p99_ns.as_f64().unwrap()
    );
}

#[test]
fn csv_writes_each_table_with_consistent_columns() {
    let kperf = kperf!();
    let load = "--plugin stale_get --set name=node-1 --rate 20 --total 30";
    for (table, run, row) in [
        ("seconds", load, "\"load\",\"GET /api/v1/nodes/"),
        ("metrics", load, "\"load\",\"achieved_rate\",\"\","),
        ("metrics", load, "\"load\",\"dropped\",\"\",0,"),
        (
            "times",
            "--plugin pod_startup_latency",
            "\"pod_startup\",\"",
        ),
    ] {
        let args = format!("run --sim {run} --output csv=out/ --output-set csv.table={table}");
        kperf
            .run(&args.split(' ').collect::<Vec<_>>())
            .assert_exit_code(0);
        let text = std::fs::read_to_string(kperf.path(&format!("out/{table}.csv"))).unwrap();
        assert!(text.contains(&format!("\r\n{row}")), "{text}");
        let cells = |line: &str| {
            line.split('"')
                .step_by(2)
                .collect::<String>()
                .split(',')
                .count()
        };
        let mut widths = text.lines().map(cells);
        let header = widths.next().unwrap();
        assert!(widths.all(|width| width == header), "{text}");
    }
}

#[test]
fn default_csv_of_a_benchmark_has_its_latencies_in_the_request_columns() {
    let kperf = kperf!();
    let run = "run --plugin pod_startup_latency --sim=nodes=2,pods=0 -o r.json -o r.csv";
    let _ = kperf
        .run(&Vec::from_iter(run.split(' ')))
        .assert_exit_code(0);
    let (report, table) = (
        kperf.json("r.json"),
        std::fs::read_to_string(kperf.path("r.csv")).unwrap(),
    );
    let columns = Vec::from_iter(table.lines().next().unwrap().split(','));
    assert_eq!(columns.last(), Some(&"service_max"));
    let latencies = report["distributions"].as_array().unwrap();
    let rows = Vec::from_iter(table.lines().filter(|row| row.starts_with(',')));
    assert!(
        table.contains(",\"pod_startup") && rows.len() == latencies.len(),
        "{table}"
    );
    for (row, latency) in rows.iter().zip(latencies) {
        let cells = Vec::from_iter(row.split(','));
        assert_eq!(cells.len(), columns.len(), "{row}");
        let cell = |name| cells[columns.iter().position(|column| *column == name).unwrap()];
        assert!(
            cell("series").contains(latency["name"].as_str().unwrap()),
            "{row}"
        );
        assert_eq!(
            (cell("sent"), cell("succeeded")),
            ("", &*latency["times"]["count"].to_string())
        );
        let max = cell("response_max")
            .parse::<f64>()
            .ok()
            .map(|seconds| (seconds * 1e9).round());
        assert_eq!(
            max.unwrap_or(0.0),
            latency["times"]["max_ns"].as_f64().unwrap_or(0.0),
            "{row}"
        );
    }
}

#[test]
fn no_exporter_omits_the_results_of_a_report_without_requests_silently() {
    let kperf = kperf!();
    let run = |command_line: &str| kperf.run(&Vec::from_iter(command_line.split(' ')));
    let network = repo_root().join("tests/data/released/2026-12-26/reports/network.json");
    std::fs::copy(network, kperf.path("network.json")).unwrap();
    for side in ["a", "b"] {
        let load =
            format!("run --plugin stale_get --sim=pods=0 --total 20 -o {side}.json -o {side}.csv");
        let _ = run(&load).assert_exit_code(0);
    }
    let read = |file: &str| std::fs::read_to_string(kperf.path(file)).unwrap();
    let request_columns = read("a.csv").lines().next().unwrap().to_owned();
    assert!(request_columns.ends_with(",service_max"));
    let padding = ",".repeat(request_columns.split(',').count());
    for (command, metric) in [
        ("report network.json", "network_bandwidth_bits_per_second"),
        ("compare a.json b.json", "before"),
    ] {
        let others = "-o kperf-json=k.json -o perf-data=p/ -o perfscale-audit=p.json";
        run(&format!(
            "{command} -o r.csv -o pushgateway=r.prom {others}"
        ))
        .assert_stderr_contains(&[
            "kperf's format has only requests",
            "perf_data wrote no files",
            "perfscale_audit omits",
        ]);
        let csv = read("r.csv");
        assert!(
            csv.starts_with(&format!("{request_columns},name,labels,value,unit\r\n")),
            "{csv}"
        );
        assert!(csv.contains(&format!("\n{padding}\"{metric}\",")), "{csv}");
        assert!(read("r.prom").contains(metric));
    }
}

#[test]
fn pushgateway_address_needs_no_scheme() {
    let kperf = kperf!();
    let (address, bodies) = start_recording_server(|_| json!({}));
    let profile = "version: 1\nspecs:\n- total: 2\n  requests:\n  - request: {path: /version}\n";
    kperf.write("a.yaml", profile);
    kperf.write("b.yaml", profile);
    let by_name = format!("localhost:{}/prefix", address.port());
    for (files, output, pushes, file) in [
        ("a.yaml", format!("pushgateway={address}"), 1, None),
        ("a.yaml", format!("pushgateway={by_name}"), 1, None),
        ("a.yaml b.yaml", format!("pushgateway={address}"), 2, None),
        (
            "a.yaml",
            format!("pushgateway=./{address}"),
            0,
            Some(address.to_string()),
        ),
        (
            "a.yaml",
            "pushgateway=at:noon".to_owned(),
            0,
            Some("at:noon".to_owned()),
        ),
        (
            "a.yaml",
            format!("json=localhost:{}", address.port()),
            0,
            Some(format!("localhost:{}", address.port())),
        ),
    ] {
        let command = format!("run {files} --sim=pods=0 --output {output}");
        let _ = kperf
            .run(&Vec::from_iter(command.split(' ')))
            .assert_exit_code(0);
        assert_eq!(
            std::mem::take(&mut *bodies.lock().unwrap()).len(),
            pushes,
            "{command}"
        );
        assert!(
            file.is_none_or(|file| kperf.path(&file).is_file()),
            "{command}"
        );
    }
}

#[test]
fn config_map_destination_is_rejected_outside_pod() {
    let kperf = kperf!();
    for (output, message) in [
        (
            "json=configmap://results/report.json.gz",
            "not running in a pod",
        ),
        (
            "json=configmap://results",
            "expected configmap://NAME/KEY.gz",
        ),
    ] {
        kperf
            .run(&["run", "--plugin=stale_get", "--sim", "--output", output])
            .assert_exit_code(2)
            .assert_stderr_contains(&[message]);
    }
    let output = "--output=json=configmap://results/report.json.gz";
    let dry_run = ["run", "--plugin=stale_get", "--sim", "--dry-run", output];
    kperf.run(&dry_run).assert_exit_code(0);
}

/// The report is larger than the pipe's buffer, so the signal arrives while it is being written.
#[test]
fn message_does_not_interrupt_report_on_shared_pipe() {
    let kperf = kperf!();
    let (reader, writer) = std::io::pipe().unwrap();
    let mut run = kperf
        .command(&[
            "run",
            "--plugin=stale_get",
            "--sim",
            "--total=5000",
            "--raw-data",
            "--output=json",
        ])
        .stdout(writer.try_clone().unwrap())
        .stderr(writer)
        .spawn()
        .unwrap();
    // Small reads give the message time to overtake the rest of the report.
    let mut lines = BufReader::with_capacity(8, reader)
        .lines()
        .map(Result::unwrap);
    lines.find(|line| line == "{").unwrap();
    kperf_tests::send_signal(run.id(), "INT");
    let rest: Vec<String> = lines.collect();
    run.wait().unwrap();
    let end = rest.iter().position(|line| line == "}").unwrap();
    let report = format!("{{{}}}", rest[..end].join("\n"));
    assert!(report.len() > 1 << 17, "{} bytes", report.len());
    serde_json::from_str::<Value>(&report).unwrap();
}
