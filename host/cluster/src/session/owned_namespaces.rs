//! The namespaces that a run owns. A run owns a namespace from its creation until the run deletes it. The UID
//! distinguishes it from other namespaces with the same name.

use std::time::Duration;

use serde_json::Value;

use super::Session;
use crate::api::{ApiFailure, Code, typed_objects};

/// How often to poll while waiting for namespaces to be deleted.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Session {
    /// Returns whether the run owns the namespace, and so may do anything in it that has no effect outside.
    pub(crate) fn owns_namespace(&self, namespace: &str) -> bool {
        self.gate.owns_namespace(namespace)
    }

    /// Returns the alphabetically first namespace that the run owns.
    pub fn first_owned_namespace(&self) -> Option<String> {
        self.gate.access().policy.ownership?.namespaces.pop_first()
    }

    /// Records a namespace that the server has created for the run.
    pub(crate) fn add_owned_namespace(&self, name: &str, uid: &str) {
        if !name.is_empty() {
            self.terminating.lock().remove(name);
            self.objects.lock().add_namespace(name, uid);
            self.gate.add_owned_namespace(name);
        }
    }

    /// Records that the run has deleted a namespace. The next namespace with this name may belong to another user.
    pub(crate) fn mark_namespace_terminating(&self, name: &str) {
        self.gate.load_objects().containers.namespaces.remove(name);
        if self.gate.remove_owned_namespace(name) {
            self.terminating.lock().insert(name.to_owned());
        }
    }

    /// Records that the namespace with this UID is gone. The run may already have created a new namespace with this
    /// name.
    fn mark_namespace_gone(&self, name: &str, uid: &str) {
        if self.owned_namespace_uid(name).as_deref() == Some(uid) {
            self.gate.remove_owned_namespace(name);
            self.terminating.lock().remove(name);
        }
    }

    /// Returns the UID of a namespace that the run owns, or that it has deleted and that may still be terminating.
    pub(crate) fn owned_namespace_uid(&self, name: &str) -> Option<String> {
        let is_known = self.owns_namespace(name) || self.terminating.lock().contains(name);
        is_known
            .then(|| self.objects.lock().namespace_uid(name))
            .flatten()
    }

    /// Fetches the namespace with this UID. Fails with `not-found` if it is gone, even if another namespace has its
    /// name.
    async fn get_namespace_by_uid(&self, name: &str, uid: &str) -> Result<Value, ApiFailure> {
        let namespaces = self.resource("v1", "Namespace").await?;
        let result = self
            .get_stored(&namespaces, "", name)
            .await
            .and_then(|namespace| {
                if namespace["metadata"]["uid"] == uid {
                    return Ok(namespace);
                }
                let message =
                    format!("the run's namespace {name:?} was deleted; the namespace that now has this name is a different object");
                Err(ApiFailure::new(Code::NotFound, message))
            });
        if matches!(&result, Err(failure) if failure.code == Code::NotFound) {
            self.mark_namespace_gone(name, uid);
        }
        result
    }

    /// Also succeeds if the run already owns the namespace. Fails with `already-exists` if the run does not own it, and
    /// with `conflict` while it is terminating.
    pub async fn create_namespace(
        &self,
        name: &str,
        labels: &[(String, String)],
    ) -> Result<(), ApiFailure> {
        let manifest = typed_objects::namespace(name, labels.iter().cloned().collect());
        let failure = match self.create(&manifest.to_string()).await {
            Err(failure) if failure.code == Code::AlreadyExists => failure,
            result => return result.map(drop),
        };
        let Some(uid) = self.owned_namespace_uid(name) else {
            return Err(failure);
        };
        match self.get_namespace_by_uid(name, &uid).await {
            Ok(namespace) if namespace["metadata"]["deletionTimestamp"].is_null() => Ok(()),
            Ok(_) => Err(ApiFailure::new(
                Code::Conflict,
                format!(
                    "namespace {name:?} is terminating; wait until it is deleted, then create it again"
                ),
            )),
            // The run's namespace was deleted, and another user has reused the name.
            Err(error) if error.code == Code::NotFound => Err(failure),
            Err(failure) => Err(failure),
        }
    }

    /// Does not wait until the namespace is gone. From now on, the run needs grants to access it.
    pub async fn delete_namespace(&self, name: &str) -> Result<(), ApiFailure> {
        self.delete("v1", "Namespace", "", name).await
    }

    /// Waits until the namespaces are gone. If the run created a namespace, a new namespace with the same name is
    /// ignored. Fails with `timeout`, naming the reason why one of the namespaces still exists.
    pub async fn wait_for_namespace_deletion(
        &self,
        names: &[String],
        timeout: Duration,
    ) -> Result<(), ApiFailure> {
        let deadline = tokio::time::Instant::now() + timeout;
        let mut remaining: Vec<String> = names.to_vec();
        loop {
            let mut reason = None;
            while let Some(name) = remaining.last() {
                let uid = self.objects.lock().namespace_uid(name);
                let result = match uid {
                    Some(uid) => self.get_namespace_by_uid(name, &uid).await,
                    None => self.get("v1", "Namespace", "", name).await,
                };
                match result {
                    Err(failure) if failure.code == Code::NotFound => {
                        remaining.pop();
                    }
                    Err(failure) => return Err(failure),
                    Ok(namespace) => {
                        reason = Some(crate::session::cleanup::namespace_deletion_status(
                            &namespace,
                        ));
                        break;
                    }
                }
            }
            let (Some(reason), Some(name)) = (reason, remaining.last()) else {
                return Ok(());
            };
            if tokio::time::Instant::now() >= deadline {
                return Err(ApiFailure::new(
                    Code::Timeout,
                    format!(
                        "{} of {} namespaces still exist after waiting {} s for their deletion, for example {name}: {reason}",
                        remaining.len(),
                        names.len(),
                        timeout.as_secs_f64(),
                    ),
                ));
            }
            self.sleep(POLL_INTERVAL.min(timeout)).await?;
        }
    }
}
