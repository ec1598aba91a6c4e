//! A separate namespace for each case, which isolates cases from each other.

use serde_json::{Value, json};

use crate::api_client::Api;

/// A namespace that is deleted, with all its objects, when dropped.
pub(crate) struct Namespace<'a> {
    api: &'a Api,
    pub(crate) name: String,
}

impl<'a> Namespace<'a> {
    pub(crate) fn create(api: &'a Api, prefix: &str, labels: &Value) -> anyhow::Result<Self> {
        let name = api
            .post(
                "/api/v1/namespaces",
                &json!({
                    "apiVersion": "v1", "kind": "Namespace",
                    "metadata": {"generateName": format!("conformance-{prefix}-"), "labels": labels},
                }),
            )
            .expect_status(201)?
            .str("/metadata/name")?;
        Ok(Self { api, name })
    }

    /// The path of a resource or object in the core group, such as `pods` or `pods/a`.
    pub(crate) fn core(&self, resource: &str) -> String {
        format!("/api/v1/namespaces/{}/{resource}", self.name)
    }

    /// The path of a resource or object in a named group, such as `apps/v1`.
    pub(crate) fn group(&self, group_version: &str, resource: &str) -> String {
        format!("/apis/{group_version}/namespaces/{}/{resource}", self.name)
    }

    /// Returns a guard that force-deletes a core group object, such as `pods/a`. Call it before creating the object.
    pub(crate) fn force_delete_on_drop(&self, object: &str) -> ForceDeleteGuard<'a> {
        ForceDeleteGuard {
            api: self.api,
            path: self.core(object),
        }
    }

    pub(crate) fn apps(&self, resource: &str) -> String {
        self.group("apps/v1", resource)
    }
}

impl Drop for Namespace<'_> {
    fn drop(&mut self) {
        self.api
            .remove(&format!("/api/v1/namespaces/{}", self.name));
    }
}

/// Force-deletes an object when dropped. For objects that would block the deletion of their namespace, because they
/// have a finalizer or are bound to a node that does not exist.
pub(crate) struct ForceDeleteGuard<'a> {
    api: &'a Api,
    path: String,
}

impl Drop for ForceDeleteGuard<'_> {
    fn drop(&mut self) {
        self.api.force_delete(&self.path);
    }
}
