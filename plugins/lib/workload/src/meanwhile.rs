//! Work that a measurement does while the benchmark waits. A plugin has one thread, so waits are cut into pieces.

use std::cell::RefCell;

use kperf_sdk::benchmark::prelude::*;

use crate::ms;

const PIECE_MS: u64 = 100;

thread_local! {
    static WORK: RefCell<Option<Box<dyn FnMut()>>> = const { RefCell::new(None) };
}

/// The work must not wait by this module itself.
pub fn set(work: Option<Box<dyn FnMut()>>) {
    WORK.set(work);
}

pub fn is_set() -> bool {
    WORK.with_borrow(Option::is_some)
}

pub fn work() {
    WORK.with_borrow_mut(|work| work.iter_mut().for_each(|work| work()));
}

/// Calls `wait` with pieces of the time, and works between them, until `wait` says that it is done.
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

/// As [`run::sleep`].
pub fn sleep(ms: u64) -> Result<(), Failure> {
    in_pieces(ms, |ms| {
        let slept = run::sleep(ms);
        let is_stopped = slept.is_err();
        (slept, is_stopped)
    })
}

/// As [`Tracker::wait`].
pub fn wait(tracker: &Tracker, milestone: &str, count: u64, ms: u64) -> Result<(), Failure> {
    in_pieces(ms, |ms| {
        let waited = tracker.wait(milestone, count, ms);
        let is_done = !matches!(&waited, Err(failure) if failure.code == "timeout");
        (waited, is_done)
    })
}
