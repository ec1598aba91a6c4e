//! Records the operations that a plugin declares, or that it pushes to a bulk operation in a dry run.

use std::sync::Arc;

use kperf_cluster::{OperationType, access::grant::Verb};
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{Action, BulkHandle, BulkOutcome, Need, Operation},
    failure,
};
use serde_json::Value;

use super::bulk_operation::to_api_operation;
use crate::benchmark::change_guard::{ChangeGuard, Declarations, WRITE_DENIED};

impl Declarations {
    pub(super) fn add_operations(&mut self, operations: Vec<Operation>, need: Need) {
        let intents = match need {
            Need::Required => &mut self.intents,
            Need::Optional => self.intents.optional_mut(),
        };
        for operation in operations {
            // A declaration may also have the verbs of collections, which no real bulk sends.
            let verbs = [Verb::List, Verb::Watch, Verb::DeleteCollection];
            if let Some(verb) = verbs
                .into_iter()
                .find(|verb| verb.as_str() == operation.verb)
            {
                let kind = &operation.of;
                intents.add_access(verb, &kind.api_version, &kind.kind, &operation.namespace);
            } else if let Ok(operation) = to_api_operation(operation) {
                intents.add_operation(&operation);
            }
        }
    }

    /// Ignores a malformed manifest, which the run could not send.
    pub(super) fn add_creations(&mut self, manifest: &str, count: u64) {
        let object: Value = serde_json::from_str(manifest).unwrap_or_default();
        let [api_version, kind, namespace] =
            ["/apiVersion", "/kind", "/metadata/namespace"].map(|pointer| {
                object
                    .pointer(pointer)
                    .and_then(Value::as_str)
                    .unwrap_or_default()
            });
        self.intents.count_objects(namespace, &object, count);
        self.intents.add_creation(namespace, &object);
        let creation = kperf_cluster::Operation::for_object(
            OperationType::Create,
            api_version,
            kind,
            namespace,
            "",
        );
        self.intents.add_operation(&creation);
    }
}

pub(super) struct DryRunBulk(pub(super) Arc<ChangeGuard>);

#[async_trait]
impl BulkHandle for DryRunBulk {
    async fn push(&mut self, actions: Vec<Action>) -> Result<(), Failure> {
        let operations = actions.into_iter().flat_map(|action| action.operations);
        self.0
            .declarations()
            .add_operations(operations.collect(), Need::Required);
        Err(failure("denied", WRITE_DENIED))
    }

    async fn finish(self: Box<Self>) -> Result<BulkOutcome, Failure> {
        Err(failure("denied", WRITE_DENIED))
    }
}
