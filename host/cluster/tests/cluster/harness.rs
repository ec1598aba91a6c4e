//! Test harness: a simulator, and sessions that connect to it.

use std::{sync::Arc, time::Duration, time::Instant};

use kperf_cluster::{
    RunId, Session, TargetSource,
    access::authorization_gate::{Access, Gate},
    api::{Cluster, RetryPolicy},
    resolve,
};
use kperf_engine::StopSignal;
use kperf_sim::{Lifecycle, Sim, SimConfig};
use serde_json::{Value, json};

pub(crate) struct TestCluster {
    pub(crate) sim: Sim,
    pub(crate) cluster: Cluster,
}

impl TestCluster {
    pub(crate) async fn start() -> Self {
        Self::start_with(SimConfig::default().tls, Lifecycle::default()).await
    }

    /// Starts the simulator with pods that keep the status which a test gives them.
    pub(crate) async fn start_with_frozen_pods() -> Self {
        let lifecycle = Lifecycle {
            schedule: Duration::from_secs(3600),
            ..Lifecycle::default()
        };
        Self::start_with(SimConfig::default().tls, lifecycle).await
    }

    /// Starts the simulator without TLS, so that [`crate::fault_proxy::proxied_cluster`] can intercept its requests.
    pub(crate) async fn start_plain() -> Self {
        Self::start_with(false, Lifecycle::default()).await
    }

    async fn start_with(tls: bool, lifecycle: Lifecycle) -> Self {
        let sim = Sim::start(SimConfig {
            tls,
            // Credentials are not sent without TLS.
            open: !tls,
            seed_objects: "nodes=2,namespaces=1,pods=1,configmaps=1,secrets=1"
                .parse()
                .unwrap(),
            lifecycle: Lifecycle {
                terminate: Duration::from_millis(5),
                ..lifecycle
            },
            ..SimConfig::default()
        })
        .unwrap();
        let source = TargetSource::from_kubeconfig_text(&sim.kubeconfig()).unwrap();
        let target = resolve(&source).await.unwrap();
        let cluster = Cluster::new(&target.target).unwrap();
        Self { sim, cluster }
    }

    /// Creates a session with these whitespace-separated grants.
    pub(crate) fn session(&self, run: &str, grants: &str) -> Arc<Session> {
        self.session_with_stop(run, grants, StopSignal::new())
    }

    /// Creates a session for an untrusted benchmark.
    pub(crate) fn untrusted_session(&self, run: &str, grants: &str) -> Arc<Session> {
        untrusted_session_on(&self.cluster, run, grants, StopSignal::new())
    }

    pub(crate) fn session_with_stop(
        &self,
        run: &str,
        grants: &str,
        stop: StopSignal,
    ) -> Arc<Session> {
        session_on(&self.cluster, run, grants, stop)
    }

    /// Lists the names of all objects of a kind.
    pub(crate) async fn names(&self, api_version: &str, kind: &str) -> Vec<String> {
        let resource = self.cluster.resolve_kind(api_version, kind).await.unwrap();
        let objects = self
            .cluster
            .list(&resource, &Default::default(), Default::default())
            .await
            .unwrap();
        objects
            .iter()
            .map(|object| object["metadata"]["name"].as_str().unwrap().to_owned())
            .collect()
    }
}

/// Creates a session for a built-in benchmark with these whitespace-separated grants.
pub(crate) fn session_on(
    cluster: &Cluster,
    run: &str,
    grants: &str,
    stop: StopSignal,
) -> Arc<Session> {
    Arc::new(new_session(cluster, run, grants, stop, true))
}

/// Creates a session for an untrusted benchmark.
pub(crate) fn untrusted_session_on(
    cluster: &Cluster,
    run: &str,
    grants: &str,
    stop: StopSignal,
) -> Arc<Session> {
    Arc::new(new_session(cluster, run, grants, stop, false))
}

fn new_session(
    cluster: &Cluster,
    run: &str,
    grants: &str,
    stop: StopSignal,
    is_built_in: bool,
) -> Session {
    let grants = grants
        .split_whitespace()
        .map(|grant| grant.parse().unwrap())
        .collect();
    let run: RunId = run.parse().unwrap();
    let limits = RetryPolicy {
        retries: 20,
        initial_backoff: Duration::from_millis(1),
        max_backoff: Duration::from_millis(10),
        ..RetryPolicy::default()
    };
    let access = Access::for_benchmark(grants, (!is_built_in).then_some(&run));
    Session::new(cluster.clone(), run, Vec::new(), Instant::now(), stop)
        .with_gate(Gate::new(access))
        .with_retry_policy(limits)
}

pub(crate) fn configmap(namespace: &str, name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "ConfigMap",
        "metadata": {"namespace": namespace, "name": name, "labels": {"app": "test"}},
        "data": {"a": "b"},
    })
}

pub(crate) fn widget_crd() -> Value {
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "widgets.example.io"},
        "spec": {
            "group": "example.io", "scope": "Namespaced",
            "names": {"plural": "widgets", "singular": "widget", "kind": "Widget", "listKind": "WidgetList"},
            "versions": [{
                "name": "v1", "served": true, "storage": true,
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}},
            }],
        },
    })
}

pub(crate) fn widget(namespace: &str, name: &str) -> Value {
    json!({
        "apiVersion": "example.io/v1", "kind": "Widget",
        "metadata": {"namespace": namespace, "name": name},
    })
}
