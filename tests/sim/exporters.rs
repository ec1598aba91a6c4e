//! Exporters can be swapped without a rebuild, and a failing exporter does not affect the run.

use std::{
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpListener},
    sync::{Arc, Mutex},
    thread,
};

use kperf_tests::{
    kperf,
    plugin::{self, hostile, scripted},
    repository,
};
use serde_json::{Value, json};

#[test]
fn a_run_into_a_file() {
    let kperf = kperf!();
    let arguments = ["run", "--plugin", "stale_get", "--sim", "--total", "100"];
    kperf
        .run(&[&arguments[..], &["--output", "json=a.json"]].concat())
        .expect(0);
    assert_eq!(kperf.json("a.json")["overall"]["sent"], 100);
}

/// The stored component was built with report types that lack `intervals`, as if that field had been added later.
#[test]
fn a_field_that_is_added_breaks_no_compiled_exporter() {
    let kperf = kperf!();
    let component = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/data/released/2026-12-24/components/exporter-of-an-older-report.wasm"
    );
    let output = format!("{component}=lines.txt");
    let arguments = ["run", "--plugin", "stale_get", "--sim", "--total", "100"];
    let outputs = ["--output", &output, "--output", "json=a.json"];
    kperf.run(&[&arguments[..], &outputs].concat()).expect(0);
    assert!(kperf.json("a.json")["intervals"][0].is_object());
    let lines = std::fs::read_to_string(kperf.path("lines.txt")).unwrap();
    assert!(
        lines.starts_with("GET /") && lines.contains("\t100\t0\t"),
        "{lines}"
    );
}

#[test]
fn exporters_name_their_files_in_a_directory() {
    let kperf = kperf!();
    let arguments = ["run", "--plugin", "stale_get", "--sim", "--total", "20"];
    let outputs = ["--output", "perf-data=out/", "--output", "junit=out/"];
    kperf.run(&[&arguments[..], &outputs].concat()).expect(0);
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
        .expect(5)
        .says(&["json", "directory"]);
}

/// An exporter may write only result files to a directory. A denied write is reported even if the exporter ignores the
/// error.
#[test]
fn a_folder_is_safe_from_its_exporter() {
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
    let ran = kperf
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
        .expect(6);
    ran.says(&[
        &format!("output {component}: the exporter may not write \"Makefile\" to out/"),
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
fn a_dead_gateway_costs_an_exit_code_and_nothing_else() {
    let kperf = kperf!();
    // Nothing listens on this port.
    let push = "pushgateway=http://127.0.0.1:1";
    let ran = kperf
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
        .expect(6);
    ran.says(&[
        "warning: output pushgateway: http://127.0.0.1:1: ",
        "refused",
        "attempt",
    ]);
    assert!(
        ran.stdout.contains("100 sent, 100 succeeded"),
        "{}",
        ran.stdout
    );
    assert_eq!(kperf.json("a.json")["overall"]["sent"], 100);
}

#[test]
fn a_report_that_nobody_takes_is_kept_and_can_be_delivered_later() {
    let kperf = kperf!();
    let run = ["run", "--plugin", "stale_get", "--sim", "--total", "100"];
    let push = ["--output", "pushgateway=http://127.0.0.1:1"];
    let ran = kperf.run(&[&run[..], &push].concat()).expect(6);
    let (_, rest) = ran.stderr.rsplit_once("the report was saved to ").unwrap();
    let (file, _) = rest.split_once(';').unwrap();
    assert_eq!(kperf.json(file)["overall"]["sent"], 100);
    kperf
        .run(&["merge", file, "--output", "json=again.json"])
        .expect(0);
    assert_eq!(kperf.json("again.json")["overall"]["sent"], 100);
}

#[test]
fn data_alone_on_stdout() {
    let kperf = kperf!();
    let ran = kperf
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
        .expect(0);
    let report: Value = serde_json::from_str(&ran.stdout).unwrap();
    assert_eq!(report["overall"]["sent"], 10);
    ran.says(&["10 sent, 10 succeeded", "\nload generator "]);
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
        .expect(2)
        .says(&["2 outputs write to stdout"]);
}

#[test]
fn wrong_outputs_are_known_before_the_run() {
    let kperf = kperf!();
    let arguments = ["run", "--plugin", "stale_get", "--sim", "--total", "10"];
    let run = |more: &[&str]| kperf.run(&[&arguments[..], more].concat());
    run(&["--output", "jsn=a"])
        .expect(5)
        .says(&["`jsn`", "json"]);
    run(&["--output", "quorum_list=a"])
        .expect(2)
        .says(&["quorum_list", "generator"]);
    run(&["--output", "json=a", "--output-set", "json.colour=red"])
        .expect(2)
        .says(&["colour"]);
    run(&["--output", "json=a", "--output-set", "jsn.compact=true"])
        .expect(2)
        .says(&["jsn.compact", "NAME is json"]);
}

#[test]
fn a_strangers_exporter_goes_by_its_own_name() {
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
        .expect(0);
    assert!(kperf.path("x.txt").exists());
    // An unfinished output is discarded, with an error message.
    std::fs::remove_file(kperf.path("x.txt")).unwrap();
    kperf
        .run(&[&run[..], &["hostile-exporter.misbehave=no-finish"]].concat())
        .expect(6)
        .says(&["call `finish`"]);
    assert!(!kperf.path("x.txt").exists());
}

/// One client can send at most 200 req/s, but 1000 req/s are scheduled. Service times do not include the resulting
/// wait.
#[test]
fn kperfs_latencies_hold_what_requests_waited() {
    let kperf = kperf!();
    let load = "run --plugin quorum_list --sim --sim-faults latency=5ms --rate 1000 --total 100 --conns 1 --client 1";
    let output = ["--output", "kperf-json=r.json"];
    let arguments: Vec<&str> = load.split(' ').chain(output).collect();
    kperf.run(&arguments).expect(0);
    let result = kperf.json("r.json");
    let median = |times: &Value| times["percentileLatencies"][1][1].as_f64().unwrap();
    let whole = &result["aggregated"];
    let (response, service) = (median(whole), median(&whole["serviceTimes"]));
    assert!(service >= 0.005, "{service}");
    assert!(response > 5.0 * service, "{response} {service}");
}

/// The format of kperf before 0.3.5.
#[test]
fn kperfs_older_forms() {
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
        .expect(3);
    let result = kperf.json("r.json");
    assert_eq!(result["total"], 10);
    assert_eq!(result["errorStats"]["responseCodes"]["404"], 10);
}

/// Starts a server that records request bodies. `respond` maps the index of a request to the response body.
fn receiver(answer: fn(usize) -> Value) -> (SocketAddr, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let heard = Arc::<Mutex<Vec<String>>>::default();
    let keep = Arc::clone(&heard);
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
            let mut heard = keep.lock().unwrap();
            let body_of_answer = answer(heard.len()).to_string();
            heard.push(String::from_utf8(body).unwrap());
            let length = body_of_answer.len();
            let answer = format!(
                "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body_of_answer}"
            );
            reader.get_mut().write_all(answer.as_bytes()).unwrap();
        }
    });
    (address, heard)
}

