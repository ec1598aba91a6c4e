//! A bulk operation in a dry run: records the operations for the preview and denies them.

use std::sync::Arc;

use kperf_runtime::{
    Failure, async_trait,
    benchmark::{Action, BulkHandle, BulkOutcome},
    failure,
};
use parking_lot::Mutex;

use super::bulk_operation::to_api_operation;
use crate::workload::benchmark::dry_run::{Declarations, WRITE_DENIED};

pub(super) struct DryRunBulk(pub(super) Arc<Mutex<Declarations>>);

#[async_trait]
impl BulkHandle for DryRunBulk {
    async fn push(&mut self, actions: Vec<Action>) -> Result<(), Failure> {
        let mut declared = self.0.lock();
        let operations = actions.into_iter().flat_map(|action| action.operations);
        for api_operation in operations.filter_map(|operation| to_api_operation(operation).ok()) {
            declared.intents.add_operation(&api_operation);
        }
        Err(failure("denied", WRITE_DENIED))
    }

    async fn finish(self: Box<Self>) -> Result<BulkOutcome, Failure> {
        Err(failure("denied", WRITE_DENIED))
    }
}
