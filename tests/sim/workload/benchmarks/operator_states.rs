//! The forms of a state in operator files, against objects whose status is known.

use kperf_tests::{kperf, report_assertions::distribution, widget_controller::Behaviour};
use serde_json::{Value, json};

use super::operator_benchmark::{Testbed, assert_all_delayed};

/// Runs a file with one object for each class, and returns the report. The classes are named `c0`, `c1` and so on.
#[track_caller]
fn run(mut file: Value, classes: &[Value], exit_code: i32) -> Value {
    let named = classes.iter().enumerate().map(|(index, keys)| {
        let mut class = keys.clone();
        class["name"] = format!("c{index}").into();
        class["variables"] = json!({"class": class["name"]});
        class
    });
    (file["classes"], file["count"]) = (named.collect(), classes.len().into());
    (file["operator"], file["rate"]) = ("states".into(), 0.into());
    file["timeout"] = if exit_code == 0 { "1m" } else { "10s" }.into();
    let kperf = kperf!();
    kperf.write("o.yaml", &file.to_string());
    kperf
        .run(&["run", "o.yaml", "--sim", "--output=json=r.json"])
        .assert_exit_code(exit_code);
    kperf.json("r.json")
}

/// Without a status subresource, each object has the status of its manifest.
fn fixed_status() -> Value {
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let crd = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "apps.example.com"},
        "spec": {
            "group": "example.com", "scope": "Namespaced", "names": {"plural": "apps", "kind": "App"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    });
    let conditions = json!([
        {"type": "Synced", "status": "True"}, {"type": "Healthy", "status": "False", "reason": "Degraded"},
    ]);
    json!({"setup": [{"manifest": crd}], "manifest": {
        "apiVersion": "example.com/v1", "kind": "App", "metadata": {"name": "$class-$index"},
        "status": {"conditions": conditions, "phase": "Running", "ready": false, "urls": [], "version": "1.30"},
    }})
}

fn deployment() -> Value {
    let labels = json!({"app": "$class-$index"});
    json!({
        "ready": {"condition": "Available"},
        "update": {"spec": {"template": {"metadata": {"annotations": {"a": "b"}}}}},
        "manifest": {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "$class-$index"}, "spec": {
            "replicas": 1, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "pause"}]}},
        }},
    })
}

fn revision(number: u64) -> Value {
    json!({
        "child": {"apiVersion": "apps/v1", "kind": "ReplicaSet"},
        "field": "/metadata/annotations/deployment.kubernetes.io~1revision", "equals": number,
    })
}

/// Returns the number of latencies with this name in all classes.
fn count(report: &Value, name: &str) -> u64 {
    let distributions = report["distributions"].as_array().unwrap().iter();
    distributions
        .filter(|latency| latency["name"] == name)
        .filter_map(|latency| latency["times"]["count"].as_u64())
        .sum()
}

/// Asserts that the findings of each class contain its text.
#[track_caller]
fn assert_reasons(report: &Value, reasons: &[&str]) {
    let findings = report["findings"].as_array().unwrap();
    for (index, reason) in reasons.iter().enumerate() {
        let class = format!("class c{index}: ");
        let mut messages = findings
            .iter()
            .filter_map(|finding| finding["message"].as_str());
        assert!(
            messages.any(|message| message.contains(&class) && message.contains(reason)),
            "{class}{reason}: {findings:#?}"
        );
    }
}

