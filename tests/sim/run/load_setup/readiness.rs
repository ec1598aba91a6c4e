//! Waits for the objects of a set-up, and the causes that a failed wait names.

use serde_json::{Value, json};

use super::{CRD, Fixture, GET_VERSION};

#[test]
fn waits_until_objects_are_ready() {
    let fixture = Fixture::start();
    let run = |node_selector: Value, keys: &str| {
        let labels = json!({"app": "web"});
        let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {
            "replicas": 2, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"nodeSelector": node_selector, "containers": [{"name": "c", "image": "pause"}]}},
        }});
        fixture.write_profile(
            &format!("[{{manifest: {deployment}, {keys}}}]"),
            "total: 1",
            GET_VERSION,
        );
        fixture.cli().run("run profile.yaml")
    };
    for ready in [
        "true",
        "{condition: Available}",
        "{field: '/status/conditions/[type=Available]/status', equals: 'True'}",
    ] {
        run(json!({}), &format!("ready: {ready}")).assert_exit_code(0);
        run(
            json!({"pool": "missing"}),
            &format!("ready: {ready}, timeout: 100ms"),
        )
        .assert_exit_code(1)
        .assert_stderr_contains(&["setup[0].manifest", "Deployment web is not ready"]);
    }
    fixture.assert_no_leftovers();
}

#[test]
fn unreconciled_custom_resource_is_not_ready() {
    let fixture = Fixture::start();
    // Without a status subresource, the manifest's status is stored.
    let schema = "x-kubernetes-preserve-unknown-fields: true, properties";
    fixture
        .kperf
        .write("crd.yaml", &CRD.replace("properties", schema));
    let run = |status: Value| {
        let widget = json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "w"}, "status": status});
        let setup =
            format!("[{{file: crd.yaml}}, {{manifest: {widget}, ready: true, timeout: 1ms}}]");
        fixture.write_profile(&setup, "total: 1", GET_VERSION);
        fixture.cli().run("run profile.yaml")
    };
    let condition = |name: &str, status: &str| {
        json!({"observedGeneration": 1, "conditions": [
            {"type": "Ready", "status": "True"},
            {"type": name, "status": status, "reason": "BadUrl", "message": "no such host"},
        ]})
    };
    run(condition("Stalled", "False")).assert_exit_code(0);
    for (status, reason) in [
        (
            json!({"observedGeneration": -1}),
            "observedGeneration is -1",
        ),
        (
            json!({"observedGeneration": "0"}),
            "observedGeneration is 0",
        ),
        (condition("Reconciling", "True"), "Reconciling is True"),
        (
            condition("Stalled", "True"),
            "Stalled is True: BadUrl: no such host",
        ),
    ] {
        run(status)
            .assert_exit_code(1)
            .assert_stderr_contains(&[reason]);
    }
}

#[test]
fn waits_for_each_form_of_a_state() {
    let fixture = Fixture::start();
    let schema = "x-kubernetes-preserve-unknown-fields: true, properties";
    fixture
        .kperf
        .write("crd.yaml", &CRD.replace("properties", schema));
    let run = |ready: &str| {
        let status =
            "{ready: false, version: '1.30', conditions: [{type: Synced, status: 'True'}]}";
        let widget = format!(
            "{{apiVersion: example.com/v1, kind: Widget, metadata: {{name: w}}, status: {status}}}"
        );
        let setup =
            format!("[{{file: crd.yaml}}, {{manifest: {widget}, ready: {ready}, timeout: 1ms}}]");
        fixture.write_profile(&setup, "total: 1", GET_VERSION);
        fixture.cli().run("run profile.yaml")
    };
    run(
        "[{condition: synced}, {field: /status/error, absent: true}, {field: /status/ready, absent: false},
        {anyOf: [{condition: Healthy}, {field: /status/version, equals: 1.30}]}]",
    )
    .assert_exit_code(0);
    run(
        "[{condition: Synced}, {field: /status/version, absent: true}, {anyOf: [{condition: Healthy}, {field: /status/ready}]}]",
    )
    .assert_exit_code(1)
    .assert_stderr_contains(&[
        "is not ready: /status/version exists; the condition Healthy is not True; /status/ready is false or empty",
    ]);
    run("{anyOf: [{condition: Synced, equals: Done}]}")
        .assert_exit_code(2)
        .assert_stderr_contains(&["setup[1].ready.anyOf[0].equals"]);
    run(r#"{field: '/status/conditions[?(@.type=="Synced")]/status'}"#)
        .assert_exit_code(2)
        .assert_stderr_contains(&["setup[1].ready.field: JSONPath filters are not supported"]);
}

