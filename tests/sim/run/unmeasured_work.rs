//! A benchmark's own set-up and cleanup, a warm-up, and a step that is too short do not pass for a measurement.

use kperf_tests::{
    kperf,
    metrics_endpoint::{MetricsEndpoint, Response},
    plugin_build::scripted,
    report_assertions::{finding, metric},
};
use serde_json::{Value, json};

/// Also present if a busy machine has delayed the opening scrape.
const INCLUDES_UNMEASURED_WORK: &str = "server/window-begins-early";

fn served(report: &Value, verb: &str, resource: &str) -> f64 {
    let labels = [("verb", verb), ("resource", resource)];
    metric(report, "server_requests", &labels).unwrap_or_default()
}

fn sent_in_setup(report: &Value, name: &str) -> Option<u64> {
    let mut phases = report["phases"].as_array()?.iter();
    let phase =
        phases.find(|phase| phase["name"] == name && phase["settings"]["setup"] == "true")?;
    phase["overall"]["sent"].as_u64()
}

#[test]
fn test_objects_of_a_scenario_count_towards_no_threshold() {
    let kperf = kperf!();
    let command = "bench list_configmaps --sim --configmap-amount=20 --runners=2 --total=5 --threshold=sent==10 -o r.json";
    let _ = kperf
        .run(&Vec::from_iter(command.split(' ')))
        .assert_exit_code(0);
    let report = kperf.json("r.json");
    assert_eq!(report["overall"]["sent"], 10);
    assert_eq!(sent_in_setup(&report, "create ConfigMaps"), Some(20));
    assert_eq!(served(&report, "LIST", "configmaps"), 10.0);
    if finding(&report, INCLUDES_UNMEASURED_WORK).is_none() {
        assert_eq!(served(&report, "POST", "configmaps"), 0.0);
    }
}

/// The component spends one second on each write of a ConfigMap or a namespace.
#[test]
fn metrics_include_a_garbage_collection_only_between_measured_jobs() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--audit-log=audit.log"]);
    let log = kperf.path("audit.log");
    let endpoint = MetricsEndpoint::start(move |_| {
        let log = std::fs::read_to_string(&log).unwrap();
        let events = log
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let writes = events.filter(|event| {
            let resource = &event["objectRef"]["resource"];
            (resource == "configmaps" || resource == "namespaces")
                && (event["verb"] == "create" || event["verb"] == "delete")
        });
        format!(
            "process_cpu_seconds_total {}\nprocess_resident_memory_bytes 1\n",
            writes.count()
        )
    });
    kperf.write(
        "map.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: 'm-{{.Iteration}}'}}",
    );
    let observe = format!("--observe=x={}", endpoint.url());
    for (names, strategy, deleted) in [(&["a"][..], "default", 0.0), (&["b", "c"], "gvr", 4.0)] {
        let jobs = Vec::from_iter(names.iter().map(|name| json!({
            "name": name, "namespace": name, "namespacedIterations": false, "jobIterations": 4, "qps": 100, "burst": 100,
            "preLoadImages": false, "gc": true, "objects": [{"objectTemplate": "map.yaml", "replicas": 1}],
        })));
        let file = json!({"global": {"deletionStrategy": strategy}, "jobs": jobs});
        kperf.write("f.yaml", &file.to_string());
        let _ = kperf
            .run(&[
                "run",
                "f.yaml",
                &observe,
                "-o",
                "r.json",
                "--kubeconfig",
                sim.kubeconfig(),
            ])
            .assert_exit_code(0);
        let report = kperf.json("r.json");
        assert_eq!(
            served(&report, "POST", "configmaps"),
            4.0 * names.len() as f64
        );
        assert_eq!(served(&report, "DELETE", "configmaps"), deleted);
        assert_eq!(served(&report, "DELETE", "namespaces"), deleted / 4.0);
        assert_eq!(
            finding(&report, INCLUDES_UNMEASURED_WORK).is_some(),
            deleted > 0.0
        );
        assert_eq!(metric(&report, "component_cpu_per_request", &[]), Some(1.0));
    }
}

