//! The access that a search needs outside its own namespace.

use kperf_cluster::{access::grant::Grant, api::Cluster};
use kperf_process::blocking_runtime::BlockingRuntime;
use kperf_run::job::Job;
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::Value;

use crate::{Mode, Resolver};

impl Resolver<'_> {
    /// Returns the grant for the copies of a manifest in the namespace of `--namespace`.
    pub(super) fn grant_for_copies(&self, manifest: &Value, job: &Job) -> Option<Grant> {
        let namespace = self.request.namespace.as_ref()?;
        let (api_version, kind) = (manifest["apiVersion"].as_str()?, manifest["kind"].as_str()?);
        let guess = || ApiResource::from_gvk(&GroupVersionKind::gvk("", "", kind)).plural;
        let resource = match api_version.split_once('/') {
            Some((group, _)) => {
                let plural = self.find_plural(api_version, kind, job);
                format!("{}.{group}", plural.unwrap_or_else(guess))
            }
            None => guess(),
        };
        format!("create,list,watch,delete,deletecollection:{resource}@{namespace}")
            .parse()
            .ok()
    }

    /// Ignores errors, because the run reports an unreachable server or an unknown kind itself.
    fn find_plural(&self, api_version: &str, kind: &str, job: &Job) -> Option<String> {
        let mut defined = job.setup.defined_kinds().iter();
        if let Some(resource) =
            defined.find(|resource| resource.kind == kind && resource.api_version() == api_version)
        {
            return Some(resource.plural.clone());
        }
        if self.request.mode == Mode::Validate {
            return None;
        }
        let target = job.resolve_target().ok()?;
        BlockingRuntime::new().ok()?.block_on(async {
            let cluster = Cluster::new(&target.server).ok()?;
            let resource = cluster.resolve_kind(api_version, kind).await.ok()?;
            Some(resource.plural.clone())
        })
    }
}
