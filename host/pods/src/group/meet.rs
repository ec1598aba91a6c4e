//! The start barrier: the runners of a group agree on a start time without a coordinator.
//!
//! Each runner posts that it is ready, and polls for the start time. The first runner is the leader: it reads the
//! status of the others, and writes the start time once all are ready, or after the ready timeout. If it is late or
//! dead, the second runner takes over after a delay, then the third. The store accepts only one start time.
//!
//! The start time is a wall-clock time slightly in the future, so that all runners read it before it arrives. A runner
//! that reads it too late does not run, because its load would start later than the others'. A runner also rejects a
//! start time that is further in the future than any runner would propose, because that indicates clock skew.

use std::{
    collections::BTreeSet,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use kperf_load::Stop;
use tokio::time::{Instant, sleep};

use super::plan::Plan;
use crate::{
    mail::{Mail, MailState, Start},
    store::{Proposed, Store, StoreError},
};

/// How much longer than the ready timeout runners wait for the start, in case the store is unavailable.
const LAST_WAIT: Duration = Duration::from_secs(60);

/// How far in the future a start time may be, as a multiple of the start margin: one margin is intended, and the rest
/// allows for clock skew.
const MARGINS: u32 = 3;

#[derive(Debug, thiserror::Error)]
pub enum MeetError {
    #[error(
        "the other runners started {} ms ago: this runner read the start time too late, or its clock is ahead of theirs",
        .0.as_millis()
    )]
    Late(Duration),
    #[error(
        "the other runners start in {} s, but a start time is at most {} s ahead: this runner's clock is behind theirs",
        .ahead.as_secs(), .margin.as_secs_f32().ceil()
    )]
    FarAhead { ahead: Duration, margin: Duration },
    #[error("the runners did not agree on a start time within {} s", .0.as_secs())]
    NoStart(Duration),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("stopped before the start")]
    Stopped,
}

/// Posts that the runner is ready, and waits until the start time is known. Does not wait for the start itself.
pub async fn meet(
    store: &Store,
    plan: &Plan,
    runner: u32,
    mail: &Mail,
    stop: &Stop,
) -> Result<Start, MeetError> {
    let mail = Mail {
        state: MailState::Ready,
        ready_unix_us: now_us(),
        ..mail.clone()
    };
    let meeting = async {
        store.post(runner, &mail).await?;
        wait(store, plan, runner).await
    };
    tokio::select! {
        biased;
        () = stop.stopped() => Err(MeetError::Stopped),
        met = meeting => met,
    }
}

async fn wait(store: &Store, plan: &Plan, runner: u32) -> Result<Start, MeetError> {
    let ready = Instant::now();
    let poll = store.poll(plan.count);
    let leads_from = ready + leads_after(plan, runner, poll, store.patience());
    let ends = ready + plan.ready_timeout() + LAST_WAIT + store.margin(plan.count);
    // Stagger the polls of the runners.
    sleep(poll.mul_f64(f64::from(runner % 16) / 16.0)).await;
    let mut others = Others::of(plan, runner);
    loop {
        if let Some(start) = store.start().await? {
            return in_time(start, now_us(), store.margin(plan.count));
        }
        if Instant::now() >= leads_from {
            let is_over = ready.elapsed() >= plan.ready_timeout();
            others.look(store, is_over).await?;
            if others.waiting.is_empty() || is_over {
                // Propose a new time on each attempt: an earlier proposal could be in the past before the others read
                // it.
                let margin = store.margin(plan.count);
                let start = others.start(plan, runner, now_us() + us(margin));
                match store.propose(&start, margin / 2).await? {
                    // Read the accepted start time in the next iteration.
                    Proposed::Written | Proposed::Another => continue,
                    Proposed::Unheard => {}
                }
            }
        }
        if Instant::now() >= ends {
            return Err(MeetError::NoStart(ready.elapsed()));
        }
        sleep(poll).await;
    }
}

/// Returns the delay after which a runner starts acting as leader. The first runner leads immediately, and each further
/// runner after its predecessors have had enough time. In a large group, the last runners would never get to lead this
/// way. So after the ready timeout they take over in tiers, each twice as large as the previous tier, while runners are
/// still waiting for a start time.
fn leads_after(plan: &Plan, runner: u32, poll: Duration, patience: Duration) -> Duration {
    if runner == 0 {
        return Duration::ZERO;
    }
    let class = |runner: u32| u32::BITS - runner.leading_zeros();
    let classes = class(plan.count) + 1;
    let one_by_one = patience + poll * 2 * runner;
    one_by_one.min(plan.ready_timeout() + LAST_WAIT * class(runner) / classes)
}

fn in_time(start: Start, now_us: u64, margin: Duration) -> Result<Start, MeetError> {
    let late = Duration::from_micros(now_us.saturating_sub(start.start_unix_us));
    let ahead = Duration::from_micros(start.start_unix_us.saturating_sub(now_us));
    if !late.is_zero() {
        Err(MeetError::Late(late))
    } else if ahead > margin * MARGINS {
        Err(MeetError::FarAhead { ahead, margin })
    } else {
        Ok(start)
    }
}

/// The leader's view of the other runners.
struct Others {
    waiting: BTreeSet<u32>,
    dead: BTreeSet<u32>,
}

impl Others {
    fn of(plan: &Plan, runner: u32) -> Self {
        Self {
            waiting: (0..plan.count).filter(|other| *other != runner).collect(),
            dead: BTreeSet::new(),
        }
    }

    /// Reads the status of the runners that were not ready yet. Unless `check_all` is set, stops at the first runner
    /// that is still not ready, because the leader then has to wait anyway.
    async fn look(&mut self, store: &Store, all: bool) -> Result<(), StoreError> {
        let dead = store.dead().await?;
        self.waiting.retain(|other| !dead.contains(other));
        self.dead.extend(dead);
        for other in self.waiting.clone() {
            let state = match store.mail(other).await {
                Ok(mail) => mail.map(|mail| mail.state),
                // A corrupt status of one runner must not keep the others from running.
                Err(error) if error.is_of_one => {
                    tracing::warn!("treating runner {other} as not ready: {error}");
                    None
                }
                Err(error) => return Err(error),
            };
            match state {
                Some(MailState::Failed) => {
                    self.dead.insert(other);
                    self.waiting.remove(&other);
                }
                Some(_) => {
                    self.waiting.remove(&other);
                }
                None if all => {}
                None => break,
            }
        }
        Ok(())
    }

    fn start(&self, plan: &Plan, by: u32, start_unix_us: u64) -> Start {
        let missing: Vec<u32> = self.waiting.union(&self.dead).copied().collect();
        Start {
            start_unix_us,
            ready: plan
                .count
                .saturating_sub(u32::try_from(missing.len()).unwrap_or(u32::MAX)),
            missing,
            by,
        }
    }
}

fn now_us() -> u64 {
    us(SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default())
}

fn us(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
