//! Initial objects, named as in the simulator so that one profile works with both: namespaces `ns-<i>`, each with pods
//! `pod-<j>` and ConfigMaps `cm-<j>`. All are labelled `app=sim`.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    thread,
};

use anyhow::Context as _;
use serde_json::{Value, json};

use crate::Client;

/// Number of concurrent requests.
const CONCURRENCY: usize = 8;

/// The number of objects of each kind. Pod and ConfigMap counts are per namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seed {
    /// Namespaces `ns-<i>`.
    pub namespaces: u32,
    /// Pods `pod-<j>` with one container, `app`. Pod `j` is bound to node `j % nodes`.
    pub pods: u32,
    /// ConfigMaps `cm-<j>`.
    pub configmaps: u32,
}

impl Seed {
    pub(crate) fn create(self, client: &Client, nodes: u32) -> anyhow::Result<()> {
        let namespaces: Vec<_> = (0..self.namespaces)
            .map(|i| ("/api/v1/namespaces".to_owned(), namespace(i)))
            .collect();
        post_all(client, &namespaces)?;
        let mut objects = Vec::new();
        for i in 0..self.namespaces {
            let path = |plural: &str| format!("/api/v1/namespaces/ns-{i}/{plural}");
            // Create the pods last: they need the service account, which the controller manager creates shortly after
            // the namespace.
            objects.extend((0..self.configmaps).map(|j| (path("configmaps"), configmap(j))));
            objects.extend((0..self.pods).map(|j| (path("pods"), pod(j, nodes))));
        }
        post_all(client, &objects)
    }

    /// Whether all seeded pods are running.
    pub(crate) fn pods_are_running(self, client: &Client) -> anyhow::Result<bool> {
        let expected = u64::from(self.namespaces) * u64::from(self.pods);
        if expected == 0 {
            return Ok(true);
        }
        let path = "/api/v1/pods?labelSelector=app%3Dsim&fieldSelector=status.phase%3DRunning";
        let list = client.get(path)?.error_for_status()?.json();
        Ok(list["items"].as_array().map_or(0, Vec::len) as u64 >= expected)
    }
}

/// Creates all objects concurrently.
fn post_all(client: &Client, objects: &[(String, Value)]) -> anyhow::Result<()> {
    let next = AtomicUsize::new(0);
    thread::scope(|scope| {
        let workers: Vec<_> = (0..CONCURRENCY)
            .map(|_| {
                scope.spawn(|| {
                    while let Some((path, object)) =
                        objects.get(next.fetch_add(1, Ordering::Relaxed))
                    {
                        post(client, path, object)?;
                    }
                    anyhow::Ok(())
                })
            })
            .collect();
        for worker in workers {
            worker
                .join()
                .map_err(|_| anyhow::anyhow!("a thread panicked while creating seed objects"))??;
        }
        Ok(())
    })
}

/// Creates an object, retrying while its namespace has no service account.
fn post(client: &Client, path: &str, object: &Value) -> anyhow::Result<()> {
    let mut attempts = 0;
    loop {
        let response = client.post(path, object)?;
        attempts += 1;
        if response.status == 403 && response.text.contains("serviceaccount") && attempts < 200 {
            thread::sleep(std::time::Duration::from_millis(50));
            continue;
        }
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        response
            .error_for_status()
            .with_context(|| format!("cannot create {name} at {path}"))?;
        return Ok(());
    }
}

fn namespace(i: u32) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": format!("ns-{i}"), "labels": {"app": "sim"}},
    })
}

fn configmap(j: u32) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": format!("cm-{j}"), "labels": {"app": "sim"}},
        "data": {"config.yaml": format!("index: {j}\n"), "payload": "x".repeat(256)},
    })
}

fn pod(j: u32, nodes: u32) -> Value {
    let mut pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": format!("pod-{j}"), "labels": {"app": "sim"}},
        "spec": {"containers": [{"name": "app", "image": "registry.example/app:1"}]},
    });
    if let Some(node) = j.checked_rem(nodes) {
        pod["spec"]["nodeName"] = json!(kperf_launcher::node_name(node));
    }
    pod
}
