//! `kperf:benchmark/cluster`: namespaces, single and bulk object operations, webhooks and background calls.

mod bulk;
pub(super) mod call;
mod dry_bulk;
pub(super) mod webhook;

use std::{sync::Arc, time::Duration};

use kperf_cluster::{
    Change, Operation, RawRequest,
    access::grant::Verb,
    api::{ApiFailure, Command, PatchType, Scope as ApiScope},
};
use kperf_runtime::{
    Failure, Label, async_trait,
    benchmark::{
        BulkHandle, BulkOptions, CallTimes, ClusterHost, Kind, OpenCall, Scope, WebhookHandle,
    },
};
use serde_json::Value;

use self::dry_bulk::DryBulk;
use super::host::{Host, of_api};

fn as_text(object: Result<Value, ApiFailure>) -> Result<String, Failure> {
    object.map(|object| object.to_string()).map_err(of_api)
}

fn scope(within: Scope) -> ApiScope {
    ApiScope {
        namespace: within.namespace,
        label_selector: within.label_selector,
        field_selector: within.field_selector,
    }
}

fn patch_type(text: &str) -> Result<PatchType, Failure> {
    text.parse().map_err(of_api)
}

#[async_trait]
impl ClusterHost for Host {
    async fn create_namespace(&self, name: String, labels: Vec<Label>) -> Result<(), Failure> {
        self.may_perform(|| Operation::of_object(Change::Create, "v1", "Namespace", "", &name))?;
        let labels: Vec<(String, String)> = labels.into_iter().map(Into::into).collect();
        let created = self.session.create_namespace(&name, &labels).await;
        created.map_err(of_api)
    }

    async fn delete_namespace(&self, name: String) -> Result<(), Failure> {
        self.may_perform(|| Operation::of_object(Change::Delete, "v1", "Namespace", "", &name))?;
        let deleted = self.session.delete_namespace(&name).await;
        deleted.map_err(of_api)
    }

    async fn wait_namespaces_gone(
        &self,
        names: Vec<String>,
        timeout_ms: u64,
    ) -> Result<(), Failure> {
        let timeout = Duration::from_millis(timeout_ms);
        let gone = self.session.namespaces_gone(&names, timeout).await;
        gone.map_err(of_api)
    }

    async fn create(&self, manifest: String) -> Result<String, Failure> {
        self.may_perform(|| Operation::of_manifest(Change::Create, &manifest))?;
        as_text(self.session.create(&manifest).await)
    }

    async fn apply(&self, manifest: String) -> Result<String, Failure> {
        self.may_perform(|| Operation::of_manifest(Change::Apply, &manifest))?;
        as_text(self.session.apply(&manifest).await)
    }

    async fn get(&self, of: Kind, namespace: String, name: String) -> Result<String, Failure> {
        let (version, kind) = (&of.api_version, &of.kind);
        as_text(self.session.get(version, kind, &namespace, &name).await)
    }

    async fn list(&self, of: Kind, within: Scope) -> Result<Vec<String>, Failure> {
        self.declare_access(&[Verb::List], &of, &within.namespace);
        let (version, kind) = (&of.api_version, &of.kind);
        let listed = self.session.list(version, kind, &scope(within)).await;
        let objects = listed.map_err(of_api)?;
        Ok(objects.iter().map(Value::to_string).collect())
    }

    async fn patch(
        &self,
        of: Kind,
        namespace: String,
        name: String,
        patch_type: String,
        subresource: String,
        body: String,
    ) -> Result<String, Failure> {
        self.may_perform(|| {
            // The preview does not distinguish patch types.
            let change = Change::Patch(PatchType::Merge);
            Operation {
                subresource: subresource.clone(),
                ..Operation::of_object(change, &of.api_version, &of.kind, &namespace, &name)
            }
        })?;
        let patched = self.session.patch(
            &of.api_version,
            &of.kind,
            &namespace,
            &name,
            &subresource,
            self::patch_type(&patch_type)?,
            &body,
        );
        as_text(patched.await)
    }

    async fn delete(&self, of: Kind, namespace: String, name: String) -> Result<(), Failure> {
        let (version, kind) = (&of.api_version, &of.kind);
        self.may_perform(|| {
            Operation::of_object(Change::Delete, version, kind, &namespace, &name)
        })?;
        let deleted = self.session.delete(version, kind, &namespace, &name).await;
        deleted.map_err(of_api)
    }

    async fn delete_all(&self, of: Kind, within: Scope) -> Result<(), Failure> {
        // Only objects of the run are deleted, so the preview needs only the permission.
        self.declare_access(&[Verb::DeleteCollection], &of, &within.namespace);
        self.may_change()?;
        let (version, kind) = (&of.api_version, &of.kind);
        let deleted = self.session.delete_all(version, kind, &scope(within)).await;
        deleted.map_err(of_api)
    }

    async fn bulk(&self, options: BulkOptions) -> Result<Box<dyn BulkHandle>, Failure> {
        if let Err(denial) = self.may_change() {
            let declared = Arc::clone(&self.declared);
            return Ok(Box::new(DryBulk { declared, denial }));
        }
        Ok(Box::new(bulk::Changing::start(self, options)?))
    }

    async fn webhook(&self, address: String) -> Result<Box<dyn WebhookHandle>, Failure> {
        webhook::start(self, &address).await
    }

    async fn fetch(&self, path: String, times: CallTimes) -> Result<OpenCall, Failure> {
        call::start(self, RawRequest::Get(path), times)
    }

    async fn exec(
        &self,
        namespace: String,
        pod: String,
        container: String,
        words: Vec<String>,
        times: CallTimes,
    ) -> Result<OpenCall, Failure> {
        self.may_change()?;
        let command = Command {
            namespace,
            pod,
            container,
            words,
        };
        call::start(self, RawRequest::Exec(command), times)
    }
}
