//! `NetworkPolicyEnforcement`: how long it takes until network policies take effect.
//!
//! Clients in the cluster try to reach target pods, and Prometheus collects the time until they succeed. Tests read
//! these latencies with `GenericPrometheusQuery`. Meanwhile, additional policies are created as background load.

use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::Need;

use super::MINUTE;
use crate::test_config::decode::{Fields, invalid};
use crate::{
    execute::{Execution, StepError, WaitProgress},
    names::code,
};

#[derive(Clone, Debug)]
pub enum Task {
    SetUp(Setup),
    Run(Measurement),
    /// Deletes the clients.
    Complete(TestType),
}

#[derive(Clone, Debug)]
pub struct Setup {
    /// Value of the label `net-pol-test` on the target pods.
    target: String,
    /// Namespace of the clients.
    namespace: String,
    /// Create no policies, to measure a baseline.
    is_baseline: bool,
    /// Value of the label `test-np` on the nodes of the clients.
    node: String,
}

#[derive(Clone, Debug)]
pub struct Measurement {
    test_type: TestType,
    target_port: u32,
    max_targets: u32,
    metrics_port: u32,
    /// Number of additional policies that are created as load, at `load_rate` per second.
    load_count: u32,
    load_rate: u32,
    load_name: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestType {
    /// Time from the creation of a policy until it allows the clients' traffic.
    PolicyCreation,
    /// Time from the creation of a pod until the clients reach it.
    PodCreation,
}

impl TestType {
    fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        match &*fields.required_string("testType")? {
            "policy-creation" => Ok(Self::PolicyCreation),
            "pod-creation" => Ok(Self::PodCreation),
            _ => {
                let message = "must be policy-creation or pod-creation";
                Err(invalid(&fields.field_path("testType"), message))
            }
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::PolicyCreation => "policy-creation",
            Self::PodCreation => "pod-creation",
        }
    }

    fn program(self) -> &'static str {
        match self {
            Self::PolicyCreation => "policy-creation-enforcement-latency",
            Self::PodCreation => "pod-creation-reachability-latency",
        }
    }
}

impl Task {
    pub(super) fn declare_requests(&self) {
        let Self::SetUp(setup) = self else {
            return;
        };
        let (need, namespace) = (Need::Required, &setup.namespace);
        need.declare_helper("create", setup.rbac_manifests());
        let deployments = Kind::new("apps/v1", "Deployment");
        need.declare(&["create", "deletecollection"], &deployments, namespace);
        need.declare_watch(&Kind::new("v1", "Pod"), namespace);
        if !setup.is_baseline {
            need.declare(&["get"], &Kind::new("v1", "Endpoints"), "default");
            let policies = Kind::new("networking.k8s.io/v1", "NetworkPolicy");
            need.declare(&["create"], &policies, namespace);
        }
    }

    pub(super) fn read(action: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let task = match action {
            "setup" => {
                let namespace = fields.string("testClientNamespace")?;
                Self::SetUp(Setup {
                    target: fields.required_string("targetLabelValue")?,
                    namespace: namespace.unwrap_or_else(|| "net-policy-test".to_owned()),
                    is_baseline: fields.boolean("baseline")?.unwrap_or(false),
                    node: fields.required_string("testClientNodeSelectorValue")?,
                })
            }
            "run" => {
                let load_name = fields.string("policyLoadTargetBaseName")?;
                Self::Run(Measurement {
                    test_type: TestType::read(fields)?,
                    target_port: fields.count("targetPort")?.unwrap_or(80),
                    max_targets: fields.count("maxTargets")?.unwrap_or(1000),
                    metrics_port: fields.count("metricsPort")?.unwrap_or(9160),
                    load_count: fields.count("policyLoadCount")?.unwrap_or(1000),
                    load_rate: fields.count("policyLoadQPS")?.unwrap_or(10),
                    load_name: load_name.unwrap_or_else(|| "small-deployment".to_owned()),
                })
            }
            "complete" => Self::Complete(TestType::read(fields)?),
            _ => return Ok(None),
        };
        fields.ignore_remaining();
        Ok(Some(task))
    }

    pub(super) async fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        let slot = &mut execution.state.network_policies;
        match self {
            Self::SetUp(setup) => slot.start(|| {
                setup.create()?;
                Ok(setup.clone())
            }),
            Self::Run(measurement) => {
                let setup = slot.get()?.clone();
                measurement.run(&setup, identifier, execution).await
            }
            Self::Complete(test_type) => {
                let scope = Scope::namespace(&slot.get()?.namespace);
                let scope = scope.labels(format!("type={}", test_type.name()));
                Ok(cluster::delete_all(
                    &Kind::new("apps/v1", "Deployment"),
                    &scope,
                )?)
            }
        }
    }
}

/// Name of the clients and of their RBAC objects.
const CLIENT: &str = "np-test-client";
const RBAC: &str = "rbac.authorization.k8s.io";

