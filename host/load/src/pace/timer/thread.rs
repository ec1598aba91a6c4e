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
pub(super) struct Fine {
    moments: Sender<Instant>,
    alarm: Arc<Notify>,
}

impl Fine {
    pub(super) fn new() -> io::Result<Self> {
        let (moments, received) = channel();
        let alarm = Arc::new(Notify::new());
        let rung = Arc::clone(&alarm);
        thread::Builder::new()
            .name("kperf-timer".to_owned())
            .spawn(move || ring(&received, &rung))?;
        Ok(Self { moments, alarm })
    }

    pub(super) async fn sleep_until(&self, moment: Instant) -> io::Result<()> {
        // An earlier sleep that was cancelled may cause this wake-up, so the loop checks the time.
        while Instant::now() < moment {
            self.moments.send(moment).map_err(io::Error::other)?;
            self.alarm.notified().await;
        }
        Ok(())
    }
}

/// Notifies `alarm` at the most recently received deadline. Exits when the timer is dropped.
fn ring(moments: &Receiver<Instant>, alarm: &Notify) {
    while let Ok(mut moment) = moments.recv() {
        loop {
            let left = moment.saturating_duration_since(Instant::now());
            match moments.recv_timeout(left) {
                Ok(newer) => moment = newer,
                Err(RecvTimeoutError::Timeout) => break,
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
        alarm.notify_one();
    }
}

/// Does nothing: only Linux lets a thread set its timer slack.
#[cfg(not(target_os = "linux"))]
pub(super) fn sharpen_thread_timers() {}

#[cfg(test)]
mod tests;
