//! kperf's `postDel`: creates pods, and deletes the oldest of the pods it created.
//!
//! A pod may only be deleted after its creation has succeeded, so this generator observes the responses. Unlike
//! kperf's, the queue of created names is bounded. Pods that do not fit in the queue remain in the cluster, as do the
//! pods still queued at the end. All pods carry the run's label, so `kperf-host cleanup --run ID` removes them.

mod deletion_queue;
mod pod_manifest;
mod pod_names;

use kperf_sdk::generator::prelude::*;
use kube_requests::{Resource, base_query, encode_path, template};

use deletion_queue::CreatedQueue;
use pod_manifest::PodBody;
use pod_names::NameGenerator;

/// Which objects to create and delete.
#[derive(Deserialize, JsonSchema)]
#[serde(
    crate = "kperf_sdk::serde",
    rename_all = "camelCase",
    deny_unknown_fields
)]
#[schemars(extend("x-predictable" = true, "x-grants" = ["create,delete:{resource}.{group}@{namespace}"]))]
struct Config {
    /// API group; empty for the core group.
    #[serde(default)]
    group: String,
    /// API version, for example `v1`.
    #[schemars(length(min = 1))]
    version: String,
    /// Resource to create; only `pods` is supported.
    #[schemars(extend("enum" = ["pods"]))]
    resource: String,
    /// Namespace of the pods.
    #[serde(default)]
    namespace: String,
    /// Fraction of requests that are deletes, as long as there are pods to delete. Each thread prepares its first 16 requests
    /// before it has a response, so those are creates.
    #[serde(default)]
    #[schemars(range(min = 0.0, max = 0.5))]
    delete_ratio: f64,
    /// Size in bytes of the random environment variable `PAYLOAD`.
    #[serde(default)]
    #[schemars(range(min = 0))]
    payload_size: i64,
    /// Schedule the pods on kperf's virtual nodes (node label `type=kperf-virtualnodes`, taint `kperf.io/nodepool`).
    /// Otherwise they are scheduled on real nodes, as with kperf.
    #[serde(default)]
    virtual_nodes: bool,
}

struct PostDel {
    create: TemplateId,
    delete: TemplateId,
    random: Random,
    delete_ratio: f64,
    payload_bytes: usize,
    names: NameGenerator,
    pod: PodBody,
    created: CreatedQueue,
    /// The part of an object's path before the number in its name, and the part after it.
    path: String,
    suffix: String,
}

impl Generator for PostDel {
    type Config = Config;

    fn default_config() -> Option<Value> {
        Some(json!({
            "version": "v1",
            "resource": "pods",
            "namespace": "ns-0",
            "deleteRatio": 0.4,
            "payloadSize": 256
        }))
    }

    fn open(
        context: &OpenContext,
        config: Config,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let resource = Resource::new(&config.group, &config.version, &config.resource)?;
        if !(0.0..=0.5).contains(&config.delete_ratio) {
            let message = format!(
                "delete ratio must be between 0 and 0.5: {}, create proportion should be greater than delete",
                config.delete_ratio
            );
            return Err(Failure::invalid_config("deleteRatio", message));
        }
        let Ok(payload_bytes) = usize::try_from(config.payload_size) else {
            let message = format!("payloadSize must >= 0: {}", config.payload_size);
            return Err(Failure::invalid_config("payloadSize", message));
        };
        if config.resource != "pods" {
            let message = format!(
                "failed to render {0} template: unsupported resource type: {0}",
                config.resource
            );
            return Err(Failure::invalid_config("resource", message));
        }
        if config.namespace.is_empty() {
            kperf_sdk::warn!(
                "post_del: `namespace` is not set, so the API server will reject the requests"
            );
        }
        let query = base_query(context);
        let collection = resource.path(&config.namespace);
        let names = NameGenerator::new(context);
        // The template's path is never sent: each delete request sets its own path.
        let delete = template("DELETE", "DELETE", &format!("{collection}/:name"), &query)
            .hint("own-objects", "true");
        Ok(Self {
            create: templates.add(template("POST", "POST", &collection, &query)),
            delete: templates.add(delete),
            random: context.random(),
            delete_ratio: config.delete_ratio,
            payload_bytes,
            pod: PodBody::new(&config.namespace, &names, config.virtual_nodes),
            created: CreatedQueue::default(),
            path: format!("{}/{}", encode_path(&collection), names.prefix()),
            suffix: query.suffix(),
            names,
        })
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        while batch.has_room() {
            // Sample in steps of 0.001, as kperf does.
            let sample = self.random.below(1_000) as f64 / 1_000.0;
            let oldest = if sample < self.delete_ratio {
                self.created.take_oldest()
            } else {
                None
            };
            if let Some(number) = oldest {
                let request = batch.request(self.delete).tag(number);
                request.path((&self.path, number, &self.suffix));
            } else {
                let number = self.names.next_number();
                let payload = self.random.alphanumeric(self.payload_bytes);
                let request = batch.request(self.create).tag(number);
                request.body(self.pod.render(number, payload));
            }
        }
        Ok(())
    }
}

impl ReactiveGenerator for PostDel {
    fn observe(&mut self, outcomes: &Outcomes) -> Result<(), Failure> {
        for outcome in outcomes.iter() {
            let exists = if outcome.template == self.create {
                outcome.is_success()
            } else {
                // A failed deletion is retried later, unless the object does not exist.
                !outcome.is_success() && outcome.status != Some(404)
            };
            if exists {
                self.created.push(outcome.tag);
            }
        }
        Ok(())
    }
}

kperf_sdk::export_generator!(PostDel: ReactiveGenerator, name = "post_del");

#[cfg(test)]
mod tests;
