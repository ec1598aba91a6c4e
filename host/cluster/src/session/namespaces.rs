//! The namespaces that a run owns. A run owns a namespace from its creation until the run deletes it. The UID
//! distinguishes it from other namespaces with the same name.

use std::time::Duration;

use serde_json::{Value, json};

use super::Session;
use crate::api::{ApiFailure, Code};

/// How often to poll while waiting for namespaces to be deleted.
const POLL: Duration = Duration::from_millis(500);

impl Session {
    /// Returns whether the run owns the namespace, and so may do anything in it that has no effect outside.
    pub(crate) fn owns_namespace(&self, namespace: &str) -> bool {
        self.gate.owns(namespace)
    }

    /// Records a namespace that the server has created for the run.
    pub(crate) fn own_namespace(&self, name: &str, uid: &str) {
        if !name.is_empty() {
            self.leaving.lock().remove(name);
            self.objects.lock().add_namespace(name, uid);
            self.gate.own(name);
        }
    }

    /// Records that the run has deleted a namespace. The next namespace with this name may belong to another user.
    pub(crate) fn let_namespace_go(&self, name: &str) {
        if self.gate.disown(name) {
            self.leaving.lock().insert(name.to_owned());
        }
    }

    /// Records that the namespace with this UID is gone. The run may already have created a new namespace with this
    /// name.
    fn disown_namespace(&self, name: &str, uid: &str) {
        if self.own_namespace_uid(name).as_deref() == Some(uid) {
            self.gate.disown(name);
            self.leaving.lock().remove(name);
        }
    }

    /// Returns the UID of a namespace that the run owns, or that it has deleted and that may still be terminating.
    pub(crate) fn own_namespace_uid(&self, name: &str) -> Option<String> {
        let is_known = self.owns_namespace(name) || self.leaving.lock().contains(name);
        is_known
            .then(|| self.objects.lock().namespace_uid(name))
            .flatten()
    }

    /// Fetches the namespace with this UID. Fails with `not-found` if it is gone, even if another namespace has its
    /// name.
    async fn created_namespace(&self, name: &str, uid: &str) -> Result<Value, ApiFailure> {
        let namespaces = self.resource("v1", "Namespace").await?;
        let found = self
            .stored(&namespaces, "", name)
            .await
            .and_then(|namespace| {
                if namespace["metadata"]["uid"] == uid {
                    return Ok(namespace);
                }
                let message =
                    format!("the run's namespace {name:?} was deleted and replaced by another with the same name");
                Err(ApiFailure::own(Code::NotFound, message))
            });
        if matches!(&found, Err(failure) if failure.code == Code::NotFound) {
            self.disown_namespace(name, uid);
        }
        found
    }

    /// Also succeeds if the run already owns the namespace. Fails with `already-exists` if the run does not own it, and
    /// with `conflict` while it is terminating.
    pub async fn create_namespace(
        &self,
        name: &str,
        labels: &[(String, String)],
    ) -> Result<(), ApiFailure> {
        let labels: serde_json::Map<String, Value> = labels
            .iter()
            .map(|(key, value)| (key.clone(), json!(value)))
            .collect();
        let manifest = json!({
            "apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels},
        });
        let failure = match self.create(&manifest.to_string()).await {
            Err(failure) if failure.code == Code::AlreadyExists => failure,
            result => return result.map(drop),
        };
        let Some(uid) = self.own_namespace_uid(name) else {
            return Err(failure);
        };
        match self.created_namespace(name, &uid).await {
            Ok(namespace) if namespace["metadata"]["deletionTimestamp"].is_null() => Ok(()),
            Ok(_) => Err(ApiFailure::own(
                Code::Conflict,
                format!(
                    "namespace {name:?} is terminating; wait until it is deleted, then create it again"
                ),
            )),
            // The run's namespace was deleted, and another user has reused the name.
            Err(gone) if gone.code == Code::NotFound => Err(failure),
            Err(failure) => Err(failure),
        }
    }

    /// Does not wait until the namespace is gone. From now on, the run needs grants to access it.
    pub async fn delete_namespace(&self, name: &str) -> Result<(), ApiFailure> {
        self.delete("v1", "Namespace", "", name).await
    }

    /// Waits until the namespaces are gone. If the run created a namespace, a new namespace with the same name is
    /// ignored. Fails with `timeout`, naming the reason why one of the namespaces still exists.
    pub async fn namespaces_gone(
        &self,
        names: &[String],
        timeout: Duration,
    ) -> Result<(), ApiFailure> {
        let deadline = tokio::time::Instant::now() + timeout;
        let mut left: Vec<String> = names.to_vec();
        loop {
            let mut holding = None;
            while let Some(name) = left.last() {
                let uid = self.objects.lock().namespace_uid(name);
                let there = match uid {
                    Some(uid) => self.created_namespace(name, &uid).await,
                    None => self.get("v1", "Namespace", "", name).await,
                };
                match there {
                    Err(failure) if failure.code == Code::NotFound => {
                        left.pop();
                    }
                    Err(failure) => return Err(failure),
                    Ok(namespace) => {
                        holding = Some(crate::session::cleanup::what_holds(&namespace));
                        break;
                    }
                }
            }
            let (Some(holding), Some(name)) = (holding, left.last()) else {
                return Ok(());
            };
            if tokio::time::Instant::now() >= deadline {
                return Err(ApiFailure::own(
                    Code::Timeout,
                    format!(
                        "{} of {} namespaces not deleted after {} s; {name}: {holding}",
                        left.len(),
                        names.len(),
                        timeout.as_secs_f64(),
                    ),
                ));
            }
            tokio::select! {
                () = self.stop.stopped() => return Err(ApiFailure::interrupted()),
                () = tokio::time::sleep(POLL.min(timeout)) => {}
            }
        }
    }
}