#[test]
fn states_that_hold_are_reached() {
    let (synced, healthy) = (
        json!({"condition": "Synced"}),
        json!({"condition": "Healthy"}),
    );
    let classes = [
        json!({"ready": [synced, {"field": "/status/phase"}]}),
        json!({"ready": {"anyOf": [healthy, {"field": "/status/version", "equals": "1.30"}]}}),
        json!({"ready": [{"field": "/metadata/uid"}, {"field": "/status/operation", "absent": true}, {"condition": "Stalled", "absent": true}]}),
        json!({"ready": [{"field": "/status/ready", "absent": false}, {"field": "/status/ready", "equals": false}]}),
        json!({"ready": {"condition": "SYNCED"}}),
        json!({"ready": synced, "failed": [{"field": "/status/ready"}, {"allOf": [synced, healthy]}]}),
        json!({"ready": synced, "milestones": [
            {"name": "met", "allOf": [synced, {"anyOf": [healthy, synced]}]},
            {"name": "unmet", "allOf": [synced, healthy]},
        ]}),
    ];
    let report = run(fixed_status(), &classes, 0);
    assert_eq!(count(&report, "create_to_ready"), classes.len() as u64);
    assert_eq!(count(&report, "create_to_met"), 1);
    assert_eq!(count(&report, "create_to_unmet"), 0);
}

#[test]
fn rejects_a_ready_that_cannot_show_the_work_of_a_controller() {
    let kperf = kperf!();
    let absent = json!({"condition": "Progressing", "absent": true});
    let idle = json!({"condition": "Progressing", "equals": false});
    let filter = json!({"field": "/status/conditions[?(@.type=='Available')]/status"});
    let check = |ready: &Value, command: &[&str], exit_code| {
        let mut file = deployment();
        (file["operator"], file["ready"]) = ("states".into(), ready.clone());
        file["variables"] = json!({"class": "a"});
        kperf.write("o.yaml", &file.to_string());
        let text = kperf.run(command).assert_exit_code(exit_code).text();
        Vec::from_iter(text.split_whitespace()).join(" ")
    };
    let validate = ["validate", "o.yaml"];
    for (ready, message) in [
        (json!({"anyOf": [idle, absent]}), "without a controller"),
        (json!([{"field": "/spec"}, absent]), "without a controller"),
        (filter, "JSONPath filters are not supported"),
    ] {
        for command in [&validate[..], &["run", "o.yaml", "--sim"]] {
            let text = check(&ready, command, 2);
            assert!(text.contains(message), "{text}");
        }
    }
    for ready in [
        json!([{"field": "/status/observedGeneration"}, absent]),
        json!({"field": "/spec/replicas", "absent": true}),
        json!({"child": {"apiVersion": "v1", "kind": "Pod"}, "allOf": [absent]}),
    ] {
        check(&ready, &validate, 0);
    }
}

#[test]
fn messages_name_the_part_of_a_state_that_decides() {
    let (synced, healthy) = (
        json!({"condition": "Synced"}),
        json!({"condition": "healthy"}),
    );
    let running = json!({"field": "/status/phase", "equals": "Running"});
    let (classes, reasons): (Vec<_>, Vec<_>) = [
        (
            json!({"ready": [synced, healthy]}),
            "create: `classes[0].ready[1]` does not hold: c0-0 has condition Healthy False (Degraded)",
        ),
        (
            json!({"ready": {"anyOf": [healthy, {"field": "/status/missing"}]}}),
            "(Degraded); `classes[1].ready.anyOf[1]` does not hold: c1-0 has no /status/missing",
        ),
        (json!({"ready": {"field": "/status/ready"}}), "has /status/ready false"),
        (json!({"ready": {"field": "/status/urls"}}), "has /status/urls []"),
        (
            json!({"ready": {"field": "/status/phase", "absent": true}}),
            "has /status/phase \"Running\"",
        ),
        (
            json!({"ready": synced, "failed": [healthy, running]}),
            "failed before they were ready: c5-0 has /status/phase",
        ),
        (
            json!({"ready": synced, "failed": {"anyOf": [healthy, running]}}),
            "failed before they were ready: `classes[6].failed.anyOf[1]` holds",
        ),
    ]
    .into_iter()
    .unzip();
    let report = run(fixed_status(), &classes, 3);
    assert_eq!(count(&report, "create_to_ready"), 0);
    assert_reasons(&report, &reasons);
}

