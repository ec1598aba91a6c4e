//! `pprof`: profiles of Go programs, fetched with `curl` inside pods at the start of a job, periodically, and at its
//! end.

use std::collections::BTreeMap;

use kperf_formats::rfc3339;
use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::Need;
use workload::{label, ms};

use crate::config_file::{Measurement, PprofTarget};

/// Name of the namespace, the DaemonSet and its RBAC objects.
const COLLECTOR: &str = "kube-burner-pprof-collector";
const COLLECTOR_TIMEOUT_NS: u64 = 300_000_000_000;

/// Collects the profiles of one job.
pub(super) struct Pprof {
    job: String,
    start_unix_us: u64,
    targets: Vec<PprofTarget>,
    periodic: Vec<ProfileCall>,
}

/// The file name prefix of a profile and the call that fetches it.
struct ProfileCall(String, cluster::Call);

impl Pprof {
    pub(super) fn start(
        measurement: &Measurement,
        job: &str,
        start_unix_us: u64,
    ) -> Result<Self, Failure> {
        if !measurement.node_affinity.is_empty() {
            warn_on_error(start_collectors(&measurement.node_affinity))?;
        }
        let targets = measurement
            .pprof_targets
            .iter()
            .filter(|target| !target.has_certificate());
        let mut pprof = Self {
            job: job.to_owned(),
            start_unix_us,
            targets: targets.cloned().collect(),
            periodic: Vec::new(),
        };
        pprof.collect("start")?;
        if let Ok(interval_ns @ 1..) = u64::try_from(measurement.pprof_interval.ns) {
            let every_ms = ms(interval_ns).max(100);
            pprof.periodic = pprof.start_calls(cluster::CallTimes {
                after_ms: every_ms,
                every_ms,
            })?;
        }
        Ok(pprof)
    }

    /// Stops the periodic calls and reports their profiles.
    pub(super) fn stop_periodic(&mut self) -> Result<(), Failure> {
        for ProfileCall(name, call) in std::mem::take(&mut self.periodic) {
            while let Some(reply) = call.next(0).transpose() {
                warn_on_error(reply.map(|reply| {
                    let unix_s = (self.start_unix_us + reply.begin_ns / 1000) / 1_000_000;
                    let time = rfc3339::format_seconds(unix_s.into()).replace(':', "_");
                    report(&format!("{name}-{time}"), &reply.body);
                }))?;
            }
        }
        Ok(())
    }

    pub(super) fn collect(&self, stage: &str) -> Result<(), Failure> {
        run::progress(
            &format!("collect pprof profiles at the {stage} of job {}", self.job),
            0,
            0,
        );
        for ProfileCall(name, call) in self.start_calls(workload::IMMEDIATELY)? {
            let name = format!("{name}-{}-{stage}", self.job);
            warn_on_error(workload::wait_for_reply(&call).map(|reply| report(&name, &reply.body)))?;
        }
        Ok(())
    }

    /// Starts one call per target and pod.
    fn start_calls(&self, times: cluster::CallTimes) -> Result<Vec<ProfileCall>, Failure> {
        let mut profiles = Vec::new();
        for target in &self.targets {
            warn_on_error(
                target
                    .start_calls(times)
                    .map(|calls| profiles.extend(calls)),
            )?;
        }
        Ok(profiles)
    }
}

impl PprofTarget {
    /// Client certificates are not supported, because the key would have to be copied into the pod.
    pub(crate) fn has_certificate(&self) -> bool {
        !self.cert_file.is_empty() || !self.cert.is_empty()
    }

    fn start_calls(&self, times: cluster::CallTimes) -> Result<Vec<ProfileCall>, Failure> {
        let (scope, name_path) = match &self.label_selector {
            Some(labels) => {
                let labels = labels
                    .iter()
                    .map(|(key, value)| format!("{key}={value}"))
                    .collect::<Vec<_>>()
                    .join(",");
                (
                    Scope::namespace(&self.namespace).labels(labels),
                    "/metadata/name",
                )
            }
            None => {
                let running = Scope::namespace(COLLECTOR).fields("status.phase=Running");
                (running, "/spec/nodeName")
            }
        };
        let mut pods = cluster::list(&Kind::new("v1", "Pod"), &scope)?;
        if self.replicas > 0 {
            pods.truncate(self.replicas);
        }
        if pods.is_empty() {
            let message = format!("no pod found for pprof target {}", self.name);
            return Err(Failure::new("not-found", message));
        }
        let call = |pod: &String| {
            let pod: Value = serde_json::from_str(pod).unwrap_or_default();
            let text = |path| {
                pod.pointer(path)
                    .and_then(Value::as_str)
                    .unwrap_or_default()
            };
            let (namespace, name) = (text("/metadata/namespace"), text("/metadata/name"));
            let container = text("/spec/containers/0/name");
            let call = cluster::Call::exec(namespace, name, container, &self.command(), times)?;
            Ok(ProfileCall(
                format!("{}-{}", self.name, text(name_path)),
                call,
            ))
        };
        pods.iter().map(call).collect()
    }

