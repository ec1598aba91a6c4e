//! The start barrier: the runners of a group agree on a start time without a coordinator.
//!
//! Each runner posts that it is ready, and polls for the start time. The first runner is the leader: it reads the
//! status of the others, and writes the start time once all are ready, or after the ready timeout. If it is late or
//! dead, the second runner takes over after a delay, then the third. The store accepts only one start time.
//!
//! The start time is a wall-clock time in the future, so that all runners read it before it arrives. The leader derives
//! this margin from its own delays and from those that the other runners report. A runner that is slightly late starts
//! immediately, and a runner that is too late for the length of its load does not run. A runner also rejects a start
//! time that is much further in the future than the leader's margin, because that indicates clock skew.

use std::{
    collections::BTreeSet,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use kperf_engine::StopSignal;
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    plan_file::Plan,
    start_margin::{StartMargin, lateness_tolerance},
};
use crate::{
    report_store::{ProposalOutcome, Store, StoreError},
    status_messages::{AgreedStart, PodState, StatusMessage},
};

/// How much longer than the ready timeout runners wait for the start, in case the store is unavailable.
const START_GRACE_PERIOD: Duration = Duration::from_secs(60);

/// How far a runner's clock may be behind the leader's, as a multiple of the minimum start margin.
const MAX_CLOCK_LAG_MARGINS: u32 = 2;

#[derive(Debug, thiserror::Error)]
pub enum BarrierError {
    #[error(
        "the other runners started {} ms ago, and this load tolerates {} ms: either this runner received the start time too late, or its clock is ahead; check the CPU usage and the clock of its node",
        .lateness.as_millis(), .tolerance.as_millis()
    )]
    Late {
        lateness: Duration,
        tolerance: Duration,
    },
    #[error(
        "the agreed start time is {} s away (expected at most {} s): this runner's clock is behind the other runners' clocks; synchronise the node clocks",
        .ahead.as_secs(), .margin.as_secs_f32().ceil()
    )]
    TooFarAhead { ahead: Duration, margin: Duration },
    #[error("the runners did not agree on a start time within {} s", .0.as_secs())]
    TimedOut(Duration),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("the runner was stopped before the load started")]
    Stopped,
}

/// Posts that the runner is ready, and waits until the start time is known. Does not wait for the start itself, which
/// may be slightly in the past. `shortest_phase` is the planned duration of the load's shortest phase, if known.
pub async fn agree_on_start(
    store: &Store,
    plan: &Plan,
    runner: u32,
    status: &StatusMessage,
    shortest_phase: Option<Duration>,
    stop: &StopSignal,
) -> Result<AgreedStart, BarrierError> {
    let min_margin = store.min_start_margin(plan.count);
    let barrier = async {
        let mut margin = StartMargin::new(min_margin, store.poll_interval(plan.count));
        // This read only measures a round trip. The status reports it, because the leader cannot observe this runner's
        // connection or node.
        let read_at = Instant::now();
        store.read_start().await?;
        let round_trip = read_at.elapsed();
        margin.observe(round_trip);
        let status = StatusMessage {
            state: PodState::Ready,
            ready_unix_us: now_us(),
            round_trip_ms: to_micros(round_trip) / 1000,
            ..status.clone()
        };
        let posted_at = Instant::now();
        store.post_status(runner, &status).await?;
        margin.observe(posted_at.elapsed());
        let start = wait_for_start_time(store, plan, runner, margin).await?;
        let tolerance = lateness_tolerance(shortest_phase);
        validate_start_time(start, now_us(), min_margin, tolerance)
    };
    tokio::select! {
        biased;
        () = stop.stopped() => Err(BarrierError::Stopped),
        result = barrier => result,
    }
}

async fn wait_for_start_time(
    store: &Store,
    plan: &Plan,
    runner: u32,
    mut margin: StartMargin,
) -> Result<AgreedStart, BarrierError> {
    let ready_at = Instant::now();
    let poll_interval = store.poll_interval(plan.count);
    let leads_from =
        ready_at + leader_takeover_delay(plan, runner, poll_interval, store.leader_timeout());
    let deadline = ready_at + plan.ready_timeout() + START_GRACE_PERIOD + margin.current();
    // Stagger the polls of the runners.
    sleep(poll_interval.mul_f64(f64::from(runner % 16) / 16.0)).await;
    let mut peers = Peers::new(plan, runner);
    let mut poll_due = Instant::now();
    loop {
        if let Some(start) = store.read_start().await? {
            return Ok(start);
        }
        // Measuring from the due time includes a late wake-up on a busy node.
        margin.observe(poll_due.elapsed());
        if Instant::now() >= leads_from {
            let timed_out = ready_at.elapsed() >= plan.ready_timeout();
            peers.refresh(store, timed_out, &mut margin).await?;
            if peers.waiting.is_empty() || timed_out {
                // Propose a new time on each attempt: an earlier proposal could be in the past before the others read
                // it.
                let start = peers.proposal(plan, runner, margin.current());
                let proposed_at = Instant::now();
                match store.propose_start(&start, margin.current() / 2).await? {
                    ProposalOutcome::Accepted => return Ok(start),
                    // Another leader was faster, so read its start time without a delay.
                    ProposalOutcome::Conflict => {
                        poll_due = Instant::now();
                        continue;
                    }
                    // A proposal consists of a read and a write, and the margin expects the time of one request.
                    ProposalOutcome::Unconfirmed => margin.observe(proposed_at.elapsed() / 2),
                }
            }
        }
        if Instant::now() >= deadline {
            return Err(BarrierError::TimedOut(ready_at.elapsed()));
        }
        poll_due = Instant::now() + poll_interval;
        sleep_until(poll_due).await;
    }
}

