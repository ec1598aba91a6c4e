//! ClusterLoader2 tests have the same semantics here as in ClusterLoader2.

mod component_metrics;
mod results;

use std::{
    fs,
    io::{self, Read as _, Write as _},
    net::TcpListener,
    thread,
};

use kperf_tests::{
    ChildProcess, kperf,
    report_assertions::{distribution, metric},
};

use crate::monitoring::server_metrics::prometheus::start_prometheus;

/// As in `ExecuteStep` in ClusterLoader2's `simple_test_executor.go`. The first measurement waits for an object that
/// the second creates.
#[test]
fn measurements_of_a_step_run_concurrently() {
    let kperf = kperf!();
    kperf.write(
        "config.yaml",
        "name: t\nsteps:\n- name: both\n  measurements:\n\
         \x20 - method: WaitForGenericK8sObjects\n    identifier: role\n\
         \x20   params: {objectGroup: rbac.authorization.k8s.io, objectVersion: v1, objectResource: clusterroles, \
         minDesiredObjectCount: 1, timeout: 1m}\n\
         \x20 - method: NetworkPolicyEnforcement\n    identifier: policies\n\
         \x20   params: {action: setup, baseline: true, targetLabelValue: a, testClientNodeSelectorValue: b}\n",
    );
    let output = kperf.run(&["run", "config.yaml", "--sim", "--output", "junit=j.xml"]);
    let _ = output.assert_exit_code(0);
    let junit = fs::read_to_string(kperf.path("j.xml")).unwrap();
    for case in ["[00] - role", "[01] - policies"] {
        assert!(
            junit.contains(&format!("[step: 01] both {case}\"")),
            "{junit}"
        );
    }
}

/// As in ClusterLoader2's `wait_for_controlled_pods.go`: a Deployment whose pods start too late fails, even if they are
/// running at the end.
#[test]
fn operation_timeout_applies_per_controller() {
    let kperf = kperf!();
    let wait = |params: &str| {
        format!(
            "- measurements: [{{method: WaitForControlledPodsRunning, identifier: w, params: {{{params}}}}}]\n"
        )
    };
    let create = |name: &str, namespaces: &str| {
        format!(
            "- phases: [{{{namespaces}replicasPerNamespace: 1, tuningSet: q, \
             objectBundle: [{{basename: {name}, objectTemplatePath: {name}.yaml}}]}}]\n"
        )
    };
    let steps = [
        wait("action: start, apiVersion: apps/v1, kind: Deployment, operationTimeout: 100ms"),
        create("web", "namespaceRange: {min: 1, max: 1}, "),
        "- measurements: [{method: Sleep, identifier: s, params: {duration: 3s}}]\n".to_owned(),
        create("machine", ""),
        "- measurements: [{method: WaitForRunningPods, identifier: p, params: {desiredPodCount: 1, timeout: 1m}}]\n"
            .to_owned(),
        wait("action: gather"),
    ];
    let config = format!(
        "name: t\ntuningSets: [{{name: q, qpsLoad: {{qps: 50}}}}]\nsteps:\n{}",
        steps.concat()
    );
    kperf.write("config.yaml", &config);
    kperf.write(
        "web.yaml",
        "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: '{{.Name}}'}\nspec:\n  selector: {matchLabels: {a: b}}\n\
         \x20 template:\n    metadata: {labels: {a: b}}\n    spec: {containers: [{name: c, image: i}]}\n",
    );
    kperf.write(
        "machine.yaml",
        "apiVersion: v1\nkind: Node\nmetadata: {name: '{{.Name}}'}\n\
         status:\n  allocatable: {cpu: 4, memory: 8Gi, pods: 110}\n  capacity: {cpu: 4, memory: 8Gi, pods: 110}\n\
         \x20 conditions: [{type: Ready, status: 'True'}]\n",
    );
    let output = kperf.run(&["run", "config.yaml", "--sim", "nodes=0,pods=0"]);
    let output = output.assert_exit_code(3);
    let expected = "timed out; 1 of 1 Deployments were missing pods";
    assert!(output.text().contains(expected), "{}", output.stdout);
    assert!(
        !output.text().contains("timed out; pods"),
        "{}",
        output.stdout
    );
}