/// A bulk response has a status for each document of the request.
#[test]
fn documents_that_an_index_had_no_time_for_are_sent_again() {
    let (address, heard) = receiver(|number| {
        let status = if number == 0 { 429 } else { 201 };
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
        .expect(0);
    let heard = heard.lock().unwrap();
    assert_eq!(heard.len(), 2, "{heard:?}");
    assert!(heard[0].contains("jobSummary"), "{heard:?}");
    assert_eq!(heard[0], heard[1]);
}

#[test]
fn an_exporter_outside_of_the_workspace_sends_to_opentelemetry() {
    let (address, heard) = receiver(|_| json!({}));
    let project = repository().join("examples/exporter-third-party");
    let exporter = plugin::build(&project, "otlp");
    let output = format!("{}=http://{address}", exporter.display());
    let load = "run --plugin stale_get --set name=node-1 --sim --total 50 --output";
    let arguments: Vec<&str> = load.split(' ').chain([&*output]).collect();
    kperf!().run(&arguments).expect(0);

    let heard = heard.lock().unwrap();
    let last: Value = serde_json::from_str(heard.last().unwrap()).unwrap();
    let metrics = &last["resourceMetrics"][0]["scopeMetrics"][0]["metrics"];
    let point = |name: &str, kind: &str| {
        let mut metrics = metrics.as_array().unwrap().iter();
        let found = metrics.find(|metric| metric["name"] == name);
        found.unwrap_or_else(|| panic!("no {name}: {last:#}"))[kind]["dataPoints"][0].clone()
    };
    assert_eq!(point("kperf.requests", "sum")["asInt"], "50");
    let times = point("kperf.response_time", "histogram");
    let buckets = times["bucketCounts"].as_array().unwrap().iter();
    let counted: u64 = buckets
        .map(|one| one.as_str().unwrap().parse::<u64>().unwrap())
        .sum();
    assert_eq!((&times["count"], counted), (&json!("50"), 50));
}

#[test]
fn texts_in_csv_stay_text() {
    let kperf = kperf!();
    let requests = json!({"requests": [{"series": " =SUM(A1),\"x\";=1", "path": "/version"}]});
    kperf.write("config.json", &requests.to_string());
    let generator = scripted("generator");
    let run = "run --sim --config config.json --output csv=r.csv --output json=r.json --plugin";
    let run: Vec<&str> = run.split(' ').chain(generator.to_str()).collect();
    kperf.run(&run).expect(0);
    let table = std::fs::read_to_string(kperf.path("r.csv")).unwrap();
    let (header, row) = (table.lines().next().unwrap(), table.lines().last().unwrap());
    let numbers = row.strip_prefix(r#""load","' =SUM(A1),""x"";'=1","#);
    let numbers = numbers.unwrap_or_else(|| panic!("{row}")).split(',');
    let numbers: Vec<f64> = numbers.map(|cell| cell.parse().unwrap()).collect();
    let columns: Vec<&str> = header.split(',').skip(2).collect();
    assert_eq!(columns.len(), numbers.len(), "{table}");
    let cell = |name| numbers[columns.iter().position(|one| *one == name).unwrap()];
    let p99_ns = &kperf.json("r.json")["overall"]["response_time"]["percentiles_ns"]["p99"];
    assert_eq!(cell("succeeded"), 1.0);
    assert_eq!(
        (cell("response_p99") * 1e9).round(),
        p99_ns.as_f64().unwrap()
    );
}

#[test]
fn csv_has_a_table_for_each_kind_of_number() {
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
        let words = format!("run --sim {run} --output csv=out/ --output-set csv.table={table}");
        kperf.run(&words.split(' ').collect::<Vec<_>>()).expect(0);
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
