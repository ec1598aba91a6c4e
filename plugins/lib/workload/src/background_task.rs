//! A background task that a measurement runs while the benchmark waits. Plugins are single-threaded, so waits are split
//! into time slices.

use std::cell::RefCell;

use kperf_sdk::benchmark::prelude::*;

use crate::ms;

const TIME_SLICE_MS: u64 = 100;

thread_local! {
    static TASK: RefCell<Option<Box<dyn FnMut()>>> = const { RefCell::new(None) };
}

/// Sets or clears the background task. The task must not call this module's wait functions.
pub fn set(task: Option<Box<dyn FnMut()>>) {
    TASK.set(task);
}

pub fn is_set() -> bool {
    TASK.with_borrow(Option::is_some)
}

pub fn run_task() {
    TASK.with_borrow_mut(|task| task.iter_mut().for_each(|task| task()));
}

/// Calls `wait` with one time slice after another, running the background task in between, until `wait` reports
/// completion or the timeout expires.
fn wait_in_slices<T>(timeout_ms: u64, mut wait: impl FnMut(u64) -> (T, bool)) -> T {
    if !is_set() {
        return wait(timeout_ms).0;
    }
    let deadline_ns = run::now_ns().saturating_add(timeout_ms.saturating_mul(1_000_000));
    loop {
        run_task();
        let remaining_ms = ms(deadline_ns.saturating_sub(run::now_ns()));
        let (result, is_done) = wait(remaining_ms.min(TIME_SLICE_MS));
        if is_done || remaining_ms <= TIME_SLICE_MS {
            return result;
        }
    }
}

/// Like [`run::sleep_unless_stalled`], but runs the background task.
pub fn sleep(ms: u64) -> Result<(), Failure> {
    wait_in_slices(ms, |ms| {
        let result = run::sleep_unless_stalled(ms);
        let is_stopped = result.is_err();
        (result, is_stopped)
    })
}

/// Like [`Tracker::wait`], but runs the background task.
pub fn wait(tracker: &Tracker, milestone: &str, count: u64, ms: u64) -> Result<(), Failure> {
    wait_in_slices(ms, |ms| {
        let result = tracker.wait(milestone, count, ms);
        let is_done = !matches!(&result, Err(failure) if failure.code == "timeout");
        (result, is_done)
    })
}
