//! The controllers' access to objects. Controllers always use the current state, retry after a conflict, and create
//! nothing in a terminating namespace or for a terminating owner.

use std::sync::Arc;

use serde_json::{Value, json};

use super::{
    Kind, Worker,
    delay_queue::{Step, Task},
    owner_index::Phase,
};
use crate::{
    name_generation::{hash, letters, random_name},
    pod_security,
    resource_registry::Resource,
    store::{Change, Object, UpdateOutcome},
    verbs::{self, delete_immediately},
};

/// Maximum number of objects that a controller creates or deletes in one step, as in the real controllers, so that
/// other controllers are not starved.
pub(super) const BURST: u64 = 500;

impl Worker {
    pub(super) fn resource(&self, kind: Kind) -> Option<Arc<Resource>> {
        let (group, plural) = kind.resource();
        self.store.resource(group, "v1", plural)
    }

    pub(super) fn read(&self, kind: Kind, namespace: &str, name: &str) -> Option<Arc<Object>> {
        self.resource(kind)?.collection.get(namespace, name)
    }

    /// The current object; `None` if it is terminating.
    pub(super) fn read_active(
        &self,
        kind: Kind,
        namespace: &str,
        name: &str,
    ) -> Option<Arc<Object>> {
        let object = self.read(kind, namespace, name);
        object.filter(|object| !object.is_terminating())
    }

    /// Updates the object of a task if it still has the task's uid and is not terminating. Returns the object if it was
    /// changed.
    pub(super) fn update(
        &mut self,
        kind: Kind,
        task: &Task,
        change: impl Fn(&Object) -> Option<Value>,
    ) -> Option<Arc<Object>> {
        self.write(kind, &task.namespace, &task.name, |object| {
            let is_target = object.uid() == task.uid && !object.is_terminating();
            match change(object).filter(|value| is_target && *value != object.value) {
                Some(value) => Change::Replace(value),
                None => Change::Keep,
            }
        })
    }

    /// Updates an object, even if it is terminating. Returns the object if it was changed.
    pub(super) fn write(
        &mut self,
        kind: Kind,
        namespace: &str,
        name: &str,
        change: impl Fn(&Object) -> Change,
    ) -> Option<Arc<Object>> {
        let resource = self.resource(kind)?;
        match self
            .store
            .update_infallible(&resource, namespace, name, change)?
        {
            UpdateOutcome::Unchanged(_) => None,
            UpdateOutcome::Replaced(object) | UpdateOutcome::Removed(object) => {
                self.observe(kind, namespace, name);
                Some(object)
            }
        }
    }

    /// Updates the status of an object, unless the object has been replaced by one with another uid.
    pub(super) fn write_status(
        &mut self,
        kind: Kind,
        object: &Object,
        update_status: impl Fn(&mut Value),
    ) -> Option<Arc<Object>> {
        let uid = object.uid();
        self.write(kind, object.namespace(), object.name(), |current| {
            if current.uid() != uid {
                return Change::Keep;
            }
            let mut value = current.value.clone();
            crate::json_accessors::object_field_mut(&mut value, "status");
            update_status(&mut value);
            if value == current.value {
                Change::Keep
            } else {
                Change::Replace(value)
            }
        })
    }

