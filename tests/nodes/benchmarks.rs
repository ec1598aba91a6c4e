//! Benchmarks whose pods are rejected, or whose image cannot be pulled.
//!
//! Each wait has a timeout of at least five minutes, so a run that does not fail early exceeds the test's own timeout.

use kperf_tests::{ChildProcess, Kperf, kperf, repo_root, report_assertions::finding};
use serde_json::{Value, json};

use crate::cluster::{self, images};

const MISSING_IMAGE: &str = "localhost/missing:1";
const POD_SECURITY_DENIAL: &str = "violates PodSecurity";
/// Part of the messages of both `ErrImagePull` and `ImagePullBackOff`.
const PULL_FAILURE: &str = "ImagePull";

/// A run in its own directory. The runs of a test are concurrent.
struct Run {
    kperf: Kperf,
    process: ChildProcess,
}

impl Run {
    fn start(kperf: Kperf, kubeconfig: &str, args: &[&str]) -> Self {
        let common = [
            "run",
            "--output",
            "json=report.json",
            "--kubeconfig",
            kubeconfig,
        ];
        let process = kperf.start(&[&common, args].concat());
        Self { kperf, process }
    }

    fn builtin_workload(kubeconfig: &str, settings: &[&str]) -> Self {
        let mut args = vec![
            "--plugin",
            "pod_startup_latency",
            "--set",
            "workload.pods=2",
        ];
        args.extend(settings.iter().flat_map(|setting| ["--set", setting]));
        Self::start(kperf!(), kubeconfig, &args)
    }

    fn clusterloader2(kubeconfig: &str, pod: &Value) -> Self {
        let kperf = kperf!();
        let example = repo_root().join("examples/workloads/clusterloader2/config.yaml");
        let config = std::fs::read_to_string(example).unwrap();
        kperf.write("config.yaml", &config.replace("120s", "10m"));
        let mut deployment = workload("Deployment", pod);
        deployment["metadata"]["labels"] = json!({"group": "test-deployment"});
        kperf.write("deployment.yaml", &deployment.to_string());
        Self::start(kperf, kubeconfig, &["config.yaml"])
    }

    /// `job` overrides the settings of the only job, whose name is also its namespace.
    fn kube_burner(
        kubeconfig: &str,
        name: &str,
        object: &Value,
        job: &Value,
        measurements: &[Value],
    ) -> Self {
        let kperf = kperf!();
        let mut settings = json!({
            "name": name, "namespace": name, "qps": 10, "burst": 10, "preLoadImages": false,
            "objects": [{"objectTemplate": "object.yml", "replicas": 1}],
        });
        settings
            .as_object_mut()
            .unwrap()
            .extend(job.as_object().unwrap().clone());
        let config =
            json!({"global": {"gc": true, "measurements": measurements}, "jobs": [settings]});
        // Indented JSON has no double braces, which would be template actions.
        kperf.write("config.yml", &format!("{config:#}"));
        kperf.write("object.yml", &format!("{object:#}"));
        Self::start(kperf, kubeconfig, &["config.yml"])
    }

    /// Asserts the exit code, and that the finding `code` has the `reason`.
    #[track_caller]
    fn assert_reports(mut self, exit_code: i32, code: &str, reason: &str) {
        let output = self.process.wait().assert_exit_code(exit_code);
        output.assert_stderr_contains(&[reason]);
        let report = self.kperf.json("report.json");
        assert!(finding(&report, "benchmark/pods-not-starting").is_some());
        let message = finding(&report, code).unwrap_or_default();
        assert!(message.contains(reason), "{code}: {:#}", report["findings"]);
    }

    #[track_caller]
    fn assert_fails_with(self, reason: &str) {
        self.assert_reports(3, "benchmark/failed", reason);
    }
}

fn unrestricted_pod() -> Value {
    json!({"containers": [{"name": "main", "image": images::PAUSE}]})
}

