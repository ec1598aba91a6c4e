//! A background task that a measurement runs while the benchmark waits. Plugins are single-threaded, so waits are split
//! into time slices.

use std::cell::RefCell;

use kperf_sdk::benchmark::prelude::*;

use crate::ms;

const PIECE_MS: u64 = 100;

thread_local! {
    static WORK: RefCell<Option<Box<dyn FnMut()>>> = const { RefCell::new(None) };
}

/// Sets or clears the background task. The task must not call this module's wait functions.
pub fn set(work: Option<Box<dyn FnMut()>>) {
    WORK.set(work);
}

pub fn is_set() -> bool {
    WORK.with_borrow(Option::is_some)
}

pub fn work() {
    WORK.with_borrow_mut(|work| work.iter_mut().for_each(|work| work()));
}

/// Calls `wait` with one time slice after another, running the background task in between, until `wait` reports
/// completion or the timeout expires.
fn in_pieces<T>(timeout_ms: u64, mut wait: impl FnMut(u64) -> (T, bool)) -> T {
    if !is_set() {
        return wait(timeout_ms).0;
    }
    let end_ns = run::now_ns().saturating_add(timeout_ms.saturating_mul(1_000_000));
    loop {
        work();
        let left_ms = ms(end_ns.saturating_sub(run::now_ns()));
        let (result, is_done) = wait(left_ms.min(PIECE_MS));
        if is_done || left_ms <= PIECE_MS {
            return result;
        }
    }
}

/// Like [`run::sleep`], but runs the background task.
pub fn sleep(ms: u64) -> Result<(), Failure> {
    in_pieces(ms, |ms| {
        let slept = run::sleep(ms);
        let is_stopped = slept.is_err();
        (slept, is_stopped)
    })
}

/// Like [`Tracker::wait`], but runs the background task.
pub fn wait(tracker: &Tracker, milestone: &str, count: u64, ms: u64) -> Result<(), Failure> {
    in_pieces(ms, |ms| {
        let waited = tracker.wait(milestone, count, ms);
        let is_done = !matches!(&waited, Err(failure) if failure.code == "timeout");
        (waited, is_done)
    })
}
