//! A bulk operation in a dry run: records the operations for the preview and denies them.

use std::sync::Arc;

use kperf_cluster::access::grant::Verb;
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{Action, BulkHandle, BulkOutcome},
    failure,
};
use parking_lot::Mutex;

use super::bulk_operation::to_api_operation;
use crate::workload::benchmark::dry_run::{Declarations, WRITE_DENIED};

pub(super) struct DryRunBulk {
    pub(super) declared: Arc<Mutex<Declarations>>,
    /// Whether the run can do without the operations.
    pub(super) is_optional: bool,
}

#[async_trait]
impl BulkHandle for DryRunBulk {
    async fn push(&mut self, actions: Vec<Action>) -> Result<(), Failure> {
        let mut declared = self.declared.lock();
        let intents = if self.is_optional {
            declared.intents.optional_mut()
        } else {
            &mut declared.intents
        };
        for operation in actions.into_iter().flat_map(|action| action.operations) {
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
        Err(failure("denied", WRITE_DENIED))
    }

    async fn finish(self: Box<Self>) -> Result<BulkOutcome, Failure> {
        Err(failure("denied", WRITE_DENIED))
    }
}
