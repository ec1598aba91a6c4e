//! An operator that makes a cleanup difficult. It copies the labels of each Gadget to objects that existed before the
//! run, and its finalizer needs a Secret of the run. It shares no code with kperf-host.

use std::{collections::BTreeSet, path::Path, sync::Arc, thread, time::Duration};

use kperf_control_plane::Client;
use serde_json::{Value, json};

use crate::eventually;

pub const API: &str = "/apis/example.com/v1";
pub const FINALIZER: &str = "example.com/release";
/// `made-up-password` in Base64.
pub const PASSWORD: &str = "bWFkZS11cC1wYXNzd29yZA==";
/// The objects that get the labels of the Gadgets.
pub const EXISTING: [&str; 4] = [
    "/api/v1/namespaces/team",
    "/api/v1/namespaces/default/configmaps/settings",
    "/api/v1/namespaces/default/secrets/existing",
    "/apis/example.com/v1/namespaces/default/gadgets/existing",
];
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A Gadget whose `spec.stuck` is `"0"` never becomes ready.
#[must_use]
pub fn gadget(name: &str, stuck: &str) -> Value {
    json!({
        "apiVersion": "example.com/v1", "kind": "Gadget",
        "metadata": {"name": name, "finalizers": [FINALIZER]}, "spec": {"stuck": stuck},
    })
}

/// The Secret that the finalizer needs in a Gadget's namespace.
#[must_use]
pub fn credentials(namespace: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Secret",
        "metadata": {"name": "credentials", "namespace": namespace}, "data": {"password": PASSWORD},
    })
}

#[must_use]
pub fn definition() -> Value {
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "gadgets.example.com"},
        "spec": {
            "group": "example.com", "scope": "Namespaced", "names": {"kind": "Gadget", "plural": "gadgets"},
            "versions": [{
                "name": "v1", "served": true, "storage": true, "subresources": {"status": {}},
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}},
            }],
        },
    })
}

/// Creates the CRD and the [`EXISTING`] objects.
pub fn install(client: &Client) {
    let create = |collection: &str, object: &Value| {
        eventually("the object is created", || {
            let response = client.post(collection, object).unwrap();
            response
                .error_for_status()
                .map_err(|error| error.to_string())
        })
    };
    create(
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
        &definition(),
    );
    for path in EXISTING {
        let (collection, name) = path.rsplit_once('/').unwrap();
        let mut object = if path.starts_with(API) {
            gadget(name, "no")
        } else {
            json!({})
        };
        object["metadata"] = json!({"name": name});
        create(collection, &object);
    }
}

/// Describes every object of the kinds that the tests create, with its UID and its deletion timestamp.
#[must_use]
pub fn cluster_state(client: &Client) -> BTreeSet<String> {
    let mut state = BTreeSet::new();
    for collection in [
        "/api/v1/namespaces",
        "/api/v1/configmaps",
        "/api/v1/secrets",
        &format!("{API}/gadgets"),
    ] {
        for object in client.get(collection).unwrap().json()["items"]
            .as_array()
            .unwrap()
        {
            let [namespace, name, uid, deleted] =
                ["namespace", "name", "uid", "deletionTimestamp"].map(|key| text(object, key));
            // A real control plane creates these in the background.
            if name != "kube-root-ca.crt" && namespace != "kube-system" {
                state.insert(format!("{collection} {namespace}/{name} {uid} {deleted}"));
            }
        }
    }
    state
}

/// Reconciles all Gadgets until it is dropped.
pub struct GadgetOperator {
    _client: Arc<Client>,
}

impl GadgetOperator {
    #[must_use]
    pub fn start(kubeconfig: &Path, copies_labels: bool) -> Self {
        let client = Arc::new(Client::from_kubeconfig(kubeconfig).unwrap());
        let weak = Arc::downgrade(&client);
        thread::spawn(move || {
            let mut copied = Value::Null;
            while let Some(client) = weak.upgrade() {
                // The next poll retries after an injected fault.
                reconcile_all(&client, copies_labels.then_some(&mut copied)).ok();
                thread::sleep(POLL_INTERVAL);
            }
        });
        Self { _client: client }
    }
}

fn reconcile_all(client: &Client, mut copied: Option<&mut Value>) -> anyhow::Result<()> {
    let list = client.get(&format!("{API}/gadgets"))?.json();
    let gadgets = list["items"].as_array().into_iter().flatten();
    for gadget in gadgets.filter(|gadget| text(gadget, "name") != "existing") {
        let labels = &gadget["metadata"]["labels"];
        if let Some(copied) = copied.take().filter(|copied| *copied != labels) {
            for path in EXISTING {
                client.merge_patch(path, &json!({"metadata": {"labels": labels}}))?;
            }
            copied.clone_from(labels);
        }
        reconcile(client, gadget)?;
    }
    Ok(())
}

fn reconcile(client: &Client, gadget: &Value) -> anyhow::Result<()> {
    let namespace = text(gadget, "namespace");
    let path = format!(
        "{API}/namespaces/{namespace}/gadgets/{}",
        text(gadget, "name")
    );
    let stuck = &gadget["spec"]["stuck"];
    if !text(gadget, "deletionTimestamp").is_empty() {
        let secret = client.get(&format!(
            "/api/v1/namespaces/{namespace}/secrets/credentials"
        ))?;
        if secret.status == 200 {
            client.merge_patch(&path, &json!({"metadata": {"finalizers": null}}))?;
        }
    } else if gadget["status"].is_null() && stuck != "0" && stuck != 0 {
        client.merge_patch(
            &format!("{path}/status"),
            &json!({"status": {"phase": "Ready"}}),
        )?;
    }
    Ok(())
}

fn text<'a>(object: &'a Value, key: &str) -> &'a str {
    object["metadata"][key].as_str().unwrap_or_default()
}
