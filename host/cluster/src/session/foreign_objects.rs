//! Denies changes to objects that the run did not create, unless the user has consented.
//!
//! The preview finds most of these objects before the run. This check covers the rest: a plugin need not declare its changes,
//! and another user may create a matching object during the run.

use std::{
    collections::BTreeSet,
    hash::{BuildHasher as _, RandomState},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use parking_lot::Mutex;
use serde_json::Value;

use super::{
    Session,
    cleanup::{Orphans, may_adopt},
    object_operation::{Operation, OperationType},
};
use crate::{
    access::{run_id::POOL_LABEL, run_start::creation_second, test_data::is_test_data},
    api::{
        ApiFailure, Code, Resource,
        json_accessors::{full_name, string_or_empty},
    },
};

/// Maximum number of objects in a chain of owners, such as a pod, its ReplicaSet and its Deployment.
const MAX_OWNER_CHAIN: usize = 6;

#[derive(Debug, Default)]
pub(super) struct ForeignObjectGuard {
    hasher: RandomState,
    /// Hashes of the objects that the session has created outside the run's namespaces. Changing them needs no extra request.
    created: Mutex<BTreeSet<u64>>,
    /// Finds the objects without a controller that a new workload would adopt.
    orphans: tokio::sync::Mutex<Orphans>,
    has_denied: AtomicBool,
}

impl ForeignObjectGuard {
    fn key(&self, resource: &Resource, namespace: &str, name: &str) -> u64 {
        self.hasher
            .hash_one((&resource.group, &resource.plural, namespace, name))
    }
}

impl Session {
    /// Makes the session deny changes to objects that the run did not create.
    #[must_use]
    pub fn protecting_foreign_objects(mut self) -> Self {
        self.foreign_guard = Some(Arc::default());
        self
    }

    pub fn has_denied_foreign_change(&self) -> bool {
        (self.foreign_guard.as_ref()).is_some_and(|guard| guard.has_denied.load(Relaxed))
    }

    /// Records that a change lacks the user's consent, and returns the error for it.
    pub fn deny_foreign_change(&self, problem: &str) -> ApiFailure {
        if let Some(guard) = &self.foreign_guard {
            guard.has_denied.store(true, Relaxed);
        }
        let message = format!("{problem}; to let the run change existing objects, add --yes");
        ApiFailure::new(Code::Denied, message)
    }

    /// Records an object that the server has created for the session.
    pub(super) fn allow_changes(&self, resource: &Resource, namespace: &str, name: &str) {
        if let Some(guard) = &self.foreign_guard
            && !self.owns_namespace(namespace)
        {
            let key = guard.key(resource, namespace, name);
            guard.created.lock().insert(key);
        }
    }

    /// Denies an operation on a foreign object. A deletion also removes the object from the guard's record.
    pub(super) async fn check_may_change(
        &self,
        operation: &Operation,
        resource: &Resource,
        (namespace, name): (&str, &str),
    ) -> Result<(), ApiFailure> {
        let leaves_objects_unchanged = matches!(
            (operation.op_type, &*operation.subresource),
            (OperationType::Get, _) | (OperationType::Create, "" | "token")
        );
        let Some(guard) = &self.foreign_guard else {
            return Ok(());
        };
        if self.owns_namespace(namespace) {
            return Ok(());
        }
        // The session of the set-up checks no grants, and the set-up has already checked its own workloads.
        if self.checks_grants && may_adopt(&resource.group, &resource.kind) {
            self.check_adopts_nothing(guard, operation).await?;
        }
        if leaves_objects_unchanged {
            return Ok(());
        }
        let object = format!("{resource} {}", full_name(namespace, name));
        let Some(resource) = resource.to_readable() else {
            return Err(self.deny_foreign_change(&format!("cannot check who created {object}")));
        };
        let key = guard.key(&resource, namespace, name);
        let is_recorded = match operation.op_type {
            OperationType::Delete => guard.created.lock().remove(&key),
            _ => guard.created.lock().contains(&key),
        };
        if is_recorded {
            return Ok(());
        }
        let problem = match self.is_foreign(resource, namespace, name).await {
            Ok(false) => return Ok(()),
            Ok(true) => format!("the run did not create {object}"),
            Err(failure) if failure.code == Code::Forbidden => {
                format!("cannot check who created {object}: {failure}")
            }
            Err(failure) => return Err(failure),
        };
        Err(self.deny_foreign_change(&problem))
    }

    /// A new workload would scale and delete the objects without a controller that match its selector.
    async fn check_adopts_nothing(
        &self,
        guard: &ForeignObjectGuard,
        operation: &Operation,
    ) -> Result<(), ApiFailure> {
        if !matches!(
            operation.op_type,
            OperationType::Create | OperationType::Apply
        ) {
            return Ok(());
        }
        let workload: Value = serde_json::from_str(&operation.body).unwrap_or_default();
        let mut orphans = guard.orphans.lock().await;
        match orphans.find_adopted_by(&self.cluster, &workload).await? {
            Some(object) => {
                let kind = string_or_empty(&workload["kind"]);
                Err(self.deny_foreign_change(&format!("a new {kind} would adopt {object}")))
            }
            None => Ok(()),
        }
    }

    /// Returns whether an object exists that is neither the run's, nor test data, nor a dependent of either.
    async fn is_foreign(
        &self,
        mut resource: Resource,
        namespace: &str,
        name: &str,
    ) -> Result<bool, ApiFailure> {
        let mut object = match self.get_stored(&resource, namespace, name).await {
            Err(failure) if failure.code == Code::NotFound => return Ok(false),
            object => object?,
        };
        for _ in 0..MAX_OWNER_CHAIN {
            if self.may_change_freely(&resource, &object["metadata"]) {
                return Ok(false);
            }
            let reference = &object["metadata"]["ownerReferences"][0];
            if reference.is_null() {
                break;
            }
            let [api_version, kind, name, uid] =
                ["apiVersion", "kind", "name", "uid"].map(|key| string_or_empty(&reference[key]));
            resource = Resource::clone(&*self.resource(&api_version, &kind).await?);
            let namespace = if resource.namespaced { namespace } else { "" };
            object = match self.get_stored(&resource, namespace, &name).await {
                Ok(owner) if owner["metadata"]["uid"] == uid => owner,
                Err(failure) if failure.code != Code::NotFound => return Err(failure),
                // The garbage collector is about to delete the dependent of a missing owner.
                _ => return Ok(self.predates_run(&object["metadata"])),
            };
        }
        Ok(true)
    }

    fn may_change_freely(&self, resource: &Resource, metadata: &Value) -> bool {
        // The nodes of the run's pools have no run label.
        let is_new_virtual_node =
            !metadata["labels"][POOL_LABEL].is_null() && !self.predates_run(metadata);
        self.run.may_have_created(metadata)
            || is_new_virtual_node
            || is_test_data(&resource.to_string(), metadata)
    }

    fn predates_run(&self, metadata: &Value) -> bool {
        creation_second(metadata) < self.run.start_second()
    }
}
