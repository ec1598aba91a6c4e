//! `kperf:benchmark/cluster`: single and bulk operations on namespaces and objects.

use wasmtime::component::Resource;
use wasmtime_wasi::async_trait;

pub use crate::bindings_v0_1::kperf::benchmark::cluster::{
    Action, ActionEvent, BulkOptions, BulkOutcome, CallTimes, DiscoveredResource, Kind, Need,
    Operation, Reply, Scope, WrittenObject,
};
use crate::{
    Label,
    bindings_v0_1::kperf::benchmark::cluster,
    host_call_failure::{Failure, failure},
    instance_state::Guest,
};

host_functions! {
    ClusterHost for cluster {
        discover(of: Kind) -> Result<DiscoveredResource, Failure>;
        create_namespace(name: String, labels: Vec<Label>) -> Result<(), Failure>;
        delete_namespace(name: String) -> Result<(), Failure>;
        wait_namespaces_gone(names: Vec<String>, timeout_ms: u64) -> Result<(), Failure>;
        create(manifest: String) -> Result<String, Failure>;
        apply(manifest: String) -> Result<String, Failure>;
        get(of: Kind, namespace: String, name: String) -> Result<String, Failure>;
        list(of: Kind, within: Scope) -> Result<Vec<String>, Failure>;
        patch(
            of: Kind, namespace: String, name: String, patch_type: String, subresource: String, body: String,
        ) -> Result<String, Failure>;
        delete(of: Kind, namespace: String, name: String) -> Result<(), Failure>;
        delete_all(of: Kind, within: Scope) -> Result<(), Failure>;
        declare(operations: Vec<Operation>, need: Need) -> ();
        declare_creations(manifest: String, count: u64) -> ();
    }
    also {
        bulk(options: BulkOptions) -> Result<Box<dyn BulkHandle>, Failure>;
        unmeasured_bulk(options: BulkOptions) -> Result<Box<dyn BulkHandle>, Failure>;
        webhook(address: String) -> Result<Box<dyn WebhookHandle>, Failure>;
        fetch(path: String, times: CallTimes) -> Result<OpenCall, Failure>;
        fetch_url(url: String, times: CallTimes) -> Result<OpenCall, Failure>;
        exec(
            namespace: String, pod: String, container: String, command: Vec<String>, times: CallTimes,
        ) -> Result<OpenCall, Failure>;
    }
}

/// A bulk operation. If it is dropped before [`BulkHandle::finish`], it must stop sending.
#[async_trait]
pub trait BulkHandle: Send {
    /// Queues actions; waits while the queue is full.
    async fn push(&mut self, actions: Vec<Action>) -> Result<(), Failure>;
    fn events(&mut self) -> Result<Vec<ActionEvent>, Failure> {
        Ok(Vec::new())
    }
    async fn finish(self: Box<Self>) -> Result<BulkOutcome, Failure>;
    /// Called if the plugin drops the bulk operation without finishing it.
    async fn cancel(self: Box<Self>) {}
}

/// A plugin's bulk operation, or the reason why the host could not start it. The WIT constructor cannot fail, so the
/// other methods of the resource return that failure.
pub type OpenBulk = Result<Box<dyn BulkHandle>, Failure>;

impl cluster::HostBulk for Guest {
    async fn new(&mut self, options: BulkOptions) -> wasmtime::Result<Resource<OpenBulk>> {
        let bulk = self.host()?.bulk(options).await;
        Ok(self.table.push(bulk)?)
    }

    async fn unmeasured(&mut self, options: BulkOptions) -> wasmtime::Result<Resource<OpenBulk>> {
        let bulk = self.host()?.unmeasured_bulk(options).await;
        Ok(self.table.push(bulk)?)
    }

    async fn push(
        &mut self,
        bulk: Resource<OpenBulk>,
        actions: Vec<Action>,
    ) -> wasmtime::Result<Result<(), Failure>> {
        Ok(match self.resource_mut(&bulk)? {
            Ok(bulk) => bulk.push(actions).await,
            Err(error) => Err(error.clone()),
        })
    }

    async fn events(
        &mut self,
        bulk: Resource<OpenBulk>,
    ) -> wasmtime::Result<Result<Vec<ActionEvent>, Failure>> {
        Ok(match self.resource_mut(&bulk)? {
            Ok(bulk) => bulk.events(),
            Err(error) => Err(error.clone()),
        })
    }

    async fn finish(
        &mut self,
        bulk: Resource<OpenBulk>,
    ) -> wasmtime::Result<Result<BulkOutcome, Failure>> {
        let finished = Err(failure("closed", "the bulk operation has already finished"));
        Ok(
            match std::mem::replace(self.resource_mut(&bulk)?, finished) {
                Ok(bulk) => bulk.finish().await,
                Err(error) => Err(error),
            },
        )
    }

    async fn drop(&mut self, bulk: Resource<OpenBulk>) -> wasmtime::Result<()> {
        if let Ok(bulk) = self.table.delete(bulk)? {
            bulk.cancel().await;
        }
        Ok(())
    }
}

/// A webhook must keep responding after its handle is dropped: deleting objects after the run may still invoke it.
pub trait WebhookHandle: Send {
    fn client_config(&self) -> String;
    fn delay(&self, ms: u64);
    fn calls(&self) -> u64;
}

pub type OpenWebhook = Box<dyn WebhookHandle>;

impl cluster::HostWebhook for Guest {
    async fn start(
        &mut self,
        address: String,
    ) -> wasmtime::Result<Result<Resource<OpenWebhook>, Failure>> {
        let webhook = self.host()?.webhook(address).await;
        self.register_resource(webhook)
    }

    forward_to_handle!(OpenWebhook {
        client_config() -> String;
        delay(ms: u64) -> ();
        calls() -> u64;
    });
}

/// A call is a background request whose response is not a Kubernetes object: a fetch, or a command in a container. A call
/// that is dropped must stop sending requests.
#[async_trait]
pub trait CallHandle: Send {
    async fn next(&mut self, timeout_ms: u64) -> Result<Option<Reply>, Failure>;
}

pub type OpenCall = Box<dyn CallHandle>;

impl cluster::HostCall for Guest {
    async fn fetch(
        &mut self,
        path: String,
        times: CallTimes,
    ) -> wasmtime::Result<Result<Resource<OpenCall>, Failure>> {
        let call = self.host()?.fetch(path, times).await;
        self.register_resource(call)
    }

    async fn fetch_url(
        &mut self,
        url: String,
        times: CallTimes,
    ) -> wasmtime::Result<Result<Resource<OpenCall>, Failure>> {
        let call = self.host()?.fetch_url(url, times).await;
        self.register_resource(call)
    }

    async fn exec(
        &mut self,
        namespace: String,
        pod: String,
        container: String,
        command: Vec<String>,
        times: CallTimes,
    ) -> wasmtime::Result<Result<Resource<OpenCall>, Failure>> {
        let host = self.host()?;
        let call = host.exec(namespace, pod, container, command, times).await;
        self.register_resource(call)
    }

    forward_to_handle!(OpenCall {
        next(timeout_ms: u64).await -> Result<Option<Reply>, Failure>;
    });
}
