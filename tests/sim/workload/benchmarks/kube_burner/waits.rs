//! Waits that pass in kube-burner although their objects are absent or have failed.

use std::time::Duration;

use kperf_tests::report_assertions::{finding, metric};
use serde_json::{Value, json};

use super::{CRD, DEPLOYMENT, Fixture};

/// The simulator has no controller for this group, so the pods are never created.
const UNMANAGED_SET: &str = "apiVersion: example.com/v1\nkind: StatefulSet\nmetadata: {name: s}\n\
    spec: {replicas: 3, template: {metadata: {labels: {app: x}}}}\n";

const VM: &str = "apiVersion: kubevirt.io/v1\nkind: VirtualMachine\nmetadata: {name: vm}\n\
    spec: {running: true, template: {spec: {domain: {devices: {}}}}}\n";

fn crd(group: &str, kind: &str) -> String {
    let names = CRD
        .replace("thing", &kind.to_lowercase())
        .replace("Thing", kind);
    names.replace("example.com", group)
}

/// A create job that waits for the pods with the label `app`.
fn job_that_waits_for_pods(templates: &[&str], app: &str, timeout: &str) -> Value {
    let wait_options = json!({"kind": "Pod", "labelSelector": {"app": app}});
    let objects = (templates.iter())
        .map(|template| json!({"objectTemplate": template, "waitOptions": wait_options}));
    json!({"name": "web", "namespace": "n", "preLoadImages": false, "maxWaitTimeout": timeout,
        "objects": Vec::from_iter(objects)})
}

#[test]
fn wait_for_pods_includes_those_that_do_not_exist_yet() {
    let crd = crd("example.com", "StatefulSet");
    let fixture = Fixture::new(&[("crd.yml", &crd), ("set.yml", UNMANAGED_SET)]);
    let define = json!({"name": "define", "objects": [{"objectTemplate": "crd.yml"}]});
    let job = job_that_waits_for_pods(&["set.yml"], "x", "1s");
    fixture
        .run(json!({"jobs": [define, job]}), &[])
        .assert_exit_code(3);
    assert_eq!(
        finding(&fixture.report(), "wait-timeout"),
        Some("timed out after 1 s: 0 of 3 Pod objects were ready, and 3 had not been created")
    );
}

/// The ReplicaSet of a Deployment has the run's labels too, but asks for the same pods.
#[test]
fn wait_for_pods_counts_each_owner_once() {
    let set = DEPLOYMENT
        .replace("Deployment", "ReplicaSet")
        .replace("name: d,", "name: r,");
    let fixture = Fixture::new(&[("d.yml", DEPLOYMENT), ("r.yml", &set)]);
    let job = job_that_waits_for_pods(&["d.yml", "r.yml", "pod.yml"], "x", "1m");
    fixture.run(json!({"jobs": [job]}), &[]).assert_exit_code(0);
}

#[test]
fn wait_expects_no_pods_of_owners_that_are_deleted() {
    let fixture = Fixture::new(&[("d.yml", DEPLOYMENT)]);
    let job = job_that_waits_for_pods(&["d.yml"], "x", "1m");
    let deployments =
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "labelSelector": {"tier": "front"}});
    let delete = json!({"name": "remove", "jobType": "delete", "objects": [deployments]});
    let config = json!({"global": {"waitWhenFinished": true}, "jobs": [job, delete]});
    fixture.run(config, &[]).assert_exit_code(0);
}

#[test]
fn wait_that_matches_nothing_is_inconclusive_unless_it_expects_nothing() {
    let scaled_down = DEPLOYMENT.replace("spec: {selector", "spec: {replicas: 0, selector");
    let fixture = Fixture::new(&[("d.yml", &scaled_down)]);
    let job = job_that_waits_for_pods(&["d.yml"], "x", "1m");
    fixture.run(json!({"jobs": [job]}), &[]).assert_exit_code(0);
    let job = job_that_waits_for_pods(&["d.yml"], "misspelled", "1s");
    fixture.run(json!({"jobs": [job]}), &[]).assert_exit_code(3);
    fixture.assert_inconclusive("web: wait for Pod: no Pod matches");
    fixture.assert_inconclusive(",app=misspelled`");
}

/// The test acts as the operator, and creates the awaited pod only once the wait has begun.
#[test]
fn wait_gives_an_operator_time_to_create_its_first_object() {
    let fixture = Fixture::new(&[]);
    let job = job_that_waits_for_pods(&["cm.yml"], "x", "1m");
    fixture
        .kperf
        .write("jobs.yml", &json!({"jobs": [job]}).to_string());
    let run = [
        "run",
        "jobs.yml",
        "--kubeconfig",
        fixture.server.kubeconfig(),
    ];
    let mut running = fixture.kperf.start(&run);
    running.wait_for_stderr("wait for Pod to be ready");
    let client = fixture.client();
    let owner = client
        .get("/api/v1/namespaces/n-0/configmaps/cm-0")
        .unwrap()
        .json();
    let run_id = &owner["metadata"]["labels"]["kube-burner.io/runid"];
    let pod = json!({"metadata": {"name": "p", "labels": {"app": "x", "kube-burner.io/runid": run_id}},
        "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let response = client.post("/api/v1/namespaces/default/pods", &pod);
    response.unwrap().error_for_status().unwrap();
    running.wait().assert_exit_code(0);
}

/// Runs a migration, and ends it as KubeVirt does. The simulator does not migrate.
fn migrate(has_failed: bool) -> (Option<f64>, Value) {
    let crd = crd("kubevirt.io", "VirtualMachineInstanceMigration");
    let fixture = Fixture::new(&[("crd.yml", &crd), ("vm.yml", VM)]);
    let objects = json!([{"objectTemplate": "crd.yml"}, {"objectTemplate": "vm.yml"}]);
    let create = json!({"name": "make", "namespace": "n", "namespacedIterations": false, "objects": objects});
    let object = json!({"kubeVirtOp": "migrate", "labelSelector": {"kube-burner.io/job": "make"}});
    let migrate =
        json!({"name": "move", "jobType": "kubevirt", "maxWaitTimeout": "1m", "objects": [object]});
    let state =
        json!({"completed": true, "failed": has_failed, "endTimestamp": "2999-01-01T00:00:00Z"});
    let (patch, client) = (
        json!({"status": {"migrationState": state}}),
        fixture.client(),
    );
    std::thread::scope(|scope| {
        let run = scope.spawn(|| fixture.run(json!({"jobs": [create, migrate]}), &[]));
        while !run.is_finished() {
            // The request fails until the instance exists.
            let path = "/apis/kubevirt.io/v1/namespaces/n/virtualmachineinstances/vm";
            client.merge_patch(path, &patch).unwrap();
            std::thread::sleep(Duration::from_millis(100));
        }
        run.join()
            .unwrap()
            .assert_exit_code(if has_failed { 3 } else { 0 });
    });
    let report = fixture.report();
    (metric(&report, "job_problems", &[("job", "move")]), report)
}

#[test]
fn failed_migration_fails_the_run() {
    let (problems, report) = migrate(true);
    assert_eq!(problems, Some(1.0));
    let error = finding(&report, "operation-failed").unwrap();
    assert!(
        error.contains("failed for 1 of 1 VirtualMachineInstance objects")
            && error.ends_with("n/vm"),
        "{error}"
    );
}

#[test]
fn completed_migration_passes() {
    assert_eq!(migrate(false).0, Some(0.0));
}