#[test]
fn oom_kill_fails_test_unless_ignored() {
    let kperf = kperf!();
    let step = |action: &str| {
        let params = format!(
            "action: {action}, clusterOOMsTrackerEnabled: true, clusterOOMsIgnoredProcesses: tail"
        );
        format!(
            "- measurements:\n  - {{method: TestMetrics, identifier: m, params: {{{params}}}}}\n\
             \x20 - {{method: APIResponsivenessPrometheus, identifier: calls, params: {{action: {action}}}}}\n"
        )
    };
    let events = "- phases: [{namespaceRange: {min: 1, max: 1}, replicasPerNamespace: 1, tuningSet: q, objectBundle: [\
                  {basename: a, objectTemplatePath: oom.yaml, templateFillMap: {Process: tail}}, \
                  {basename: b, objectTemplatePath: oom.yaml, templateFillMap: {Process: etcd}}]}]\n";
    let steps = [&step("start"), events, &step("gather")].concat();
    kperf.write(
        "config.yaml",
        &format!("name: t\ntuningSets: [{{name: q, qpsLoad: {{qps: 50}}}}]\nsteps:\n{steps}"),
    );
    kperf.write(
        "oom.yaml",
        "apiVersion: v1\nkind: Event\nmetadata: {name: '{{.Name}}'}\nreason: OOMKilling\n\
         involvedObject: {kind: Node, name: node-1, namespace: '{{.Namespace}}'}\nfirstTimestamp: '2199-01-02T03:04:05Z'\n\
         message: 'Killed process 7 ({{.Process}}) total-vm:12kB, anon-rss:3kB, file-rss:0kB'\n",
    );
    let run = ["run", "config.yaml", "--sim", "--output", "json=r.json"];
    let output = kperf.run(&run).assert_exit_code(3);
    for expected in [
        "etcd was OOM-killed on node-1",
        "evaluating WatchList latency requires --prometheus",
    ] {
        assert!(
            output.text().contains(expected),
            "{expected}: {}",
            output.stdout
        );
    }
    assert!(
        !output.text().contains("tail was OOM-killed"),
        "{}",
        output.stdout
    );
    let documents = kperf.json("r.json")["documents"].to_string();
    assert!(documents.contains("ClusterOOMsTracker"), "{documents}");
}

/// `LoadTestOverrides` decodes files into `interface{}`, so all their numbers are floats. `unpackStringValue` keeps
/// integers from the environment as integers.
#[test]
fn variable_types_match_clusterloader2() {
    let kperf = kperf!();
    kperf.write(
        "config.yaml",
        "name: t\nsteps:\n{{if and (gt .SIZE 1.5) (eq .CL2_PODS 7) (eq .CL2_LIST \"[1]\") (eq .TEXT \"8\")}}\n\
         - measurements: [{method: Sleep, identifier: 'n{{.MANY}}', params: {duration: 0s}}]\n{{end}}\n",
    );
    kperf.write("o.yaml", "SIZE: 2\nTEXT: '8'\nMANY: 2000000\n");
    let args = ["run", "config.yaml", "--variables", "o.yaml", "--dry-run"];
    let mut command = kperf.command(&args);
    command.env("CL2_PODS", "7").env("CL2_LIST", "[1]");
    let output = ChildProcess::start(command).wait().assert_exit_code(0);
    assert!(output.text().contains("Sleep n2e+06"), "{}", output.stdout);
}