impl Setup {
    fn create(&self) -> Result<(), Failure> {
        let namespace = &self.namespace;
        cluster::create_namespace(namespace, &[])?;
        let mut objects = self.rbac_manifests();
        if !self.is_baseline {
            objects.push(self.api_server_egress_policy()?);
            objects.push(self.target_egress_policy(
                "allow-egress-to-target-pod-creation",
                TestType::PodCreation,
                &self.target,
                None,
            ));
            // No pod has this label, so the clients reach nothing until another policy is created.
            objects.push(self.target_egress_policy(
                "deny-egress-to-target-policy-creation",
                TestType::PolicyCreation,
                "deny-traffic",
                None,
            ));
        }
        for object in objects {
            cluster::create(&object.to_string())?;
        }
        Ok(())
    }

    fn rbac_manifests(&self) -> Vec<Value> {
        vec![
            json!({
                "apiVersion": "v1",
                "kind": "ServiceAccount",
                "metadata": {"name": CLIENT, "namespace": self.namespace},
            }),
            json!({
                "apiVersion": format!("{RBAC}/v1"),
                "kind": "ClusterRole",
                "metadata": {"name": CLIENT},
                "rules": [
                    {"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list", "watch"]},
                    {"apiGroups": ["networking.k8s.io"], "resources": ["networkpolicies"], "verbs": ["get"]},
                ],
            }),
            json!({
                "apiVersion": format!("{RBAC}/v1"),
                "kind": "ClusterRoleBinding",
                "metadata": {"name": CLIENT},
                "subjects": [{"kind": "ServiceAccount", "name": CLIENT, "namespace": self.namespace}],
                "roleRef": {"kind": "ClusterRole", "name": CLIENT, "apiGroup": RBAC},
            }),
        ]
    }

    /// Returns a policy that allows egress to the API server, which the other policies would block.
    fn api_server_egress_policy(&self) -> Result<Value, Failure> {
        let endpoints = cluster::get(&Kind::new("v1", "Endpoints"), "default", "kubernetes")?;
        let endpoints: Value = serde_json::from_str(&endpoints)?;
        let address = endpoints.pointer("/subsets/0/addresses/0/ip");
        let address = address
            .and_then(Value::as_str)
            .ok_or_else(|| Failure::new("failed", "cannot find the API server's IP address: Endpoints default/kubernetes has no address"))?;
        Ok(egress_policy(
            "allow-egress-apiserver",
            &self.namespace,
            &json!({"test": CLIENT}),
            json!({"test": CLIENT}),
            json!({
                "ports": [{"port": 443, "protocol": "TCP"}, {"port": 80, "protocol": "TCP"}],
                "to": [{"ipBlock": {"cidr": format!("{address}/32")}}],
            }),
        ))
    }

    /// Returns a policy that allows egress to pods whose `net-pol-test` label is `target`, in one namespace or in all.
    fn target_egress_policy(
        &self,
        name: &str,
        test_type: TestType,
        target: &str,
        target_namespace: Option<&str>,
    ) -> Value {
        let namespaces = match target_namespace {
            Some(name) => json!({"matchLabels": {"kubernetes.io/metadata.name": name}}),
            None => json!({}),
        };
        let client_labels = json!({"type": test_type.name()});
        egress_policy(
            name,
            &self.namespace,
            &client_labels,
            client_labels.clone(),
            json!({"to": [{
                "podSelector": {"matchLabels": {"net-pol-test": target}},
                "namespaceSelector": namespaces,
            }]}),
        )
    }
}

fn egress_policy(name: &str, namespace: &str, labels: &Value, pods: Value, egress: Value) -> Value {
    json!({
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": name, "namespace": namespace, "labels": labels},
        "spec": {
            "podSelector": {"matchLabels": pods},
            "policyTypes": ["Egress"],
            "egress": [egress],
        },
    })
}

impl Measurement {
    async fn run(
        &self,
        setup: &Setup,
        identifier: &str,
        execution: &Execution<'_>,
    ) -> Result<(), StepError> {
        let is_policy_creation = self.test_type == TestType::PolicyCreation;
        if is_policy_creation && setup.is_baseline {
            return Ok(());
        }
        let prefix = format!("{}-", execution.shared.test.prefix);
        let targets: Vec<&str> = execution
            .shared
            .namespaces
            .names
            .iter()
            .filter(|name| name.starts_with(&prefix))
            .map(String::as_str)
            .collect();
        let security_context = workload::pod_security::restricted_with_nonroot_user();
        for (index, target) in targets.iter().enumerate() {
            cluster::create(
                &self
                    .deployment(setup, index, target, &security_context)
                    .to_string(),
            )?;
        }
        if !is_policy_creation {
            return Ok(());
        }
        let clients = self.wait_for_clients(setup, targets.len() as u64, execution);
        if let Err(error) = clients.await {
            match error {
                // The running clients still measure if some clients fail to start.
                StepError::Failed(reason) => {
                    findings::warning(code::CLIENTS_MISSING, &format!("{identifier}: {reason}"));
                }
                error => return Err(error),
            }
        }
        self.create_policies(setup, &targets)
    }

