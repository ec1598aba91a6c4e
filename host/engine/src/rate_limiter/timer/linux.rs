//! A shard's timer, based on a timerfd. The timerfd is armed once per wake-up. It is never read, because arming it also
//! resets it.

use std::{
    io,
    os::fd::{AsFd, AsRawFd, RawFd},
    time::{Duration, Instant},
};

use nix::sys::{
    prctl,
    time::TimeSpec,
    timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags},
};
use tokio::io::{Interest, unix::AsyncFd};

/// A timerfd that stays open and unchanged for as long as it lives, as `AsyncFd` requires.
#[derive(Debug)]
struct Descriptor(TimerFd);

impl AsRawFd for Descriptor {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_fd().as_raw_fd()
    }
}

#[derive(Debug)]
pub(super) struct PreciseTimer(AsyncFd<Descriptor>);

impl PreciseTimer {
    pub(super) fn new() -> io::Result<Self> {
        let timer = TimerFd::new(
            ClockId::CLOCK_MONOTONIC,
            TimerFlags::TFD_NONBLOCK | TimerFlags::TFD_CLOEXEC,
        )?;
        #[expect(
            deprecated,
            reason = "the replacement is unsafe; Descriptor upholds the invariant that it requires"
        )]
        let timer = AsyncFd::with_interest(Descriptor(timer), Interest::READABLE)?;
        Ok(Self(timer))
    }

    pub(super) async fn sleep_until(&self, deadline: Instant) -> io::Result<()> {
        loop {
            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining < Duration::from_micros(1) {
                return Ok(());
            }
            self.0.get_ref().0.set(
                Expiration::OneShot(TimeSpec::from_duration(remaining)),
                TimerSetTimeFlags::empty(),
            )?;
            // An earlier sleep that was cancelled may cause this wake-up, so the loop checks the time.
            self.0.readable().await?.clear_ready();
        }
    }
}

pub(super) fn reduce_timer_slack() {
    if let Err(error) = prctl::set_timerslack(1_000) {
        tracing::warn!(%error, "cannot reduce the timer slack; using the kernel's default");
    }
}
