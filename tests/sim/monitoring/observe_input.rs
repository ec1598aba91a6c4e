//! The key `observe`, the flag `--observe`, and the profiles of `pprof`.

use std::{fs, thread, time::Duration};

use kperf_tests::{
    Kperf, ProcessOutput, kperf,
    metrics_endpoint::{MetricsEndpoint, Response, planted_metrics},
    repo_root,
};

fn write_profile(kperf: &Kperf, keys: &str) {
    let load = "specs: [{total: 3, requests: [{request: {path: /api/v1/nodes/node-1}}]}]";
    kperf.write("load.yaml", &format!("version: 1\n{load}\n{keys}\n"));
}

fn dry_run(kperf: &Kperf, flags: &[&str]) -> ProcessOutput {
    kperf.run(&[&["run", "load.yaml", "--sim", "--dry-run"], flags].concat())
}

#[test]
fn dry_run_names_the_components_of_files_and_flags() {
    let kperf = kperf!();
    write_profile(
        &kperf,
        "variables: {app: web}
observe:
  - {name: a, pods: {namespace: $namespace, selector: app=$app}, port: 8080}
  - {name: b, service: widgets/metrics:8443, serviceAccount: widgets/reader, metrics: ['depth{name=\"a,b\"}']}",
    );
    kperf.write(
        "more.yaml",
        "- {name: c, pod: 'widgets/https:manager:metrics'}",
    );
    let flags = [
        "--namespace=shop",
        "--observe=more.yaml",
        "--observe=d=pods:shop/example.com/app=db",
        "--observe=e=service:shop/db:80",
        "--observe={name: f, pod: shop/db, tls: {serverName: db}}",
    ];
    dry_run(&kperf, &flags).assert_exit_code(0).assert_stderr_contains(&[
        "a: read CPU and memory of pods shop/app=web",
        "a: scrape pods shop/app=web over HTTP\n",
        "b: scrape service widgets/metrics over unverified HTTPS, with a token of service account widgets/reader",
        "c: scrape pod widgets/manager over unverified HTTPS",
        "d: read CPU and memory of pods shop/example.com/app=db",
        "e: scrape service shop/db over HTTP\n",
        "f: scrape pod shop/db over HTTPS",
    ]);
    dry_run(&kperf, &[])
        .assert_exit_code(2)
        .assert_stderr_contains(&["this run has no namespace"]);
}

#[test]
fn invalid_entries_are_rejected_with_their_location() {
    let kperf = kperf!();
    for (keys, expected) in [
        ("interval: 1s", "exactly one of"),
        ("servce: a/b", "did you mean `service`"),
        ("service: b", "NAMESPACE/NAME"),
        ("pod: a/..", "NAMESPACE/NAME"),
        ("pod: a/b:70000", "65535"),
        ("pod: a/b, path: /../log", "without `..`"),
        ("pod: a/b, interval: 10ms", "at least 100ms"),
        ("pod: a/b, metrics: ['up{a!=\"b\"}']", "must be NAME or"),
        ("pod: a/b, pprof: [memory]", "cpu, heap"),
        ("pod: a/b, scheme: http, tls: {}", "requires the scheme"),
        ("pod: a/b, tls: {caFile: ../ca.pem}", "--files"),
        ("pod: a/b, tls: {caFile: load.yaml}", "no PEM certificate"),
        ("pods: {selector: a=b}", "missing key `namespace`"),
        ("pods: {namespace: a}, metrics: [up]", "requires `port`"),
        ("pod: a/b}, {name: x, pod: a/c", "duplicate component"),
    ] {
        write_profile(&kperf, &format!("observe: [{{name: x, {keys}}}]"));
        kperf
            .run(&["validate", "load.yaml"])
            .assert_exit_code(2)
            .assert_stderr_contains(&["load.yaml:3:", expected]);
    }
}