/// `SLOMeasurement` consists of two measurements, one of which is available only with Prometheus.
#[test]
fn slo_measurement_evaluates_throughput_and_dns_latency_from_prometheus() {
    let kperf = kperf!();
    let step = |action: &str| {
        format!(
            "- measurements: [{{method: SLOMeasurement, identifier: slos, params: {{action: {action}, replicasPerProbe: 1, \
             enableViolations: true, overrides: {{SchedulingThroughputPrometheus: {{threshold: 1000000000000}}}}}}}}]\n"
        )
    };
    let steps = ["start", "gather"].map(step).concat();
    kperf.write("config.yaml", &format!("name: t\nsteps:\n{steps}"));
    let url = start_prometheus();
    let run = [
        "run",
        "config.yaml",
        "--sim",
        "nodes=2",
        "--prometheus",
        &url,
    ];
    let output = ["--output", "json=r.json"];
    let run_output = kperf.run(&[&run[..], &output].concat()).assert_exit_code(3);
    let expected = "pods/s, which is below the threshold of 1000000000000";
    assert!(
        run_output.text().contains(expected),
        "{}",
        run_output.stdout
    );
    let documents = kperf.json("r.json")["documents"].to_string();
    assert!(documents.contains("DnsLookupLatency"), "{documents}");
}

/// perfscale-load-generator parses its files with `sigs.k8s.io/yaml`, and takes two defaults from the environment.
#[test]
fn workloads_use_yaml_rules_and_env_defaults_of_perfscale_load_generator() {
    let kperf = kperf!();
    kperf.write(
        "workload.yaml",
        "name: on\ntype: burst\ncount: 010\nobject:\n  templateFile: o.yaml\n\
         \x20 inputVars: {namespace: ns, containerPrefix: '', containerTag: '', isReady: yes}\n",
    );
    // The object has a kind only if the variables are as expected, and is rejected otherwise.
    kperf.write(
        "o.yaml",
        "apiVersion: v1\nkind: {{if and .isReady (eq .containerPrefix \"mine\") (eq .containerTag \"devel\")}}ConfigMap{{end}}\n\
         metadata: {name: 'c-{{.replica}}', namespace: '{{.namespace}}'}\n",
    );
    let mut command = kperf.command(&["run", "workload.yaml", "--dry-run"]);
    command.env("DOCKER_PREFIX", "mine").env("DOCKER_TAG", "");
    let output = ChildProcess::start(command).wait().assert_exit_code(0);
    assert!(
        output.text().contains("8 ConfigMap per iteration"),
        "{}",
        output.stdout
    );
    let _ = kperf
        .run(&["run", "workload.yaml", "--dry-run"])
        .assert_exit_code(2);
}

/// ClusterLoader2's clients are limited to 100 req/s per 100 nodes, with a burst of 200 (`client_config.go`). Each
/// patch takes two requests (`objects.go`).
#[test]
fn phases_respect_clusterloader2_client_rate_limit() {
    let kperf = kperf!();
    let timer = |action: &str| {
        format!(
            "- measurements: [{{method: Timer, identifier: t, params: {{action: {action}, label: all}}}}]\n"
        )
    };
    let phase = "- phases: [{namespaceRange: {min: 1, max: 1}, replicasPerNamespace: 100, tuningSet: w, \
                 objectBundle: [{basename: c, objectTemplatePath: c.yaml}]}]\n";
    let steps = [
        &timer("start"),
        phase,
        phase,
        &timer("stop"),
        &timer("gather"),
    ];
    let tuning = "tuningSets: [{name: w, parallelismLimitedLoad: {parallelismLimit: 20}}]";
    let config = format!("name: t\n{tuning}\nsteps:\n{}", steps.concat());
    kperf.write("config.yaml", &config);
    kperf.write("c.yaml", "apiVersion: v1\nkind: ConfigMap\ndata: {a: b}\n");
    let run = ["run", "config.yaml", "--sim", "--output", "json=r.json"];
    let _ = kperf.run(&run).assert_exit_code(0);
    // 100 creations and 100 patches are 300 requests.
    let seconds = metric(&kperf.json("r.json"), "timer", &[("timer", "all")]).unwrap();
    assert!(seconds > 0.95, "{seconds}");
}