#[test]
fn list_combines_an_object_and_its_children() {
    let pod = json!({"child": {"apiVersion": "v1", "kind": "Pod"}, "allOf": [{"condition": "Ready"}, {"field": "/spec/nodeName"}]});
    let available = json!({"condition": "Available"});
    let observed = json!({"field": "/status/observedGeneration", "equals": 2});
    let classes = [
        json!({"ready": [available, revision(1)], "updated": [revision(2), observed]}),
        json!({"ready": [pod, available, revision(1)]}),
    ];
    let report = run(deployment(), &classes, 0);
    assert_eq!(count(&report, "update_to_reconciled"), 2);
}

#[test]
fn list_must_hold_at_one_time_and_for_one_child() {
    let unready = json!({"field": "/status/readyReplicas", "absent": true});
    let classes = [
        json!({"ready": [unready, {"field": "/status/readyReplicas"}]}),
        json!({"ready": [{"condition": "Available"}, revision(2)]}),
        json!({"ready": {"field": "/metadata/uid"}, "updated": [revision(1), revision(2)]}),
    ];
    let mut file = deployment();
    // In a flow, the update of an object does not wait for the other classes.
    file["lifetime"] = 0.into();
    let report = run(file, &classes, 3);
    assert_eq!(count(&report, "create_to_ready"), 1);
    assert_eq!(count(&report, "update_to_reconciled"), 0);
    let reasons = [
        "`classes[0].ready[0]` does not hold",
        "`classes[1].ready[1]` does not hold: the ReplicaSet of c1-0",
        "were not reconciled",
    ];
    assert_reasons(&report, &reasons);
}

#[test]
fn update_waits_for_the_generation_of_a_condition_in_any_case() {
    let mut testbed = Testbed::new();
    let _controller = testbed.start_controller(Behaviour::GenerationInCondition);
    testbed.file["ready"] = json!({"anyOf": [{"condition": "Suspended"}, {"condition": "ready"}]});
    let (_, report) = testbed.run("run", &[], 0);
    assert_all_delayed(&report, testbed.file["count"].as_u64().unwrap());
}

#[test]
fn update_that_changes_a_value_of_ready_suggests_updated() {
    let mut testbed = Testbed::new();
    let _controller = testbed.start_controller(Behaviour::GenerationInCondition);
    testbed.file["manifest"]["spec"]["size"] = 1.into();
    testbed.file["update"] = json!({"spec": {"size": 2}});
    testbed.file["ready"] = json!([{"condition": "Ready"}, {"field": "/spec/size", "equals": 1}]);
    let (_, report) = testbed.run("run", &["--set=count=1", "--set=timeout=10s"], 3);
    let findings = report["findings"].to_string();
    for expected in [
        "observedGeneration 2 in condition Ready",
        "set `updated` if",
    ] {
        assert!(findings.contains(expected), "{findings}");
    }
}

#[test]
fn template_waits_for_its_rollout() {
    let kperf = kperf!();
    kperf.run(&["new", "operator"]).assert_exit_code(0);
    let roll_out = |flags: &[&str], exit_code| {
        let run = ["run", "operator.yaml", "--sim", "--output=json=r.json"];
        // The template's thresholds would assert speed.
        let keys = ["--set=count=2", "--set=replicas=1", "--set=thresholds=[]"];
        kperf
            .run(&[&run[..], &keys, flags].concat())
            .assert_exit_code(exit_code);
        kperf.json("r.json")
    };
    let report = roll_out(&[], 0);
    assert_eq!(count(&report, "update_to_reconciled"), 2);
    let unschedulable = "--set=update.spec.template.spec.nodeSelector.pool=missing";
    // The timeout applies to the creates too, whose pods must start.
    let report = roll_out(&[unschedulable, "--set=timeout=10s"], 3);
    assert_eq!(count(&report, "create_to_ready"), 2);
    assert_eq!(distribution(&report, "update_to_reconciled")["missing"], 2);
    let findings = report["findings"].to_string();
    assert!(findings.contains("`ready[1]` does not hold"), "{findings}");
}