/// Returns the delay after which a runner starts acting as leader. The first runner leads immediately, and each further
/// runner after its predecessors have had enough time. In a large group, the last runners would never get to lead this
/// way. So after the ready timeout they take over in tiers, each twice as large as the previous tier, while runners are
/// still waiting for a start time.
fn leader_takeover_delay(
    plan: &Plan,
    runner: u32,
    poll_interval: Duration,
    leader_timeout: Duration,
) -> Duration {
    if runner == 0 {
        return Duration::ZERO;
    }
    // Runner 1 is in tier 1, runners 2 and 3 in tier 2, runners 4 to 7 in tier 3, and so on.
    let tier = |runner: u32| u32::BITS - runner.leading_zeros();
    let tiers = tier(plan.count) + 1;
    let sequential_delay = leader_timeout + poll_interval * 2 * runner;
    sequential_delay.min(plan.ready_timeout() + START_GRACE_PERIOD * tier(runner) / tiers)
}

fn validate_start_time(
    start: AgreedStart,
    now_us: u64,
    min_margin: Duration,
    tolerance: Duration,
) -> Result<AgreedStart, BarrierError> {
    let lateness = Duration::from_micros(now_us.saturating_sub(start.start_unix_us));
    let ahead = Duration::from_micros(start.start_unix_us.saturating_sub(now_us));
    let margin = Duration::from_millis(start.margin_ms).max(min_margin);
    if lateness > tolerance {
        Err(BarrierError::Late {
            lateness,
            tolerance,
        })
    } else if ahead > margin + min_margin * MAX_CLOCK_LAG_MARGINS {
        Err(BarrierError::TooFarAhead { ahead, margin })
    } else {
        Ok(start)
    }
}

/// The leader's view of the other runners.
struct Peers {
    waiting: BTreeSet<u32>,
    dead: BTreeSet<u32>,
}

impl Peers {
    fn new(plan: &Plan, runner: u32) -> Self {
        Self {
            waiting: (0..plan.count).filter(|other| *other != runner).collect(),
            dead: BTreeSet::new(),
        }
    }

    /// Reads the status of the runners that were not ready yet. Unless `check_all` is set, stops at the first runner
    /// that is still not ready, because the leader then has to wait anyway.
    async fn refresh(
        &mut self,
        store: &Store,
        check_all: bool,
        margin: &mut StartMargin,
    ) -> Result<(), StoreError> {
        let dead = store.dead_runners().await?;
        self.waiting.retain(|other| !dead.contains(other));
        self.dead.extend(dead);
        for other in self.waiting.clone() {
            let state = match store.read_status(other).await {
                Ok(Some(status)) => {
                    margin.observe(Duration::from_millis(status.round_trip_ms));
                    Some(status.state)
                }
                Ok(None) => None,
                // A corrupt status of one runner must not keep the others from running.
                Err(error) if error.is_entry_error => {
                    tracing::warn!("treating runner {other} as not ready: {error}");
                    None
                }
                Err(error) => return Err(error),
            };
            match state {
                Some(PodState::Failed) => {
                    self.dead.insert(other);
                    self.waiting.remove(&other);
                }
                Some(_) => {
                    self.waiting.remove(&other);
                }
                None if check_all => {}
                None => break,
            }
        }
        Ok(())
    }

    fn proposal(&self, plan: &Plan, leader: u32, margin: Duration) -> AgreedStart {
        let missing: Vec<u32> = self.waiting.union(&self.dead).copied().collect();
        AgreedStart {
            start_unix_us: now_us() + to_micros(margin),
            margin_ms: to_micros(margin) / 1000,
            ready: plan
                .count
                .saturating_sub(u32::try_from(missing.len()).unwrap_or(u32::MAX)),
            missing,
            leader,
        }
    }
}

fn now_us() -> u64 {
    to_micros(
        SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default(),
    )
}

fn to_micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
