//! `kperf:benchmark/cluster`: namespaces, single and bulk object operations, webhooks and background calls.

mod background_call;
mod bulk_intervals;
pub(super) mod bulk_operation;
mod dry_run_bulk;
pub(super) mod url_fetch;
mod webhook;

use std::{sync::Arc, time::Duration};

use kperf_cluster::{
    Operation, OperationType, RawRequest, Session,
    access::grant::Verb,
    api::{Code, Command, PatchType, Scope as ApiScope},
    session::stall_diagnosis::Selection,
};
use kperf_monitoring::observe::Work;
use kperf_run::Run;
use kperf_runtime::{
    Failure, Label,
    benchmark::{
        self, BulkHandle, BulkOptions, CallTimes, DiscoveredResource, Kind, Need, OpenCall, Scope,
        WebhookHandle,
    },
};
use serde_json::Value;

use self::{
    background_call::{BackgroundCalls, CallRequest},
    bulk_operation::{Accounting, Bulks},
    url_fetch::UrlFetch,
    webhook::Webhooks,
};
use super::{
    Benchmark, call_failure::to_plugin_failure, change_guard::ChangeGuard,
    measured_work::WorkTracker, run_namespace::RunSetup, shared::Shared,
    stalled_waits::StalledWaits,
};

pub(super) fn to_api_scope(scope: Scope) -> ApiScope {
    ApiScope {
        namespace: scope.namespace,
        label_selector: scope.label_selector,
        field_selector: scope.field_selector,
    }
}

pub(super) fn to_selection(kind: &Kind, scope: ApiScope) -> Arc<Selection> {
    Arc::new(Selection {
        api_version: kind.api_version.clone(),
        kind: kind.kind.clone(),
        scope,
    })
}

fn parse_patch_type(text: &str) -> Result<PatchType, Failure> {
    text.parse().map_err(to_plugin_failure)
}

pub(super) struct ClusterOperations {
    benchmark: Arc<Benchmark>,
    session: Arc<Session>,
    stalls: Arc<StalledWaits>,
    guard: Arc<ChangeGuard>,
    work: Arc<WorkTracker>,
    setup: Arc<RunSetup>,
    bulks: Bulks,
    calls: BackgroundCalls,
    webhooks: Webhooks,
}

impl ClusterOperations {
    pub(super) fn new(run: &Run, shared: &Shared, setup: &Arc<RunSetup>) -> Self {
        Self {
            benchmark: Arc::clone(&shared.benchmark),
            session: Arc::clone(&shared.session),
            stalls: Arc::clone(&shared.stalls),
            guard: Arc::clone(&shared.guard),
            work: Arc::clone(&shared.work),
            setup: Arc::clone(setup),
            bulks: Bulks::new(run, shared),
            calls: BackgroundCalls::new(shared),
            webhooks: Webhooks::new(run, shared),
        }
    }

    pub(super) async fn discover(&self, gvk: Kind) -> Result<DiscoveredResource, Failure> {
        let defined = self
            .setup
            .definition()
            .defined_kinds()
            .iter()
            .find(|resource| {
                resource.api_version() == gvk.api_version
                    && (resource.kind == gvk.kind || resource.plural == gvk.kind)
            });
        let served = self.session.resource(&gvk.api_version, &gvk.kind).await;
        let resource = match (&served, defined) {
            (Ok(resource), _) => &**resource,
            (Err(failure), Some(resource)) if failure.code == Code::NoSuchKind => resource,
            (Err(failure), _) => return Err(to_plugin_failure(failure.clone())),
        };
        Ok(DiscoveredResource {
            plural: resource.plural.clone(),
            namespaced: resource.namespaced,
        })
    }

    pub(super) async fn create_namespace(
        &self,
        name: String,
        labels: Vec<Label>,
    ) -> Result<(), Failure> {
        if self.setup.is_provided_namespace(&name) {
            return Ok(());
        }
        self.setup.check_can_create_namespace(&name)?;
        self.guard.check_can_perform(|| {
            Operation::for_object(OperationType::Create, "v1", "Namespace", "", &name)
        })?;
        let labels: Vec<(String, String)> = labels.into_iter().map(Into::into).collect();
        self.work
            .count_request(self.session.create_namespace(&name, &labels).await)
    }

    pub(super) async fn delete_namespace(&self, name: String) -> Result<(), Failure> {
        if self.setup.is_provided_namespace(&name) {
            return Ok(());
        }
        self.guard.check_can_perform(|| {
            Operation::for_object(OperationType::Delete, "v1", "Namespace", "", &name)
        })?;
        self.work
            .count_request(self.session.delete_namespace(&name).await)
    }

    pub(super) async fn wait_namespaces_gone(
        &self,
        mut names: Vec<String>,
        timeout_ms: u64,
    ) -> Result<(), Failure> {
        names.retain(|name| !self.setup.is_provided_namespace(name));
        let timeout = Duration::from_millis(timeout_ms);
        let gone = self
            .session
            .wait_for_namespace_deletion(&names, timeout)
            .await;
        gone.map_err(to_plugin_failure)
    }

    pub(super) async fn create(&self, manifest: String) -> Result<String, Failure> {
        self.guard
            .check_can_perform(|| Operation::from_manifest(OperationType::Create, &manifest))?;
        self.work.start_single_write().await;
        let created = self.session.create(&manifest).await;
        let object = created.map_err(to_plugin_failure)?;
        // A namespace only holds the objects whose cost is of interest.
        let objects = u64::from(object["kind"] != "Namespace");
        self.work.add_single_requests(Work {
            requests: 1,
            objects,
        });
        Ok(object.to_string())
    }