/// `processEvent` in ClusterLoader2's `job_lifecycle_latency.go` uses the timestamps of the API objects.
#[test]
fn job_latency_uses_whole_seconds_by_default() {
    let kperf = kperf!();
    let measure = |action: &str| {
        format!(
            "- measurements: [{{method: JobLifecycleLatency, identifier: j, params: {{action: {action}}}}}]\n"
        )
    };
    let phase = "- phases: [{namespaceRange: {min: 1, max: 1}, replicasPerNamespace: 5, tuningSet: q, \
                 objectBundle: [{basename: j, objectTemplatePath: j.yaml}]}]\n";
    let steps = [measure("start"), phase.to_owned(), measure("gather")].concat();
    let config =
        format!("name: t\ntuningSets: [{{name: q, qpsLoad: {{qps: 50}}}}]\nsteps:\n{steps}");
    kperf.write("config.yaml", &config);
    kperf.write(
        "j.yaml",
        "apiVersion: batch/v1\nkind: Job\nspec:\n  template:\n    spec: {restartPolicy: Never, containers: [{name: c, image: i}]}\n",
    );
    let run = ["run", "config.yaml", "--sim", "--output", "json=r.json"];
    let latencies = |extra_args: &[&str]| {
        let _ = kperf
            .run(&[&run[..], extra_args].concat())
            .assert_exit_code(0);
        distribution(&kperf.json("r.json"), "create_to_complete")["times"].clone()
    };
    let whole_seconds = latencies(&[]);
    assert_eq!(whole_seconds["count"], 5);
    assert_eq!(
        whole_seconds["max_ns"].as_u64().unwrap() % 1_000_000_000,
        0,
        "{whole_seconds}"
    );
    let threshold = "--threshold=create_to_complete min > 1ms";
    let text = kperf.run(&["merge", "r.json", threshold]).text();
    assert!(
        text.contains("min > 1ms") && !text.contains("FAIL"),
        "{text}"
    );
    let exact = latencies(&["--set", "definition=watch-2026"]);
    assert_ne!(
        exact["max_ns"].as_u64().unwrap() % 1_000_000_000,
        0,
        "{exact}"
    );
}

/// kperf's `runner.go` opens all connections with the rate of the first spec (`WithClientQPSOpt`).
#[test]
fn warns_when_kperf_would_cap_the_rate_of_a_profile_spec() {
    let kperf = kperf!();
    let spec = |rate: u32| {
        format!(
            "- {{rate: {rate}, total: 1, conns: 2, client: 1, contentType: json, requests: [{{shares: 1, staleGet: \
             {{version: v1, resource: nodes, name: node-1}}}}]}}\n"
        )
    };
    let profile = format!("version: 1\nspecs:\n{}{}{}", spec(10), spec(20), spec(30));
    kperf.write("profile.yaml", &profile);
    let output = kperf
        .run(&["run", "profile.yaml", "--sim"])
        .assert_exit_code(0);
    let expected = "specs[2].rate: unlike kperf-host, kperf would send at most 20 req/s";
    assert!(output.stderr.contains(expected), "{}", output.stderr);
    assert!(
        !output.stderr.contains("specs[1].rate"),
        "{}",
        output.stderr
    );
}

/// Runs a test with these steps, which may create pods, on a small simulator. Returns its output.
fn run_steps(steps: &[&str], exit_code: i32) -> String {
    let kperf = kperf!();
    let tuning = "tuningSets: [{name: q, qpsLoad: {qps: 50}}, {name: late, initialDelay: 300ms, qpsLoad: {qps: 50}}]";
    let config = format!("name: t\n{tuning}\nsteps:\n- {}\n", steps.join("\n- "));
    kperf.write("config.yaml", &config);
    kperf.write(
        "pod.yaml",
        "apiVersion: v1\nkind: Pod\nmetadata: {labels: {a: b}}\nspec: {containers: [{name: c, image: i}]}\n",
    );
    kperf.write(
        "map.yaml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {resourceVersion: '{{.Version}}'}\n",
    );
    kperf.write(
        "job.yaml",
        "apiVersion: batch/v1\nkind: Job\nmetadata: {labels: {a: b}}\n\
         spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: i}]}}}\n",
    );
    kperf.write(
        "service.yaml",
        "apiVersion: v1\nkind: Service\nmetadata: {labels: {a: b}}\nspec: {ports: [{port: 80}]}\n",
    );
    kperf.write("unknown.yaml", "apiVersion: example.com/v1\nkind: Widget\n");
    let run = [
        "run",
        "config.yaml",
        "--sim",
        "nodes=2,pods=10",
        "--allow",
        "sleep",
        "--lenient",
    ];
    kperf.run(&run).assert_exit_code(exit_code).text()
}