    /// Creates an object that is controlled by `owner`. Returns `None` if the name is taken, the object is invalid or
    /// denied by admission, or the owner or the namespace is being deleted.
    pub(super) fn create_child(
        &mut self,
        kind: Kind,
        owner_kind: Kind,
        owner: &Object,
        name: ChildName<'_>,
        mut value: Value,
    ) -> Option<Arc<Object>> {
        let resource = self.resource(kind)?;
        let namespace = owner.namespace();
        if self.is_namespace_terminating(namespace) {
            return None;
        }
        let metadata = &mut value["metadata"];
        metadata["namespace"] = json!(namespace);
        metadata["ownerReferences"] = json!([{
            "apiVersion": owner.value["apiVersion"], "kind": owner.value["kind"], "name": owner.name(),
            "uid": owner.uid(), "controller": true, "blockOwnerDeletion": true,
        }]);
        if let ChildName::Prefix(prefix) = name {
            metadata["generateName"] = json!(prefix);
        }
        // If a random name is taken, another one is almost certainly free. An exact name stays taken.
        let attempts = match name {
            ChildName::Exact(_) => 1,
            ChildName::Prefix(_) => 8,
        };
        for _ in 0..attempts {
            let name = match name {
                ChildName::Exact(name) => name.to_owned(),
                ChildName::Prefix(prefix) => random_name(prefix, self.next_random()),
            };
            let mut value = value.clone();
            value["metadata"]["name"] = json!(name);
            if let Err(mismatch) = resource.check_types(&value) {
                let reason = mismatch.decode_message();
                tracing::debug!(owner = owner.name(), "cannot create {name}: {reason}");
                return None;
            }
            verbs::prepare(&resource, &mut value, &self.store.uids);
            let admission = crate::object_validation::object(&resource, &value)
                .and_then(|()| pod_security::admit(&self.store, &resource, namespace, &value));
            if let Err(status) = admission {
                let reason = status.message;
                tracing::debug!(owner = owner.name(), "cannot create {name}: {reason}");
                return None;
            }
            let Ok(object) = self.store.create(&resource, namespace, &name, value) else {
                continue;
            };
            self.observe(kind, namespace, &name);
            // If the owner has been deleted in the meantime, garbage collection did not see this object, so delete it
            // here.
            let current_owner = self.read(owner_kind, namespace, owner.name());
            if current_owner.is_none_or(|current_owner| current_owner.uid() != owner.uid()) {
                self.force_delete(kind, namespace, &name, object.uid());
                return None;
            }
            return Some(object);
        }
        None
    }

    /// Deletes an object with the default delete options.
    pub(super) fn delete(&mut self, kind: Kind, namespace: &str, name: &str, uid: &str) {
        if let Some(resource) = self.resource(kind) {
            verbs::delete_with_defaults(&self.store, &resource, namespace, name, uid);
            self.observe(kind, namespace, name);
        }
    }

    pub(super) fn delete_all(
        &mut self,
        kind: Kind,
        namespace: &str,
        names_and_uids: Vec<(String, String)>,
    ) {
        for (name, uid) in names_and_uids {
            self.delete(kind, namespace, &name, &uid);
        }
    }

    /// Deletes the finished objects of an owner.
    pub(super) fn delete_finished(&mut self, kind: Kind, owner: &Object) {
        let group = self.members.group(owner.uid());
        let members = group.into_iter().flat_map(|group| &group.members);
        let finished = members
            .filter(|(_, member)| member.phase != Phase::Unfinished && !member.terminating)
            .map(|(name, member)| (name.clone(), member.uid.clone()))
            .collect();
        self.delete_all(kind, owner.namespace(), finished);
    }

    /// Deletes an object without a grace period.
    pub(super) fn force_delete(&mut self, kind: Kind, namespace: &str, name: &str, uid: &str) {
        if let Some(resource) = self.resource(kind) {
            delete_immediately(&self.store, &resource, namespace, name, uid);
            self.observe(kind, namespace, name);
        }
    }

    /// Requeues the sync of an object whose controller has reached the [`BURST`] limit.
    pub(super) fn requeue(&mut self, kind: Kind, object: &Object) {
        self.enqueue_now(Step::Sync(kind), object.namespace(), object.name());
    }

    /// True if a namespace is terminating or gone, so that no objects may be created in it.
    pub(super) fn is_namespace_terminating(&self, namespace: &str) -> bool {
        self.read_active(Kind::Namespace, "", namespace).is_none()
    }
}

/// The name of an object that a controller creates.
#[derive(Clone, Copy, Debug)]
pub(super) enum ChildName<'a> {
    Exact(&'a str),
    /// This prefix with a random suffix.
    Prefix(&'a str),
}

/// Creates an object from a template, with the template's labels, annotations and spec.
pub(super) fn from_template(template: &Value) -> Value {
    let mut value = json!({"metadata": {}, "spec": template["spec"]});
    for field in ["labels", "annotations", "finalizers"] {
        let template_value = &template["metadata"][field];
        if !template_value.is_null() {
            value["metadata"][field] = template_value.clone();
        }
    }
    value
}

pub(super) fn add_labels(object: &mut Value, labels: &[(&str, &str)]) {
    let map = crate::json_accessors::object_field_mut(&mut object["metadata"], "labels");
    for (key, value) in labels {
        map.insert((*key).to_owned(), json!(value));
    }
}

/// A hash of a template for names and labels, like `pod-template-hash`.
pub(super) fn template_hash(template: &Value) -> String {
    letters(hash(&template.to_string(), 0)).take(10).collect()
}

/// Reads a number from a spec; `default` if it is not set.
pub(super) fn u64_or(value: &Value, default: u64) -> u64 {
    value.as_u64().unwrap_or(default)
}