    pub(super) async fn apply(&self, manifest: String) -> Result<String, Failure> {
        self.guard
            .check_can_perform(|| Operation::from_manifest(OperationType::Apply, &manifest))?;
        self.work.start_single_write().await;
        let object = self
            .work
            .count_request(self.session.apply(&manifest).await)?;
        Ok(object.to_string())
    }

    pub(super) async fn get(
        &self,
        gvk: Kind,
        namespace: String,
        name: String,
    ) -> Result<String, Failure> {
        let (version, kind) = (&gvk.api_version, &gvk.kind);
        let object = self
            .work
            .count_request(self.session.get(version, kind, &namespace, &name).await)?;
        let scope = ApiScope::namespace(namespace).fields(format!("metadata.name={name}"));
        self.stalls.on_read(&to_selection(&gvk, scope), 0);
        Ok(object.to_string())
    }

    pub(super) async fn list(&self, gvk: Kind, scope: Scope) -> Result<Vec<String>, Failure> {
        self.guard
            .declare_access(&[Verb::List], &gvk, &scope.namespace);
        let (version, kind) = (&gvk.api_version, &gvk.kind);
        let scope = to_api_scope(scope);
        let objects = self
            .work
            .count_request(self.session.list(version, kind, &scope).await)?;
        self.stalls
            .on_read(&to_selection(&gvk, scope), objects.len() as u64);
        Ok(objects.iter().map(Value::to_string).collect())
    }

    pub(super) async fn patch(
        &self,
        gvk: Kind,
        namespace: String,
        name: String,
        patch_type: String,
        subresource: String,
        body: String,
    ) -> Result<String, Failure> {
        self.guard.check_can_perform(|| {
            // The preview does not distinguish patch types.
            let change = OperationType::Patch(PatchType::Merge);
            Operation {
                subresource: subresource.clone(),
                ..Operation::for_object(change, &gvk.api_version, &gvk.kind, &namespace, &name)
            }
        })?;
        self.work.start_single_write().await;
        let patched = self.session.patch(
            &gvk.api_version,
            &gvk.kind,
            &namespace,
            &name,
            &subresource,
            self::parse_patch_type(&patch_type)?,
            &body,
        );
        Ok(self.work.count_request(patched.await)?.to_string())
    }

    pub(super) async fn delete(
        &self,
        gvk: Kind,
        namespace: String,
        name: String,
    ) -> Result<(), Failure> {
        let (version, kind) = (&gvk.api_version, &gvk.kind);
        self.guard.check_can_perform(|| {
            Operation::for_object(OperationType::Delete, version, kind, &namespace, &name)
        })?;
        self.work.start_single_write().await;
        self.work
            .count_request(self.session.delete(version, kind, &namespace, &name).await)
    }

    pub(super) async fn delete_all(&self, gvk: Kind, scope: Scope) -> Result<(), Failure> {
        // Only objects of the run are deleted, so the preview needs only the permission.
        self.guard
            .declare_access(&[Verb::DeleteCollection], &gvk, &scope.namespace);
        self.guard.check_can_modify()?;
        self.work.start_single_write().await;
        let (version, kind) = (&gvk.api_version, &gvk.kind);
        let deleted = self
            .session
            .delete_all(version, kind, &to_api_scope(scope))
            .await;
        self.work.add_single_requests(Work {
            requests: deleted.map_err(to_plugin_failure)?,
            objects: 0,
        });
        Ok(())
    }

    pub(super) async fn bulk(&self, options: BulkOptions) -> Result<Box<dyn BulkHandle>, Failure> {
        self.bulks.start(options, Accounting::Measured).await
    }

    pub(super) async fn unmeasured_bulk(
        &self,
        options: BulkOptions,
    ) -> Result<Box<dyn BulkHandle>, Failure> {
        self.bulks.start(options, Accounting::Unmeasured).await
    }

    pub(super) async fn declare(&self, operations: Vec<benchmark::Operation>, need: Need) {
        self.guard.declarations().add_operations(operations, need);
    }

    pub(super) async fn declare_creations(&self, manifest: String, count: u64) {
        self.guard.declarations().add_creations(&manifest, count);
    }

    pub(super) async fn webhook(&self, address: String) -> Result<Box<dyn WebhookHandle>, Failure> {
        self.webhooks.start(&address).await
    }

    pub(super) async fn fetch(&self, path: String, times: CallTimes) -> Result<OpenCall, Failure> {
        self.calls
            .start(CallRequest::ApiServer(RawRequest::Get(path)), times)
    }

    pub(super) async fn fetch_url(
        &self,
        url: String,
        times: CallTimes,
    ) -> Result<OpenCall, Failure> {
        let fetch = UrlFetch::new(&url, &self.benchmark)?;
        self.calls.start(CallRequest::Url(Box::new(fetch)), times)
    }

    pub(super) async fn exec(
        &self,
        namespace: String,
        pod: String,
        container: String,
        argv: Vec<String>,
        times: CallTimes,
    ) -> Result<OpenCall, Failure> {
        self.guard.check_can_modify()?;
        let command = Command {
            namespace,
            pod,
            container,
            argv,
        };
        self.calls
            .start(CallRequest::ApiServer(RawRequest::Exec(command)), times)
    }
}