const TWO_PODS: &str = "phases: [{namespaceRange: {min: 1, max: 1}, replicasPerNamespace: 2, tuningSet: q, \
                        objectBundle: [{basename: p, objectTemplatePath: pod.yaml}]}]";

/// As in ClusterLoader2's `wait_for_conditions.go`.
#[test]
fn wait_for_generic_objects_honours_namespace_range_and_first_matching_condition() {
    let wait = |identifier: &str, params: &str| {
        format!(
            "measurements: [{{method: WaitForGenericK8sObjects, identifier: {identifier}, params: {{objectVersion: v1, \
             objectResource: pods, labelSelector: a=b, minDesiredObjectCount: 2, {params}}}}}]"
        )
    };
    let all_namespaces = "timeout: 1m, namespaceRange: {allNamespaces: true, min: 5, max: 6}";
    let ready = wait(
        "ready",
        &format!("{all_namespaces}, successfulConditions: [Ready=True]"),
    );
    // The simulator lists `PodScheduled` before `Ready`.
    let both = "successfulConditions: [Ready=True], failedConditions: [PodScheduled=True]";
    let both = wait("both", &format!("{all_namespaces}, {both}"));
    let empty = "timeout: 0s, namespaceRange: {prefix: '', min: 0, max: 0, AllNamespaces: true}";
    let (none, empty) = (wait("none", "timeout: 0s"), wait("empty", empty));
    let stdout = run_steps(&[TWO_PODS, &ready, &both, &none, &empty], 3);
    assert!(!stdout.contains("- ready:"), "{stdout}");
    for identifier in ["none:", "empty:"] {
        let (_, message) = stdout.split_once(identifier).expect(&stdout);
        assert!(
            message.contains("cluster-scoped pods: 0 found"),
            "{identifier} {stdout}"
        );
    }
    for expected in [
        "both: pods: 2 failed, which exceeds",
        "params.namespaceRange.AllNamespaces",
    ] {
        assert!(stdout.contains(expected), "{expected}: {stdout}");
    }
}

/// The first command must not delay the timeout of the second.
#[test]
fn concurrent_exec_measurements_time_out_independently() {
    let step = "measurements: [{method: Exec, identifier: long, params: {command: [sleep, 2]}}, \
                {method: Exec, identifier: late, params: {command: [sleep, 1.9], timeout: 1ms}}]";
    let stdout = run_steps(&[step], 3);
    assert!(stdout.contains("`sleep 1.9` failed"), "{stdout}");
}

#[test]
fn threshold_or_wait_that_matches_nothing_is_inconclusive() {
    let controlled = "WaitForControlledPodsRunning";
    let wait_for = |kind: &str, version: &str| {
        format!("kind: {kind}, apiVersion: {version}, operationTimeout: 1s")
    };
    let (jobs, daemon_sets) = (
        wait_for("Job", "batch/v1"),
        wait_for("DaemonSet", "apps/v1"),
    );
    for (method, params, label, reason) in [
        ("PodStartupLatency", "threshold: 1h", "b", None),
        (
            "PodStartupLatency",
            "threshold: 1h",
            "typo",
            Some("matched no new object"),
        ),
        ("WaitForFinishedJobs", "timeout: 1m", "b", None),
        (
            "WaitForFinishedJobs",
            "timeout: 1s",
            "typo",
            Some("matched no Job"),
        ),
        (controlled, &jobs, "typo", Some("matched no Job")),
        // The test creates no DaemonSet, so the wait expects none.
        (controlled, &daemon_sets, "b", None),
    ] {
        let [start, gather] = ["start", "gather"].map(|action| {
            format!("measurements: [{{method: {method}, identifier: p, params: {{action: {action}, labelSelector: a = {label}, {params}}}}}]")
        });
        let template = if method == "PodStartupLatency" {
            "pod.yaml"
        } else {
            "job.yaml"
        };
        let create = TWO_PODS.replace("pod.yaml", template);
        let text = run_steps(
            &[&start, &create, &gather],
            if reason.is_some() { 3 } else { 0 },
        );
        let text = Vec::from_iter(text.split_whitespace()).join(" ");
        let is_reported = |reason| text.contains(reason) && text.contains("RESULT: INCONCLUSIVE");
        assert!(reason.is_none_or(is_reported), "{text}");
    }
}

