//! Sends one kind of write as a bulk operation, and maps its events to the objects.

use std::collections::{BTreeMap, VecDeque};

use kperf_sdk::benchmark::{cluster::ActionEvent, prelude::*};

/// `push` blocks at 1,000 waiting actions, which would delay the other writes.
const MAX_UNSENT: u64 = 900;
/// The period over which [`Writer::recently_started`] counts.
const RECENT_NS: u64 = 500_000_000;

pub(crate) struct Writer {
    bulk: Bulk,
    /// The objects whose write is due, but has not been pushed.
    pub(crate) due: VecDeque<u64>,
    /// The object's ID for the index of each action that has not ended.
    objects: BTreeMap<u64, u64>,
    pushed: u64,
    started: u64,
    recent_starts_ns: VecDeque<u64>,
}

impl Writer {
    pub(crate) fn start(options: &BulkOptions, is_measured: bool) -> Result<Self, Failure> {
        let bulk = if is_measured {
            Bulk::new(options)
        } else {
            Bulk::unmeasured(options)
        };
        // The first call starts the recording.
        bulk.events()?;
        Ok(Self {
            bulk,
            due: VecDeque::new(),
            objects: BTreeMap::new(),
            pushed: 0,
            started: 0,
            recent_starts_ns: VecDeque::new(),
        })
    }

    pub(crate) fn unsent(&self) -> u64 {
        self.pushed - self.started
    }

    /// The number of actions that have started in the last half second.
    pub(crate) fn recently_started(&self) -> u64 {
        self.recent_starts_ns.len() as u64
    }

    pub(crate) fn has_capacity(&self) -> bool {
        self.unsent() < MAX_UNSENT
    }

    pub(crate) fn is_drained(&self) -> bool {
        self.due.is_empty() && self.objects.is_empty()
    }

    pub(crate) fn push(&mut self, object: u64, action: Action) -> Result<(), Failure> {
        self.objects.insert(self.pushed, object);
        self.pushed += 1;
        self.bulk.push(&[action])
    }

    /// Returns the new events, each with its object. Fails with `aborted` once a threshold has ended the bulk.
    pub(crate) fn poll(&mut self) -> Result<Vec<(u64, ActionEvent)>, Failure> {
        let since_ns = run::now_ns().saturating_sub(RECENT_NS);
        let expired = self.recent_starts_ns.partition_point(|ns| *ns < since_ns);
        self.recent_starts_ns.drain(..expired);
        let events = self.bulk.events()?.into_iter().filter_map(|event| {
            // An action has two events: one without an outcome when it is sent, and one with its response.
            if event.outcome.is_none() {
                self.started += 1;
                self.recent_starts_ns.push_back(event.sent_ns);
            }
            let object = match event.outcome {
                None => self.objects.get(&event.index).copied(),
                Some(_) => self.objects.remove(&event.index),
            };
            Some((object?, event))
        });
        Ok(events.collect())
    }

    /// Returns the objects whose writes an aborted bulk will never send.
    pub(crate) fn take_unsent(&mut self) -> Vec<u64> {
        let pushed = std::mem::take(&mut self.objects).into_values();
        pushed.chain(std::mem::take(&mut self.due)).collect()
    }

    pub(crate) fn finish(self) -> Result<BulkOutcome, Failure> {
        self.bulk.finish()
    }
}
