//! A bulk operation in a dry run: records the operations for the preview and denies them.

use std::sync::Arc;

use kperf_runtime::{
    Failure, async_trait,
    benchmark::{Action, BulkHandle, BulkOutcome},
};
use parking_lot::Mutex;

use super::bulk::operation;
use crate::benchmark::preview::Declared;

pub(super) struct DryBulk {
    pub(super) declared: Arc<Mutex<Declared>>,
    pub(super) denial: Failure,
}

#[async_trait]
impl BulkHandle for DryBulk {
    async fn push(&mut self, actions: Vec<Action>) -> Result<(), Failure> {
        let mut declared = self.declared.lock();
        let operations = actions.into_iter().flat_map(|action| action.operations);
        for valid in operations.filter_map(|given| operation(given).ok()) {
            declared.intents.add_operation(&valid);
        }
        Err(self.denial.clone())
    }

    async fn finish(self: Box<Self>) -> Result<BulkOutcome, Failure> {
        Err(self.denial)
    }
}