/// The component spends one second on each created node or ConfigMap.
#[test]
fn cost_of_a_third_party_benchmark_never_includes_its_node_pool() {
    let namespace = json!({"op": "namespace", "name": "kperf-$RUN"});
    let pool = json!({"op": "pool", "name": "pool"});
    let metadata = json!({"generateName": "m-", "namespace": "kperf-$RUN"});
    let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
    let create = json!({"op": "create", "object": object});
    let rows = [
        (json!([namespace, pool, create, create]), Some(1.0)),
        (json!([namespace, create, pool, create]), None),
        (json!([pool]), None),
    ];
    for (steps, cost) in rows {
        let kperf = kperf!();
        let sim = kperf.start_sim(&["--audit-log=audit.log"]);
        let log = kperf.path("audit.log");
        let endpoint = MetricsEndpoint::start(move |_| {
            let log = std::fs::read_to_string(&log).unwrap();
            let events = log
                .lines()
                .filter_map(|line| serde_json::from_str::<Value>(line).ok());
            let creates = events.filter(|event| {
                let resource = &event["objectRef"]["resource"];
                event["verb"] == "create" && (resource == "nodes" || resource == "configmaps")
            });
            format!(
                "process_cpu_seconds_total {}\nprocess_resident_memory_bytes 1\n",
                creates.count()
            )
        });
        kperf.write("f.json", &json!({"steps": steps}).to_string());
        let plugin = format!("--plugin={}", scripted("benchmark").display());
        let observe = format!("--observe=x={}", endpoint.url());
        let command = "run --config=f.json --grant=create:nodes -o r.json --kubeconfig";
        let flags = [sim.kubeconfig(), &plugin, &observe];
        let output = kperf.run(&Vec::from_iter(command.split(' ').chain(flags)));
        output.assert_stderr_contains(&["[pool] OK"]);

        let report = kperf.json("r.json");
        assert_eq!(metric(&report, "component_cpu_per_request", &[]), cost);
        let has_note = finding(&report, INCLUDES_UNMEASURED_WORK).is_some();
        assert!(
            has_note || cost.is_some(),
            "no note explains the missing cost: {steps}"
        );
        assert!(
            has_note || served(&report, "POST", "nodes") == 0.0,
            "{steps}"
        );
    }
}

