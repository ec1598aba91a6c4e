//! Timer for systems without timerfd: a thread that sleeps and then wakes the shard, up to about 100 µs late.
//!
//! The runtime's own timer is up to a millisecond late, which the self-check would attribute to a busy machine.

use std::{
    io,
    sync::{
        Arc,
        mpsc::{Receiver, RecvTimeoutError, Sender, channel},
    },
    thread,
    time::Instant,
};

use tokio::sync::Notify;

#[derive(Debug)]
pub(super) struct PreciseTimer {
    deadlines: Sender<Instant>,
    alarm: Arc<Notify>,
}

impl PreciseTimer {
    pub(super) fn new() -> io::Result<Self> {
        let (deadlines, receiver) = channel();
        let alarm = Arc::new(Notify::new());
        let thread_alarm = Arc::clone(&alarm);
        thread::Builder::new()
            .name("kperf-timer".to_owned())
            .spawn(move || run_timer_thread(&receiver, &thread_alarm))?;
        Ok(Self { deadlines, alarm })
    }

    pub(super) async fn sleep_until(&self, deadline: Instant) -> io::Result<()> {
        // An earlier sleep that was cancelled may cause this wake-up, so the loop checks the time.
        while Instant::now() < deadline {
            self.deadlines.send(deadline).map_err(io::Error::other)?;
            self.alarm.notified().await;
        }
        Ok(())
    }
}

/// Notifies `alarm` at the most recently received deadline. Exits when the timer is dropped.
fn run_timer_thread(deadlines: &Receiver<Instant>, alarm: &Notify) {
    while let Ok(mut deadline) = deadlines.recv() {
        loop {
            let remaining = deadline.saturating_duration_since(Instant::now());
            match deadlines.recv_timeout(remaining) {
                Ok(newer) => deadline = newer,
                Err(RecvTimeoutError::Timeout) => break,
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
        alarm.notify_one();
    }
}

/// Does nothing: only Linux lets a thread set its timer slack.
#[cfg(not(target_os = "linux"))]
pub(super) fn reduce_timer_slack() {}

#[cfg(test)]
mod tests;