#[test]
fn wait_for_services_that_matches_nothing_is_inconclusive() {
    let create = TWO_PODS.replace("pod.yaml", "service.yaml");
    for (label, exit_code) in [("b", 0), ("typo", 3)] {
        let [start, wait] = ["start", "waitForReady"].map(|action| {
            format!("measurements: [{{method: ServiceCreationLatency, identifier: s, params: {{action: {action}, labelSelector: a = {label}, waitTimeout: 3s}}}}]")
        });
        let text = run_steps(&[&start, &create, &wait], exit_code);
        assert_eq!(text.contains("INCONCLUSIVE"), exit_code == 3, "{text}");
    }
}

#[test]
fn unsupported_criteria_are_rejected_unless_skipped() {
    let kperf = kperf!();
    kperf.write(
        "config.yaml",
        "name: t\nchaosMonkey: {nodeFailure: {failureRate: 1} }\nsteps:\n- measurements:\n\
         \x20 - {method: NodeHealthTracker, identifier: nodes, params: {action: start} }\n\
         \x20 - {method: CPUProfile, identifier: profile, params: {action: start} }\n",
    );
    let skip = r#"skipMeasurements=["ChaosMonkey","NodeHealthTracker"]"#;
    for command in [
        &["validate", "config.yaml"][..],
        &["run", "config.yaml", "--sim"],
    ] {
        let text = kperf.run(command).assert_exit_code(2).text();
        assert!(text.contains(skip), "{text}");
    }
    for skip in [skip, r#"skipMeasurements=["ChaosMonkey","nodes"]"#] {
        let output = kperf.run(&["run", "config.yaml", "--sim", "--set", skip]);
        output
            .assert_exit_code(0)
            .assert_stderr_contains(&["NodeHealthTracker nodes is skipped"]);
    }
}

/// ClusterLoader2's `CreateObject` and `getReplicaCountOfNewObject` allow both cases.
#[test]
fn existing_objects_and_unknown_kinds_do_not_fail_step() {
    let phase = |replicas: u32, object: &str| {
        format!(
            "{{namespaceRange: {{min: 1, max: 1}}, replicasPerNamespace: {replicas}, tuningSet: q, objectBundle: [{object}]}}"
        )
    };
    let pod = |name: &str| format!("{{basename: {name}, objectTemplatePath: pod.yaml}}");
    let unknown = "{basename: w, objectTemplatePath: unknown.yaml, listUnknownObjectOptions: {}}";
    let twice = phase(1, &[pod("twice"), pod("twice")].join(", "));
    let mixed = [phase(0, &pod("p")), twice, phase(0, unknown)].join(", ");
    run_steps(&[TWO_PODS, &format!("phases: [{mixed}]")], 0);
}

/// Both errors have status 409, and the host keeps only 20 error messages.
#[test]
fn already_exists_errors_do_not_hide_conflicts() {
    let phase = |replicas: u32, objects: &[(&str, &str)]| {
        let objects = objects.iter().map(|(name, version)| {
            format!("{{basename: {name}, objectTemplatePath: map.yaml, templateFillMap: {{Version: '{version}'}}}}")
        });
        format!(
            "{{namespaceRange: {{min: 1, max: 1}}, replicasPerNamespace: {replicas}, tuningSet: q, objectBundle: [{}]}}",
            objects.collect::<Vec<_>>().join(", ")
        )
    };
    let create = format!("phases: [{}]", phase(1, &[("stale", "")]));
    let patch = phase(1, &[("stale", "1")]).replace("tuningSet: q", "tuningSet: late");
    let mixed = format!("phases: [{}, {patch}]", phase(1, &[("same", ""); 25]));
    let stdout = run_steps(&[&create, &mixed], 3);
    assert!(stdout.contains("1 of 27 operations failed"), "{stdout}");
    assert!(stdout.contains("cannot be fulfilled"), "{stdout}");
}