/// While the benchmark sets up or cleans up, the component has too much memory, and marks its profiles.
#[test]
fn component_outside_the_period_neither_aborts_nor_is_profiled() {
    let job = json!({
        "name": "a", "namespace": "a", "jobIterations": 1, "preLoadImages": false, "gc": true,
        "objects": [{"objectTemplate": "map.yaml", "replicas": 1}],
    });
    let steps = json!([{"name": "wait", "measurements": [{"Identifier": "s", "Method": "Sleep", "Params": {"duration": "1ms"}}]}]);
    // The command, its file, and the request that ends its set-up or starts its cleanup.
    let rows = [
        (
            "bench list_configmaps --config=f.yaml",
            json!({"configmapAmount": 1, "size": 1, "runners": 1, "total": 1}),
            ("create", "configmaps"),
        ),
        (
            "run f.yaml",
            json!({"name": "a", "namespace": {"number": 2}, "steps": steps}),
            ("create", "namespaces"),
        ),
        (
            "run f.yaml",
            json!({"jobs": [job]}),
            ("delete", "namespaces"),
        ),
    ];
    for (command, file, (verb, resource)) in rows {
        let kperf = kperf!();
        let sim = kperf.start_sim(&["--audit-log=audit.log"]);
        let log = kperf.path("audit.log");
        let endpoint = MetricsEndpoint::start(move |request| {
            let log = std::fs::read_to_string(&log).unwrap();
            let has_request = log
                .lines()
                .filter_map(|line| serde_json::from_str::<Value>(line).ok())
                .any(|event| event["verb"] == verb && event["objectRef"]["resource"] == resource);
            let is_outside = has_request == (verb == "delete");
            if request.path.starts_with("/debug/pprof") {
                return Response::new(200, [0x1f, 0x8b, u8::from(is_outside)]);
            }
            let bytes = if is_outside { 1e10 } else { 1.0 };
            format!("process_cpu_seconds_total 1\nprocess_resident_memory_bytes {bytes}\n").into()
        });
        kperf.write(
            "map.yaml",
            "{apiVersion: v1, kind: ConfigMap, metadata: {name: m}}",
        );
        kperf.write("f.yaml", &file.to_string());
        let observe = format!(
            "--observe={{name: x, url: '{}', pprof: [cpu, heap]}}",
            endpoint.url()
        );
        let threshold = "--threshold=component_memory max < 1GiB abort";
        let flags = [
            &observe,
            threshold,
            "-o",
            "r.json",
            "--kubeconfig",
            sim.kubeconfig(),
        ];
        let output = kperf.run(&Vec::from_iter(command.split(' ').chain(flags)));

        let report = kperf.json("r.json");
        assert_eq!(
            finding(&report, "threshold/aborted"),
            None,
            "{}",
            output.text()
        );
        let peak = metric(&report, "component_memory", &[("statistic", "max")]);
        assert_eq!(peak, Some(1.0), "{file}");
        let directory = format!("pprof-{}/x", report["run_id"].as_str().unwrap());
        let profiles = Vec::from_iter(std::fs::read_dir(kperf.path(&directory)).unwrap().flatten());
        assert!(profiles.len() >= 3, "{file}: {profiles:?}");
        for profile in profiles {
            assert_eq!(
                std::fs::read(profile.path()).unwrap()[2],
                0,
                "{file}: {profile:?}"
            );
        }
    }
}

/// The component grows once the object group has been deleted.
#[test]
fn pause_after_the_deletion_of_an_object_group_is_measured() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&["--audit-log=audit.log"]);
    let log = kperf.path("audit.log");
    let endpoint = MetricsEndpoint::start(move |_| {
        let log = std::fs::read_to_string(&log).unwrap();
        let bytes = if log.contains(r#""verb":"delete""#) {
            1e10
        } else {
            1.0
        };
        format!("process_cpu_seconds_total 1\nprocess_resident_memory_bytes {bytes}\n")
    });
    kperf.write(
        "map.yaml",
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: m}}",
    );
    let job = json!({
        "name": "a", "namespace": "a", "jobIterations": 1, "preLoadImages": false, "jobPause": "1s",
        "objects": [{"objectTemplate": "map.yaml", "replicas": 1, "group": {"id": 1, "gc": true}}],
    });
    kperf.write("f.yaml", &json!({"jobs": [job]}).to_string());
    let observe = format!("--observe=x={}", endpoint.url());
    let threshold = "--threshold=component_memory max < 1GiB";
    let arguments = [
        "run",
        "f.yaml",
        &observe,
        threshold,
        "-o",
        "r.json",
        "--kubeconfig",
        sim.kubeconfig(),
    ];
    let _ = kperf.run(&arguments).assert_exit_code(3);
    let peak = metric(
        &kperf.json("r.json"),
        "component_memory",
        &[("statistic", "max")],
    );
    assert_eq!(peak, Some(1e10));
}