#[test]
fn file_needs_a_flag_to_send_a_token_to_a_url() {
    let (kperf, endpoint) = (kperf!(), MetricsEndpoint::planted(0.0, 1));
    let origin = format!("http://127.0.0.1:{}", endpoint.port());
    let entry = format!("{{name: x, url: '{origin}', serviceAccount: shop/reader}}");
    let (allowed, other) = (
        format!("shop/reader={origin}"),
        format!("shop/admin={origin}"),
    );
    write_profile(&kperf, &format!("observe: [{entry}]"));
    kperf
        .run(&["run", "load.yaml", "--sim"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["--allow-token", &allowed]);
    dry_run(&kperf, &["--allow-token", &other]).assert_exit_code(2);
    dry_run(&kperf, &["--allow-token", &allowed]).assert_exit_code(0);

    write_profile(&kperf, "");
    kperf.write("more.yaml", &format!("[{entry}]"));
    dry_run(&kperf, &["--observe", "more.yaml"]).assert_exit_code(2);
    dry_run(&kperf, &["--observe", &entry]).assert_exit_code(0);
    assert!(endpoint.requests().is_empty());
}

#[test]
fn thresholds_of_a_flag_file_apply_unless_it_has_a_workload() {
    let (kperf, endpoint) = (kperf!(), MetricsEndpoint::planted(0.0, 100 << 20));
    write_profile(&kperf, "");
    let workload =
        "version: 1\nloads: [{name: other, total: 1, requests: [{request: {path: /version}}]}]";
    for (threshold, keys, exit_code) in [
        ("component_memory max < $large", "", 0),
        ("component_memory max < $small", "", 3),
        (r#"response p99 < 1s in "other""#, workload, 2),
    ] {
        let observe = format!("observe: [{{name: app, url: '{}'}}]", endpoint.url());
        let variables = "variables: {small: 50MiB, large: 200MiB}";
        kperf.write(
            "more.yaml",
            &format!("{observe}\n{variables}\nthresholds: ['{threshold}']\n{keys}"),
        );
        let command = [
            "run",
            "load.yaml",
            "--sim=pods=0",
            "--server-metrics=off",
            "--observe=more.yaml",
        ];
        let text = kperf.run(&command).assert_exit_code(exit_code).text();
        assert_eq!(text.contains("has no effect"), !keys.is_empty(), "{text}");
    }
}

#[test]
fn credentials_in_urls_reach_no_log_or_report() {
    let kperf = kperf!();
    let endpoint = MetricsEndpoint::start(|request| Response::new(403, request.path.clone()));
    let host = format!("127.0.0.1:{}", endpoint.port());
    write_profile(&kperf, "");
    for (value, code) in [
        (format!("x=http://me:swordfish@{host}"), 2),
        (format!("http://me:swordfish@{host}"), 2),
        (format!("x=http://{host}/metrics?x=swordfish"), 0),
    ] {
        let output = kperf.run(&[
            "run",
            "load.yaml",
            "--sim",
            "--output=json",
            "--observe",
            &value,
        ]);
        let text = output.assert_exit_code(code).text();
        assert!(!text.contains("swordfish"), "{text}");
    }
    assert_eq!(endpoint.requests()[0].path, "/metrics?x=swordfish");
}

#[test]
fn flag_applies_to_scenarios_and_files_of_other_tools() {
    let (kperf, endpoint) = (kperf!(), MetricsEndpoint::planted(0.0, 5000));
    let workloads = repo_root().join("examples/workloads");
    let [burner, loader] =
        ["kube-burner/density.yml", "clusterloader2/config.yaml"].map(|file| workloads.join(file));
    let observe = format!("--observe=x={}", endpoint.url());
    for command in [
        &["run", burner.to_str().unwrap()][..],
        &["run", loader.to_str().unwrap()],
        &["bench", "node10_job1_pod100", "--total=5"],
    ] {
        let flags = [
            "--sim",
            &observe,
            "--threshold=component_memory{component=\"x\"} max > 4999",
        ];
        kperf.run(&[command, &flags].concat()).assert_exit_code(0);
    }
}

#[test]
fn interrupted_run_saves_profiles_next_to_the_report() {
    let kperf = kperf!();
    let endpoint = MetricsEndpoint::start(|request| match &*request.path {
        "/debug/pprof/profile?seconds=2" | "/debug/pprof/heap" => {
            thread::sleep(Duration::from_millis(300));
            Response::new(200, [0x1f, 0x8b])
        }
        _ => planted_metrics(request, 0.0, 1).into(),
    });
    write_profile(
        &kperf,
        &format!(
            "observe: [{{name: x, url: '{}', pprof: [cpu, heap, mutex]}}]",
            endpoint.url()
        ),
    );
    let mut run = kperf.start(&[
        "run",
        "load.yaml",
        "--sim",
        "--rate=5",
        "--total=5000",
        "--output=json=out/report.json",
    ]);
    kperf_tests::eventually("a second segment", || {
        let mut requests = endpoint.requests();
        requests.retain(|request| request.path.contains("seconds="));
        requests.get(1).map(drop).ok_or_else(|| run.stderr())
    });
    run.interrupt();
    run.wait().assert_exit_code(130);

    let report = kperf.json("out/report.json");
    let directory = format!("out/pprof-{}/x", report["run_id"].as_str().unwrap());
    let count = |prefix: &str| {
        let files = fs::read_dir(kperf.path(&directory)).unwrap().flatten();
        files
            .filter(|file| file.file_name().to_string_lossy().starts_with(prefix))
            .count()
    };
    assert!(count("cpu-") >= 2);
    assert_eq!((count("heap-"), count("mutex-")), (2, 0));
    let findings = report["findings"].to_string();
    for expected in [
        &format!("go tool pprof {directory}/cpu-*.pb.gz"),
        "not a Go profile",
    ] {
        assert!(findings.contains(expected), "{findings}");
    }
}

#[test]
fn dry_run_warns_about_a_missing_service_account() {
    let kperf = kperf!();
    let server = kperf.start_sim(&["--objects", "namespaces=1"]);
    let client = kperf_control_plane::Client::from_kubeconfig(&server.kubeconfig).unwrap();
    let account = serde_json::json!({"metadata": {"name": "reader"}});
    client
        .post("/api/v1/namespaces/ns-0/serviceaccounts", &account)
        .unwrap();
    write_profile(
        &kperf,
        "observe: [{name: a, pod: a/b, serviceAccount: ns-0/reader}, {name: b, pod: a/b, serviceAccount: ns-0/typo}]",
    );
    let log = kperf
        .run(&[
            "run",
            "load.yaml",
            "--dry-run",
            "--kubeconfig",
            server.kubeconfig(),
        ])
        .text();
    assert!(log.contains("ns-0/typo does not exist"), "{log}");
    assert!(!log.contains("ns-0/reader does not exist"), "{log}");
}
