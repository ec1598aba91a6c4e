//! The controllers' access to objects. Controllers always use the current state, retry after a conflict, and create
//! nothing in a terminating namespace or for a terminating owner.

use std::sync::Arc;

use serde_json::{Value, json};

use super::{
    Kind, Worker,
    members::Phase,
    queue::{Step, Task},
};
use crate::{
    names::{hash, letters, random_name},
    pod_security,
    registry::Resource,
    store::{Change, Object, Outcome},
    verbs::{self, remove_now},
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
    pub(super) fn read_living(
        &self,
        kind: Kind,
        namespace: &str,
        name: &str,
    ) -> Option<Arc<Object>> {
        let object = self.read(kind, namespace, name);
        object.filter(|object| !object.is_leaving())
    }

    /// Updates the object of a task if it still has the task's uid and is not terminating. Returns the object if it was
    /// changed.
    pub(super) fn change(
        &mut self,
        kind: Kind,
        task: &Task,
        change: impl Fn(&Object) -> Option<Value>,
    ) -> Option<Arc<Object>> {
        self.write(kind, &task.namespace, &task.name, |object| {
            let wanted = object.uid() == task.uid && !object.is_leaving();
            match change(object).filter(|value| wanted && *value != object.value) {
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
        match self.store.rewrite(&resource, namespace, name, change)? {
            Outcome::Kept(_) => None,
            Outcome::Replaced(object) | Outcome::Removed(object) => {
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
        status: impl Fn(&mut Value),
    ) -> Option<Arc<Object>> {
        let uid = object.uid();
        self.write(kind, object.namespace(), object.name(), |current| {
            if current.uid() != uid {
                return Change::Keep;
            }
            let mut value = current.value.clone();
            crate::json::object(&mut value, "status");
            status(&mut value);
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
        if self.is_leaving_namespace(namespace) {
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
        let tries = match name {
            ChildName::Exact(_) => 1,
            ChildName::Prefix(_) => 8,
        };
        for _ in 0..tries {
            let name = match name {
                ChildName::Exact(name) => name.to_owned(),
                ChildName::Prefix(prefix) => random_name(prefix, self.random()),
            };
            let mut value = value.clone();
            value["metadata"]["name"] = json!(name);
            if let Err(misfit) = resource.check_types(&value) {
                let why = misfit.decoding();
                tracing::debug!(owner = owner.name(), "cannot create {name}: {why}");
                return None;
            }
            verbs::prepare(&resource, &mut value);
            let fits = verbs::validate::object(&resource, &value)
                .and_then(|()| pod_security::admit(&self.store, &resource, namespace, &value));
            if let Err(refused) = fits {
                let why = refused.message;
                tracing::debug!(owner = owner.name(), "cannot create {name}: {why}");
                return None;
            }
            let Ok(object) = self.store.create(&resource, namespace, &name, value) else {
                continue;
            };
            self.observe(kind, namespace, &name);
            // If the owner has been deleted in the meantime, garbage collection did not see this object, so delete it
            // here.
            let now = self.read(owner_kind, namespace, owner.name());
            if now.is_none_or(|now| now.uid() != owner.uid()) {
                self.remove(kind, namespace, &name, object.uid());
                return None;
            }
            return Some(object);
        }
        None
    }

    /// Deletes an object with the default delete options.
    pub(super) fn delete(&mut self, kind: Kind, namespace: &str, name: &str, uid: &str) {
        if let Some(resource) = self.resource(kind) {
            verbs::delete_now_or_gracefully(&self.store, &resource, namespace, name, uid);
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
            .filter(|(_, member)| member.phase != Phase::Underway && !member.leaving)
            .map(|(name, member)| (name.clone(), member.uid.clone()))
            .collect();
        self.delete_all(kind, owner.namespace(), finished);
    }

    /// Deletes an object without a grace period.
    pub(super) fn remove(&mut self, kind: Kind, namespace: &str, name: &str, uid: &str) {
        if let Some(resource) = self.resource(kind) {
            remove_now(&self.store, &resource, namespace, name, uid);
            self.observe(kind, namespace, name);
        }
    }

    /// Requeues the sync of an object whose controller has reached the [`BURST`] limit.
    pub(super) fn sync_again(&mut self, kind: Kind, object: &Object) {
        self.at_once(Step::Sync(kind), object.namespace(), object.name());
    }

    /// True if a namespace is terminating or gone, so that no objects may be created in it.
    pub(super) fn is_leaving_namespace(&self, namespace: &str) -> bool {
        self.read_living(Kind::Namespace, "", namespace).is_none()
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
        let given = &template["metadata"][field];
        if !given.is_null() {
            value["metadata"][field] = given.clone();
        }
    }
    value
}

pub(super) fn add_labels(object: &mut Value, labels: &[(&str, &str)]) {
    let map = crate::json::object(&mut object["metadata"], "labels");
    for (key, value) in labels {
        map.insert((*key).to_owned(), json!(value));
    }
}

/// A hash of a template for names and labels, like `pod-template-hash`.
pub(super) fn template_hash(template: &Value) -> String {
    letters(hash(&template.to_string(), 0)).take(10).collect()
}

/// Reads a number from a spec; `default` if it is not set.
pub(super) fn count(value: &Value, default: u64) -> u64 {
    value.as_u64().unwrap_or(default)
}
