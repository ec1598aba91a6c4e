//! The access that a search needs outside its own namespace.

use kperf_cluster::access::grant::Grant;
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::Value;

use crate::plan::Resolver;

impl Resolver<'_> {
    /// Returns the grant for the copies of a manifest in the namespace of `--namespace`. A third-party generator would share
    /// the grant, so the user has to give it in that case.
    pub(super) fn grant_for_copies(&self, manifest: &Value) -> Option<Grant> {
        if self.plugins.has_third_party_workload() {
            return None;
        }
        let namespace = self.request.namespace.as_ref()?;
        let kind = GroupVersionKind::gvk("", "", manifest["kind"].as_str()?);
        let mut resource = ApiResource::from_gvk(&kind).plural;
        if let Some((group, _)) = manifest["apiVersion"].as_str()?.split_once('/') {
            resource = format!("{resource}.{group}");
        }
        format!("create,list,watch,delete,deletecollection:{resource}@{namespace}")
            .parse()
            .ok()
    }
}