fn restricted_pod(image: &str) -> Value {
    json!({"containers": [{"name": "main", "image": image, "securityContext": {
        "runAsNonRoot": true,
        "allowPrivilegeEscalation": false,
        "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    }}]})
}

/// Returns a Deployment or a Job with one pod.
fn workload(kind: &str, pod: &Value) -> Value {
    let labels = json!({"group": "test-pod"});
    let mut object = json!({
        "apiVersion": "apps/v1", "kind": kind,
        "metadata": {"name": "workload"},
        "spec": {"template": {"metadata": {"labels": labels}, "spec": pod}},
    });
    if kind == "Job" {
        object["apiVersion"] = "batch/v1".into();
        object["spec"]["template"]["spec"]["restartPolicy"] = "Never".into();
    } else {
        object["spec"]["replicas"] = 1.into();
        object["spec"]["selector"] = json!({"matchLabels": labels});
    }
    object
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn rejected_pods_fail_only_the_runs_that_wait_for_them() {
    let cluster = cluster::restricted();
    let admin = cluster.kubeconfig();
    let rule = |group: &str, resources: &[&str]| json!({"apiGroups": [group], "resources": resources, "verbs": ["*"]});
    let rules = [
        rule("", &["namespaces", "nodes", "pods"]),
        rule("batch", &["jobs"]),
    ];
    let without_events = cluster.kubeconfig_with_rules("without-events", &rules, &[]);
    let job = workload("Job", &unrestricted_pod());
    let kube_burner = |kubeconfig: &str, settings: Value| {
        Run::kube_burner(
            kubeconfig,
            &cluster.unique_name("rejected"),
            &job,
            &settings,
            &[],
        )
    };

    let builtin = Run::builtin_workload(admin, &["workload.restricted=false"]);
    let clusterloader2 = Run::clusterloader2(admin, &unrestricted_pod());
    let from_events = kube_burner(admin, json!({}));
    let from_dry_run = kube_burner(&without_events, json!({}));
    let mut not_waiting = kube_burner(admin, json!({"waitWhenFinished": false, "jobPause": "8s"}));

    builtin.assert_fails_with(POD_SECURITY_DENIAL);
    clusterloader2.assert_fails_with(POD_SECURITY_DENIAL);
    from_events.assert_fails_with("FailedCreate (Error creating: pods");
    from_dry_run.assert_fails_with(POD_SECURITY_DENIAL);
    not_waiting.process.wait().assert_exit_code(0);
}

/// The conditions of the Deployments keep the message about the service account. There are more Deployments than event
/// lookups in a diagnosis.
#[test]
#[ignore = "needs a cluster with real nodes"]
fn rejection_is_found_behind_an_earlier_transient_failure() {
    let cluster = cluster::restricted();
    let mut pod = unrestricted_pod();
    pod["serviceAccountName"] = "late".into();
    let mut deployment = workload("Deployment", &pod);
    deployment["metadata"]["name"] = "workload-{{.Replica}}".into();
    let namespace = cluster.unique_name("late");
    let settings = json!({
        "namespacedIterations": false, "objects": [{"objectTemplate": "object.yml", "replicas": 5}],
    });
    let mut run = Run::kube_burner(
        cluster.kubeconfig(),
        &namespace,
        &deployment,
        &settings,
        &[],
    );

    run.process
        .wait_for_stderr("error looking up service account");
    let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts");
    cluster.create(&path, &json!({"metadata": {"name": "late"}}));
    run.assert_fails_with(POD_SECURITY_DENIAL);
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn unpullable_images_end_the_wait_with_the_reason() {
    let cluster = cluster::restricted();
    let admin = cluster.kubeconfig();
    let pod = restricted_pod(MISSING_IMAGE);
    let deployment = workload("Deployment", &pod);
    let name = || cluster.unique_name("unpullable");

    let image = format!("workload.image={MISSING_IMAGE}");
    let builtin = Run::builtin_workload(admin, &[&image, "workload.restricted=true"]);
    let clusterloader2 = Run::clusterloader2(admin, &pod);
    let kube_burner = Run::kube_burner(admin, &name(), &deployment, &json!({}), &[]);
    let settings =
        json!({"preLoadImages": true, "preLoadPeriod": "10m", "waitWhenFinished": false});
    let preload = Run::kube_burner(admin, &name(), &deployment, &settings, &[]);
    // Other clusters can pull the image of the service checker.
    let config_map =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "unused"}});
    let measurements = [json!({"name": "serviceLatency", "svcTimeout": "5s"})];
    let service_checker = cluster
        .is_fixture()
        .then(|| Run::kube_burner(admin, &name(), &config_map, &json!({}), &measurements));

    builtin.assert_fails_with(PULL_FAILURE);
    clusterloader2.assert_fails_with(PULL_FAILURE);
    kube_burner.assert_fails_with(PULL_FAILURE);
    preload.assert_reports(0, "images-not-pulled", PULL_FAILURE);
    if let Some(service_checker) = service_checker {
        service_checker.assert_reports(0, "not-measured", PULL_FAILURE);
    }
}