/// ClusterLoader2's `scheduling_throughput.go` counts the existing pods, starting from 0.
#[test]
fn scheduling_throughput_is_increase_in_scheduled_pods() {
    let throughput = |params: &str| {
        format!(
            "measurements: [{{method: SchedulingThroughput, identifier: t, params: {{labelSelector: a=b, \
             measurmentInterval: 1000s, {params}}}}}]"
        )
    };
    let running = |pods: u32| {
        format!(
            "measurements: [{{method: WaitForRunningPods, identifier: w, params: {{labelSelector: a=b, \
             desiredPodCount: {pods}, timeout: 1m}}}}]"
        )
    };
    let start = throughput("action: start");
    let gather = throughput("action: gather, threshold: 1");
    let one_pod = TWO_PODS.replace("Namespace: 2", "Namespace: 1");
    let steps = [
        TWO_PODS,
        &running(2),
        &start,
        &one_pod,
        &running(1),
        &gather,
    ];
    let stdout = run_steps(&steps, 3);
    assert!(stdout.contains(" 0.001 pods/s"), "{stdout}");
    assert!(stdout.contains("the incomplete last interval"), "{stdout}");
}

/// Starts a mock Prometheus that returns a p99 of 2 s for every query. Returns its URL.
fn prometheus_with_2s_p99() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let body = r#"{"status":"success","data":{"resultType":"vector","result":[{"metric":{"quantile":"0.99"},"value":[1,"2"]}]}}"#;
    let response = format!(
        "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            stream.read_exact(&mut [0]).ok();
            stream.write_all(response.as_bytes()).ok();
            io::copy(&mut stream, &mut io::sink()).ok();
        }
    });
    url
}

/// As in ClusterLoader2's `network_programming.go`, `nodelocaldns_latency_prometheus.go` and
/// `metrics_server_prometheus.go`.
#[test]
fn reads_latency_thresholds_from_start_or_gather_like_clusterloader2() {
    let (network, dns) = ("NetworkProgrammingLatency", "NodeLocalDNSLatencyPrometheus");
    let strict = "threshold: 1s, enableViolations: true";
    let lax = "threshold: 30s, enableViolations: true";
    // Method, parameters of `start` and of `gather`, and whether the test fails.
    let cases = [
        (network, strict, lax, true),
        (network, lax, strict, false),
        (network, "threshold: 1s", strict, false),
        (network, strict, "threshold: 1s", false),
        (network, "enableViolations: true", lax, true),
        (dns, lax, strict, true),
        (dns, strict, "Threshold: 1s, enableViolations: true", false),
        ("MetricsServerPrometheus", strict, strict, false),
    ];
    let mut config = "name: t\nsteps:\n".to_owned();
    for (index, (method, start, gather, _)) in cases.iter().enumerate() {
        for (action, params) in [("start", start), ("gather", gather)] {
            config.push_str(&format!(
                "- measurements: [{{method: {method}, identifier: case{index}, params: {{action: {action}, {params}}}}}]\n"
            ));
        }
    }
    let kperf = kperf!();
    kperf.write("config.yaml", &config);
    let url = prometheus_with_2s_p99();
    let run = [
        "run",
        "config.yaml",
        "--sim",
        "--prometheus",
        &url,
        "--output",
        "junit=j.xml",
        "--lenient",
    ];
    let stdout = kperf.run(&run).assert_exit_code(3).stdout;
    assert!(stdout.contains("params.Threshold"), "{stdout}");
    let junit = fs::read_to_string(kperf.path("j.xml")).unwrap();
    for (index, (.., fails)) in cases.into_iter().enumerate() {
        let name = format!("- case{index}\"");
        let mut calls = junit.split("<testcase").filter(|case| case.contains(&name));
        let failed = calls.any(|case| case.contains("<failure"));
        assert_eq!(failed, fails, "case {index}: {junit}");
    }
}