#[test]
fn custom_resource_waits_for_a_status_if_it_has_that_subresource() {
    let fixture = Fixture::start();
    let write = |crd: &str, group: &str, timeout: &str| {
        let crd = crd.replace(
            "properties",
            "x-kubernetes-preserve-unknown-fields: true, properties",
        );
        fixture
            .kperf
            .write("crd.yaml", &crd.replace("example.com", group));
        let widget = format!(
            "{{apiVersion: {group}/v1, kind: Widget, metadata: {{name: w, namespace: default}}}}"
        );
        let setup = format!(
            "[{{file: crd.yaml}}, {{manifest: {widget}, ready: true, timeout: {timeout}}}]"
        );
        fixture.write_profile(&setup, "total: 1", GET_VERSION);
    };
    write(CRD, "example.com", "1ms");
    fixture.cli().run("run profile.yaml").assert_exit_code(0);

    let crd = CRD.replace(
        "served: true",
        "served: true\n      subresources: {status: {}}",
    );
    for group in ["example.com", "gateway.networking.k8s.io"] {
        write(&crd, group, "1ms");
        fixture
            .cli()
            .run("run profile.yaml")
            .assert_exit_code(1)
            .assert_stderr_contains(&[
                "no controller has written its status",
                "remove `ready: true`",
            ]);
    }

    write(&crd, "example.com", "1m");
    let kubeconfig = fixture.server.kubeconfig();
    let mut run = fixture
        .kperf
        .start(&["run", "profile.yaml", "--kubeconfig", kubeconfig]);
    let path = "/apis/example.com/v1/namespaces/default/widgets/w/status";
    kperf_tests::eventually("the Widget has a status", || {
        let patch = json!({"status": {"phase": "Active"}});
        let response = fixture.client.merge_patch(path, &patch).unwrap();
        response
            .error_for_status()
            .map(drop)
            .map_err(|error| error.to_string())
    });
    run.wait().assert_exit_code(0);
}

#[test]
fn unready_workload_names_the_problem_of_its_pod() {
    let fixture = Fixture::start();
    let labels = json!({"app": "web"});
    let pod = json!({"nodeSelector": {"pool": "missing"}, "containers": [{"name": "c", "image": "pause"}]});
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", "namespace": "default"},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}});
    fixture.write_profile(
        &format!("[{{manifest: {deployment}, ready: true, timeout: 4s}}]"),
        "total: 1",
        GET_VERSION,
    );
    let arguments = [
        "run",
        "profile.yaml",
        "--kubeconfig",
        fixture.server.kubeconfig(),
    ];
    let mut run = fixture.kperf.start(&arguments);
    let waiting = json!({"reason": "CrashLoopBackOff", "message": "back-off 10s"});
    let container = json!({"name": "c", "image": "pause", "imageID": "", "ready": false, "restartCount": 3,
        "state": {"waiting": waiting}, "lastState": {"terminated": {"exitCode": 2}}});
    let patch = json!({"status": {"phase": "Running", "containerStatuses": [container]}});
    let pods = "/api/v1/namespaces/default/pods";
    let name = kperf_tests::eventually("the Deployment has a pod", || {
        fixture.names(pods).pop().ok_or("no pod".to_owned())
    });
    let response = fixture
        .client
        .merge_patch(&format!("{pods}/{name}/status"), &patch);
    response.unwrap().error_for_status().unwrap();
    run.wait()
        .assert_exit_code(1)
        .assert_stderr_contains(&[&format!(
            "0 of 1 pods are ready; Pod/{name}: CrashLoopBackOff (exited with code 2; back-off 10s)"
        )]);
}

fn job_setup(mut spec: Value) -> String {
    spec["template"] = json!({"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "pause"}]}});
    let metadata = json!({"name": "init", "namespace": "default"});
    let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec});
    format!("[{{ready: true, manifest: {job}}}]")
}

#[test]
fn expired_job_is_ready() {
    let fixture = Fixture::start();
    let setup = job_setup(json!({"ttlSecondsAfterFinished": 0}));
    fixture.write_profile(&setup, "total: 1", GET_VERSION);
    fixture.cli().run("run profile.yaml").assert_exit_code(0);
    fixture.assert_no_leftovers();
}

#[test]
fn failed_job_fails_the_setup_with_its_reason() {
    let fixture = Fixture::start();
    fixture.write_profile(
        &job_setup(json!({"suspend": true})),
        "total: 1",
        GET_VERSION,
    );
    let mut run = fixture.kperf.start(&[
        "run",
        "profile.yaml",
        "--kubeconfig",
        fixture.server.kubeconfig(),
    ]);
    let path = "/apis/batch/v1/namespaces/default/jobs/init/status";
    let failed = json!({"type": "Failed", "status": "True", "reason": "DeadlineExceeded", "message": "too slow"});
    let patch = json!({"status": {"conditions": [failed]}});
    kperf_tests::eventually("the Job is marked as failed", || {
        let response = fixture.client.merge_patch(path, &patch).unwrap();
        response
            .error_for_status()
            .map(drop)
            .map_err(|error| error.to_string())
    });
    run.wait()
        .assert_exit_code(1)
        .assert_stderr_contains(&["Job init failed: DeadlineExceeded: too slow"]);
    fixture.assert_no_leftovers();
}