/// The runners also read a Secret, which the incident itself has no grant for.
#[test]
fn deletion_that_ends_an_incident_counts_towards_no_total() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    kperf.write(
        "incident.yaml",
        "incident: test
periods: {before: 8s, during: 8s, after: 8s}
setup: [{manifest: {apiVersion: v1, kind: Secret, metadata: {name: s}}}]
loads: [{name: r, rate: 10, requests: [{request: {path: /api/v1/namespaces/$namespace/secrets/s}}]}]
disruptions: [{name: maps, count: 4, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: e-$index}}}]
",
    );
    let command = "run incident.yaml --runners=2 --local -o r.json --kubeconfig";
    let output = kperf.run(&Vec::from_iter(
        command.split(' ').chain([sim.kubeconfig()]),
    ));
    let report = kperf.json("r.json");
    assert_eq!(
        sent_in_setup(&report, "maps: delete"),
        Some(4),
        "{}",
        output.text()
    );
    let phases = report["phases"].as_array().unwrap().iter();
    let reads: u64 = phases
        .filter(|phase| phase["name"].as_str().unwrap().starts_with("r "))
        .map(|phase| phase["overall"]["sent"].as_u64().unwrap())
        .sum();
    assert!(reads > 0);
    assert_eq!(report["overall"]["sent"], reads + 4);
    assert_eq!(finding(&report, "threshold/inconclusive"), None);
}

#[test]
fn warns_if_the_warm_up_deletes_the_objects_of_the_load() {
    let kperf = kperf!();
    let object = "{apiVersion: v1, kind: ConfigMap, metadata: {name: m-$index}}";
    let delete = format!("{{verb: delete, manifest: {object}}}");
    let workflow = format!("name: both, steps: [{{verb: create, manifest: {object}}}, {delete}]");
    for (warm_up, entry, warns) in [
        (2, format!("request: {delete}"), true),
        (0, format!("request: {delete}"), false),
        (2, workflow, false),
    ] {
        let load = format!(
            "version: 1\nwarmUp: {warm_up}\nspecs: [{{rate: 10, total: 5, requests: [{{{entry}}}]}}]\n"
        );
        kperf.write("load.yaml", &load);
        let output = kperf
            .run(&["run", "load.yaml", "--sim", "--dry-run"])
            .assert_exit_code(0);
        assert_eq!(
            output.stderr.contains("will fail with HTTP 404"),
            warns,
            "{load}{}",
            output.stderr
        );
    }
}

#[test]
fn search_applies_the_warm_up_of_its_profile_to_the_first_step() {
    let kperf = kperf!();
    kperf.write(
        "load.yaml",
        "version: 1\nwarmUp: 5s\nspecs: [{rate: 10, total: 5, requests: [{request: {path: /api/v1/nodes}}]}]\n",
    );
    let output = kperf
        .run(&["search", "load.yaml", "--sim", "--dry-run"])
        .assert_exit_code(0);
    let lines = output.stderr.lines();
    let warm_ups: Vec<&str> = lines
        .filter_map(|line| Some(line.trim().strip_prefix("warm-up")?.trim()))
        .collect();
    assert_eq!(warm_ups, ["5.00s", "1.00s"], "{}", output.stderr);
}

#[test]
fn search_warns_about_steps_that_its_timeout_shortens() {
    let kperf = kperf!();
    // Only a step that passes has the warning. Two requests are too few for a stall to look like a backlog.
    let command = "search --plugin=stale_get --set=name=node-0 --sim --from=2 --to=2 --step=1s --timeout=1s -o r.json";
    let arguments = Vec::from_iter(command.split(' ').chain(["--threshold=errors ratio < 1%"]));
    let warning = "--timeout shortens a step at 2/s from 60 s to 1 s";
    let preview = kperf.run(&[&arguments[..], &["--dry-run"]].concat());
    assert!(
        preview.text().contains("runs steps of 1 s each"),
        "{}",
        preview.text()
    );
    preview.assert_stderr_contains(&[warning]);

    kperf.run(&arguments).assert_stderr_contains(&[warning]);
    let report = kperf.json("r.json");
    let caveat = finding(&report, "capacity-uncertain").unwrap();
    assert!(caveat.contains(warning), "{caveat}");

    // An experiment's table shows the warnings of its runs.
    let experiment = kperf.run(&[&arguments[..], &["--repeat=2"]].concat());
    let words = Vec::from_iter(experiment.stdout.split_whitespace());
    assert!(words.join(" ").contains(warning), "{}", experiment.stdout);
}
