//! KubeVirt: its resources, and simplified versions of virt-controller and virt-handler.

mod crds;
mod launcher_pod;
mod vm;
mod vmi;

use serde_json::Value;

pub(crate) use crds::definitions;

use super::{Kind, Worker};
use crate::{
    json_accessors::{array_field_mut, object_field_mut},
    store::{Change, Object},
};

impl Worker {
    /// Removes a finalizer from a terminating object. Removing the last finalizer removes the object.
    fn remove_finalizer(&mut self, kind: Kind, target: &Object, finalizer: &str) {
        self.write(kind, target.namespace(), target.name(), |current| {
            if current.uid() != target.uid() || !current.is_terminating() {
                return Change::Keep;
            }
            let mut value = current.value.clone();
            let finalizers =
                array_field_mut(object_field_mut(&mut value, "metadata"), "finalizers");
            finalizers.retain(|f| f != finalizer);
            if finalizers.is_empty() {
                Change::Remove(value)
            } else if value == current.value {
                Change::Keep
            } else {
                Change::Replace(value)
            }
        });
    }
}

fn add_finalizer(value: &mut Value, finalizer: &str) {
    let finalizers = array_field_mut(object_field_mut(value, "metadata"), "finalizers");
    if !finalizers.iter().any(|f| f == finalizer) {
        finalizers.push(finalizer.into());
    }
}
