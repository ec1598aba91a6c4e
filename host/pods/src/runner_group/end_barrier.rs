//! The end barrier: a runner waits until no other runner of its group sends requests.
//!
//! Only a runner that has work left after its load uses the barrier. The others just deliver their reports, and their
//! final status shows that their loads have ended.

use tokio::time::sleep;

use super::plan_file::Plan;
use crate::{
    report_store::{Store, StoreError},
    status_messages::{PodState, StatusMessage},
};

/// Posts that the runner's load has ended, and waits for the loads of the other runners.
pub async fn wait_for_other_loads(
    store: &Store,
    plan: &Plan,
    runner: u32,
    status: &StatusMessage,
) -> Result<(), StoreError> {
    let status = StatusMessage {
        state: PodState::Ready,
        has_load_ended: true,
        ..status.clone()
    };
    store.post_status(runner, &status).await?;
    for other in (0..plan.count).filter(|other| *other != runner) {
        while is_sending(store, other).await? {
            sleep(store.poll_interval(plan.count)).await;
        }
    }
    Ok(())
}

/// A runner without a status has missed the start.
async fn is_sending(store: &Store, runner: u32) -> Result<bool, StoreError> {
    let status = store.read_status(runner).await?;
    let has_started =
        status.is_some_and(|status| status.state == PodState::Ready && !status.has_load_ended);
    Ok(has_started && !store.dead_runners().await?.contains(&runner))
}
