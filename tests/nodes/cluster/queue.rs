//! Decides when each test may use a cluster.
//!
//! Exclusive tests go first, because each of them idles the cluster until the running tests have ended. The others follow,
//! a few at a time. Extra test threads therefore add no load, and with a thread for each test, neither cluster waits for the other.

use std::{
    collections::BTreeSet,
    sync::{Condvar, Mutex},
};

/// More tests would starve each other's pods of CPU time on a small machine.
const MAX_SHARED_TESTS: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Access {
    Exclusive,
    Shared,
}

/// Ordered by priority.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    access: Access,
    test: String,
}

#[derive(Default)]
struct State {
    waiting: BTreeSet<Entry>,
    running: BTreeSet<Entry>,
}

impl State {
    fn may_run(&self, entry: &Entry) -> bool {
        let can_share = |other: &Entry| [entry.access, other.access] == [Access::Shared; 2];
        self.waiting.first() == Some(entry)
            && self.running.len() < MAX_SHARED_TESTS
            && self.running.iter().all(can_share)
    }
}

#[derive(Default)]
pub(super) struct Queue {
    state: Mutex<State>,
    changed: Condvar,
}

impl Queue {
    pub(super) fn join(&self, access: Access, test: String) -> Ticket<'_> {
        let entry = Entry { access, test };
        self.state.lock().unwrap().waiting.insert(entry.clone());
        Ticket { queue: self, entry }
    }
}

/// A test's place in the queue, which it leaves on drop.
pub(super) struct Ticket<'a> {
    queue: &'a Queue,
    entry: Entry,
}

impl Ticket<'_> {
    pub(super) fn wait_for_turn(&self) {
        let Queue { state, changed } = self.queue;
        let mut state = changed
            .wait_while(state.lock().unwrap(), |state| !state.may_run(&self.entry))
            .unwrap();
        state.waiting.remove(&self.entry);
        state.running.insert(self.entry.clone());
        changed.notify_all();
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut state = self.queue.state.lock().unwrap();
        state.waiting.remove(&self.entry);
        state.running.remove(&self.entry);
        self.queue.changed.notify_all();
    }
}
