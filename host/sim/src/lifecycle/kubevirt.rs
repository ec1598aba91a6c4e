//! KubeVirt: its resources, and simplified versions of virt-controller and virt-handler.

mod definitions;
mod instance;
mod launcher;
mod machine;

use serde_json::Value;

pub(crate) use definitions::definitions;

use super::{Kind, Worker};
use crate::{
    json::{list, object},
    store::{Change, Object},
};

impl Worker {
    /// Removes a finalizer from a terminating object. Removing the last finalizer removes the object.
    fn release(&mut self, kind: Kind, of: &Object, finalizer: &str) {
        self.write(kind, of.namespace(), of.name(), |current| {
            if current.uid() != of.uid() || !current.is_leaving() {
                return Change::Keep;
            }
            let mut value = current.value.clone();
            let list = list(object(&mut value, "metadata"), "finalizers");
            list.retain(|f| f != finalizer);
            if list.is_empty() {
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
    let list = list(object(value, "metadata"), "finalizers");
    if !list.iter().any(|f| f == finalizer) {
        list.push(finalizer.into());
    }
}