    fn deployment(
        &self,
        setup: &Setup,
        index: usize,
        target: &str,
        security_context: &Value,
    ) -> Value {
        let name = format!("{}-{CLIENT}-{index}", self.test_type.name());
        let mut command = format!(
            "./{} -HostNamespace=\"{}\" -TargetLabelSelector=\"net-pol-test = {}\" -TargetNamespace=\"{target}\" \
             -TargetPort={} -MaxTargets={} -MetricsPort={}",
            self.test_type.program(),
            setup.namespace,
            setup.target,
            self.target_port,
            self.max_targets,
            self.metrics_port,
        );
        if self.test_type == TestType::PolicyCreation {
            command.push_str(&format!(" -AllowPolicyName=allow-egress-to-target-{index}"));
        }
        let labels = json!({"test": CLIENT, "type": self.test_type.name()});
        json!({
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": {"name": name, "namespace": setup.namespace, "labels": labels},
            "spec": {
                "replicas": 1,
                "selector": {"matchLabels": {"name": name}},
                "template": {
                    "metadata": {"labels": {"name": name, "test": CLIENT, "type": self.test_type.name()}},
                    "spec": {
                        "nodeSelector": {"test-np": setup.node},
                        "tolerations": [
                            {"key": "test-np", "operator": "Equal", "value": setup.node, "effect": "NoSchedule"},
                        ],
                        "serviceAccountName": CLIENT,
                        "containers": [{
                            "name": "net-policy-latency-client",
                            "image": format!(
                                "gcr.io/k8s-staging-perf-tests/network-policy-enforcement-latency/{}:v0.0.1",
                                self.test_type.program()
                            ),
                            "imagePullPolicy": "Always",
                            "command": ["sh", "-c", command],
                            "ports": [
                                {"containerPort": self.metrics_port, "name": "npdelaymetrics", "protocol": "TCP"},
                            ],
                            "resources": {"requests": {"cpu": "200m", "memory": "100Mi"}},
                            "securityContext": security_context,
                        }],
                    },
                },
            },
        })
    }

    async fn wait_for_clients(
        &self,
        setup: &Setup,
        total: u64,
        execution: &Execution<'_>,
    ) -> Result<(), StepError> {
        let scope =
            Scope::namespace(&setup.namespace).labels(format!("type={}", self.test_type.name()));
        let clients = Tracker::start(
            &TrackerOptions::new("clients", Kind::new("v1", "Pod"), scope)
                .milestone(Milestone::new("ready").when(Check::condition("Ready"))),
        )?;
        execution
            .wait(2 * MINUTE, |_| {
                let ready = clients.counts().milestones;
                let done = ready.first().map_or(0, |ready| ready.reached);
                Ok((done < total).then(|| WaitProgress {
                    done,
                    total,
                    reason: format!("{done} of {total} test client pods are ready"),
                }))
            })
            .await
    }

    /// Creates the measured policies while the additional policies are created as load.
    fn create_policies(&self, setup: &Setup, targets: &[&str]) -> Result<(), StepError> {
        let rate = self.load_rate.max(1);
        let options = BulkOptions::rate("create network policies", f64::from(rate)).burst(rate);
        let bulk = Bulk::new(&options);
        let per_target = self.load_count as usize / targets.len().max(1);
        let load: Vec<Action> = targets
            .iter()
            .enumerate()
            .flat_map(|(target_index, target)| {
                (0..per_target).map(move |index| {
                    Action::of(Operation::create(&self.load_policy(
                        target_index,
                        target,
                        index,
                    )))
                })
            })
            .collect();
        // `push` blocks while 1000 actions are pending.
        let (first, rest) = load.split_at(load.len().min(1000));
        bulk.push(first)?;
        for (index, target) in targets.iter().enumerate() {
            let name = format!("allow-egress-to-target-{index}");
            let policy =
                setup.target_egress_policy(&name, self.test_type, &setup.target, Some(target));
            cluster::create(&policy.to_string())?;
        }
        bulk.push(rest)?;
        let outcome = bulk.finish()?;
        if outcome.failed > 0 {
            let message = format!(
                "{} of {} network policies were not created: {}",
                outcome.failed,
                load.len(),
                outcome.messages.join("; ")
            );
            return Err(StepError::Failed(message));
        }
        Ok(())
    }

    fn load_policy(&self, target_index: usize, target: &str, index: usize) -> Value {
        let pods = format!("policy-load-{}-{index}", self.load_name);
        let cidr = format!("10.0.{}.0/24", target_index % 256);
        egress_policy(
            &format!("{pods}-{target_index}"),
            target,
            &json!({"group": "load"}),
            json!({"name": pods}),
            json!({
                "to": [{"ipBlock": {"cidr": cidr}}],
                "ports": [{"protocol": "TCP", "port": 8080}, {"protocol": "TCP", "port": 6355}],
            }),
        )
    }
}