    fn command(&self) -> Vec<String> {
        let socket = format!("/mnt/{}", self.unix_socket_path.trim_start_matches('/'));
        let bearer = format!("Authorization: Bearer {}", self.bearer_token);
        let with_own_token = r#"curl -fsSLkH "Authorization: Bearer $(cat /var/run/secrets/kubernetes.io/serviceaccount/token)" "$0""#;
        let words: &[&str] = match self.label_selector {
            None if self.unix_socket_path.is_empty() => &["sh", "-c", with_own_token],
            None => &["curl", "-fsSLk", "--unix-socket", &socket],
            Some(_) if self.bearer_token.is_empty() => &["curl", "-fsSLk"],
            Some(_) => &["curl", "-fsSLkH", &bearer],
        };
        let words = words.iter().copied().chain([&*self.url]);
        words.map(str::to_owned).collect()
    }
}

fn report(name: &str, profile: &[u8]) {
    workload::report_packed("pprof", label("file", name), |writer| {
        writer.write_all(profile)
    });
}

/// The run only warns about a missing profile.
pub(super) fn declare_requests(measurement: &Measurement) {
    let need = Need::Optional;
    if !measurement.node_affinity.is_empty() {
        need.declare_helper("apply", collector_manifests(&measurement.node_affinity));
        need.declare(&["get"], &Kind::new("apps/v1", "DaemonSet"), COLLECTOR);
    }
    for target in &measurement.pprof_targets {
        need.declare_exec(match target.label_selector {
            Some(_) => &target.namespace,
            None => COLLECTOR,
        });
    }
}

/// Turns a failure into a warning. As in kube-burner, a missing profile does not stop the job.
fn warn_on_error(result: Result<(), Failure>) -> Result<(), Failure> {
    match result {
        Err(failure) if failure.code != "interrupted" => {
            let message = format!("pprof could not collect a profile: {}", failure.message);
            workload::warn_not_measured("pprof", &message);
            Ok(())
        }
        result => result,
    }
}

/// Starts a host-network pod on each node that has these labels. The pods remain until the run ends.
fn start_collectors(labels: &BTreeMap<String, String>) -> Result<(), Failure> {
    let level = label("pod-security.kubernetes.io/enforce", "privileged");
    cluster::create_namespace(COLLECTOR, &[level])?;
    for object in collector_manifests(labels) {
        cluster::apply(&object.to_string())?;
    }
    let deadline_ns = run::now_ns() + COLLECTOR_TIMEOUT_NS;
    while run::now_ns() < deadline_ns {
        let daemon_set = cluster::get(&Kind::new("apps/v1", "DaemonSet"), COLLECTOR, COLLECTOR)?;
        let daemon_set: Value = serde_json::from_str(&daemon_set).unwrap_or_default();
        let status = &daemon_set["status"];
        if status["observedGeneration"] == daemon_set["metadata"]["generation"]
            && status["numberReady"] == status["desiredNumberScheduled"]
        {
            return Ok(());
        }
        let [ready, desired] =
            ["numberReady", "desiredNumberScheduled"].map(|key| status[key].as_u64().unwrap_or(0));
        run::progress(&format!("wait for {COLLECTOR}"), ready, desired);
        run::sleep_unless_stalled(200)?;
    }
    let message =
        format!("timed out after 5 minutes waiting for the pods of {COLLECTOR} to become ready");
    Err(Failure::new("timeout", message))
}

fn collector_manifests(node_labels: &BTreeMap<String, String>) -> [Value; 4] {
    let rbac = "rbac.authorization.k8s.io";
    let metadata = json!({"namespace": COLLECTOR, "name": COLLECTOR});
    let labels = json!({"app": COLLECTOR});
    [
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}),
        json!({
            "apiVersion": format!("{rbac}/v1"),
            "kind": "ClusterRole",
            "metadata": {"name": COLLECTOR},
            "rules": [
                {"nonResourceURLs": ["/debug/pprof", "/debug/pprof/*"], "verbs": ["get"]},
                {"apiGroups": [""], "resources": ["nodes", "nodes/proxy", "nodes/stats", "nodes/metrics"], "verbs": ["get", "list"]},
                {"apiGroups": ["security.openshift.io"], "resources": ["securitycontextconstraints"],
                 "resourceNames": ["hostaccess"], "verbs": ["use"]},
            ],
        }),
        json!({
            "apiVersion": format!("{rbac}/v1"),
            "kind": "ClusterRoleBinding",
            "metadata": {"name": COLLECTOR},
            "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": COLLECTOR},
            "subjects": [{"kind": "ServiceAccount", "namespace": COLLECTOR, "name": COLLECTOR}],
        }),
        json!({
            "apiVersion": "apps/v1",
            "kind": "DaemonSet",
            "metadata": metadata,
            "spec": {
                "selector": {"matchLabels": labels},
                "template": {
                    "metadata": {"labels": labels},
                    "spec": {
                        "serviceAccountName": COLLECTOR,
                        "hostNetwork": true,
                        "nodeSelector": node_labels,
                        "containers": [{
                            "name": "pprof-collector",
                            "image": "quay.io/kube-burner/fedora-nc:latest",
                            "command": ["sleep", "inf"],
                            "volumeMounts": [{"name": "sockets", "mountPath": "/mnt/var/run"}],
                        }],
                        "volumes": [{"name": "sockets", "hostPath": {"path": "/var/run", "type": "DirectoryOrCreate"}}],
                    },
                },
            },
        }),
    ]
}
