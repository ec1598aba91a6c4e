//! The state machine of one object. It does no I/O, so batches, flows and the steps of searches differ only in when they send the
//! next write.
//!
//! ```text
//! for each of create, update (optional) and delete:
//!
//!             on_due          on_sent            on_response           on_event, or a timeout
//!     Resting ──────→ Queued ───────→ InFlight ───────────→ Waiting ──────────────────────→ an `Outcome`
//!        ↑                                                                                        │
//!        └────────────────────────── rest_before, if there is a next_write ───────────────────────┘
//! ```
//!
//! A new object starts at `Queued`. A write can also end early, for example if the server rejects it. The tests have a table of
//! the transitions.

use kperf_sdk::benchmark::cluster::WrittenObject;

use crate::{
    class::{Class, GENERATION, Update, UpdateEnd},
    watch::{OWN, Observation},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Write {
    Create,
    Update,
    Delete,
}

impl Write {
    pub(crate) const ALL: [Self; 3] = [Self::Create, Self::Update, Self::Delete];

    pub(crate) fn verb(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
        }
    }

    /// The state that the controller should bring about.
    pub(crate) fn goal(self) -> &'static str {
        match self {
            Self::Create => "ready",
            Self::Update => "reconciled",
            Self::Delete => "gone",
        }
    }
}

/// The progress of the object's current write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The write waits for the end of the lifetime, or for the other objects of the batch.
    Resting,
    /// The write is due, but has not been sent.
    Queued,
    InFlight,
    /// The write has succeeded, and the controller has yet to react.
    Waiting,
}

/// The time of a watch event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EventTime {
    pub(crate) at_ns: u64,
    /// False if the watch was interrupted, so that the event may have happened earlier.
    pub(crate) is_exact: bool,
}

impl EventTime {
    fn from_observation(observation: &Observation) -> Self {
        Self {
            at_ns: observation.event.received_ns,
            is_exact: observation.event.exact,
        }
    }
}

/// How a write ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Reached(EventTime),
    /// Has the server's message.
    Rejected(String),
    /// Has the index of the entry of `failed`.
    Failed(usize),
    /// Something else has deleted the object, or removed its labels.
    Vanished,
    TimedOut,
    /// The controller writes no generation, so the update was not sent.
    NoGeneration,
    /// The update did not change `metadata.generation`.
    SameGeneration,
    /// The goal of the update already held before the update.
    HeldBeforeUpdate,
    /// A threshold has ended the step of a search.
    Abandoned,
}

#[derive(Debug)]
pub(crate) struct Object {
    pub(crate) class: usize,
    /// The value of `$index`.
    pub(crate) index: u64,
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// Empty until the server has created the object.
    pub(crate) uid: String,
    write: Write,
    state: State,
    /// This write and the later ones are not measured.
    unmeasured_from: Option<Write>,
    /// When the create was sent; 0 before.
    pub(crate) created_ns: u64,
    /// When the current write was sent.
    pub(crate) sent_ns: u64,
    /// The end of the current wait or rest.
    pub(crate) deadline_ns: Option<u64>,
    /// True if the response to the current write arrived after the write's timeout.
    pub(crate) has_late_response: bool,
    /// When the object first reached each milestone of its class.
    pub(crate) milestones: Vec<Option<EventTime>>,
    /// The latest event of each source, which explains a timeout.
    pub(crate) latest: Vec<Observation>,
    generation: u64,
    /// The UIDs of the object or its children for which `updated` holds now.
    updated_uids: Vec<String>,
}

impl Object {
    pub(crate) fn new(
        (class_index, class): (usize, &Class),
        index: u64,
        (namespace, name): (String, String),
        unmeasured_from: Option<Write>,
    ) -> Self {
        Self {
            class: class_index,
            index,
            namespace,
            name,
            uid: String::new(),
            write: Write::Create,
            state: State::Queued,
            unmeasured_from,
            created_ns: 0,
            sent_ns: 0,
            deadline_ns: None,
            has_late_response: false,
            milestones: vec![None; class.milestones.len()],
            latest: Vec::new(),
            generation: 0,
            updated_uids: Vec::new(),
        }
    }

    /// The current write or, while the object rests, the next write.
    pub(crate) fn write(&self) -> Write {
        self.write
    }

    pub(crate) fn is_resting(&self) -> bool {
        self.state == State::Resting
    }

    /// True if the current write has succeeded, and the controller has yet to react.
    pub(crate) fn is_waiting(&self) -> bool {
        self.state == State::Waiting
    }

    pub(crate) fn is_measured(&self, write: Write) -> bool {
        self.unmeasured_from.is_none_or(|first| write < first)
    }

    /// True while the object counts towards the backlog.
    pub(crate) fn is_pending(&self) -> bool {
        matches!(self.state, State::InFlight | State::Waiting)
    }

    /// True if the object waits for the controller, and its timeout ends before this time.
    pub(crate) fn is_overdue_at(&self, time_ns: u64) -> bool {
        self.is_waiting()
            && self
                .deadline_ns
                .is_some_and(|deadline_ns| deadline_ns < time_ns)
    }

    /// The index of the milestone after the last one that the object has reached; 0 after its create.
    pub(crate) fn next_milestone(&self) -> usize {
        let last = self
            .milestones
            .iter()
            .rposition(Option::is_some)
            .filter(|_| self.write == Write::Create);
        last.map_or(0, |last| (last + 1).min(self.milestones.len() - 1))
    }

    pub(crate) fn on_due(&mut self) {
        self.state = State::Queued;
    }

    pub(crate) fn on_sent(&mut self, sent_ns: u64) {
        (self.state, self.sent_ns) = (State::InFlight, sent_ns);
        if self.write == Write::Create {
            self.created_ns = sent_ns;
        }
    }

    /// `sent_ns` excludes a wait for credentials, unlike that of [`Self::on_sent`].
    pub(crate) fn on_response(
        &mut self,
        class: &Class,
        sent_ns: u64,
        response: Result<WrittenObject, String>,
    ) -> Option<Outcome> {
        self.on_sent(sent_ns);
        let written = match response {
            Ok(written) => written,
            Err(message) => return Some(Outcome::Rejected(message)),
        };
        self.state = State::Waiting;
        match (self.write, class.update.as_ref().map(|update| &update.end)) {
            (Write::Create, _) => (self.uid, self.generation) = (written.uid, written.generation),
            (Write::Update, Some(UpdateEnd::Goal(_))) if !self.updated_uids.is_empty() => {
                return Some(Outcome::HeldBeforeUpdate);
            }
            // Such an update would reach its goal at once, without the controller.
            (Write::Update, Some(UpdateEnd::Generation { .. }))
                if written.generation <= self.generation =>
            {
                return Some(Outcome::SameGeneration);
            }
            _ => {}
        }
        None
    }

    /// True if the event must not be passed to [`Self::on_event`] yet. An event can overtake the response to its write, and a live
    /// event after the deadline must wait for the object's timeout.
    pub(crate) fn must_defer(&self, observation: &Observation) -> bool {
        let event = &observation.event;
        let is_too_late = event.exact && self.is_overdue_at(event.received_ns);
        self.state == State::InFlight || is_too_late
    }

    pub(crate) fn on_event(&mut self, class: &Class, observation: Observation) -> Option<Outcome> {
        let is_reconciled = class
            .update
            .as_ref()
            .is_some_and(|update| self.track_update(class, update, &observation));
        let outcome = self.outcome(class, &observation, is_reconciled);
        self.record_milestones(class, &observation, outcome.as_ref());
        self.latest
            .retain(|earlier| earlier.source != observation.source);
        self.latest.push(observation);
        outcome
    }

    /// Returns how an event ends the current write, if it does. The arms are in the order of their precedence.
    fn outcome(
        &self,
        class: &Class,
        observation: &Observation,
        is_reconciled: bool,
    ) -> Option<Outcome> {
        let time = EventTime::from_observation(observation);
        let is_after_write = time.at_ns >= self.sent_ns;
        let is_gone = observation.source == OWN && observation.event.deleted;
        let is_ready = observation.satisfies(class.ready().check_id);
        let failure = class
            .failures
            .iter()
            .position(|failure| observation.satisfies(failure.check_id));
        match (self.state, self.write) {
            (State::Waiting, Write::Create | Write::Update) if failure.is_some() => {
                failure.map(Outcome::Failed)
            }
            (State::Waiting, Write::Delete) if is_gone && is_after_write => {
                Some(Outcome::Reached(time))
            }
            _ if is_gone => Some(Outcome::Vanished),
            (State::Waiting, Write::Create) if is_ready => Some(Outcome::Reached(time)),
            (State::Waiting, Write::Update) if is_reconciled && is_after_write => {
                Some(Outcome::Reached(time))
            }
            (State::Waiting, Write::Update) if is_reconciled => Some(Outcome::HeldBeforeUpdate),
            _ => None,
        }
    }

    fn record_milestones(
        &mut self,
        class: &Class,
        observation: &Observation,
        outcome: Option<&Outcome>,
    ) {
        let is_creating = self.is_waiting() && self.write == Write::Create;
        // The event of a child can follow that of its ready owner.
        let was_ready = self.milestones.last().is_some_and(Option::is_some);
        if !is_creating && !was_ready {
            return;
        }
        for (reached, milestone) in self.milestones.iter_mut().zip(&class.milestones) {
            if observation.satisfies(milestone.watched.check_id) {
                reached.get_or_insert(EventTime::from_observation(observation));
            }
        }
        if is_creating && !matches!(outcome, Some(Outcome::Reached(_))) {
            // A failure or a deletion takes precedence over readiness in the same event.
            self.milestones[class.milestones.len() - 1] = None;
        }
    }

    /// Records the generation or the `updated` state that the event shows. Returns true if it shows a reconciled update.
    fn track_update(&mut self, class: &Class, update: &Update, observation: &Observation) -> bool {
        let is_ready = update
            .ready
            .is_none_or(|check_id| observation.satisfies(check_id));
        match &update.end {
            UpdateEnd::Goal(updated) => {
                let holds = is_ready
                    && observation.satisfies(updated.check_id)
                    && !observation.event.deleted;
                if observation.source == updated.check_id.source {
                    self.updated_uids
                        .retain(|uid| *uid != observation.event.uid);
                    self.updated_uids
                        .extend(holds.then(|| observation.event.uid.clone()));
                }
                holds
            }
            UpdateEnd::Generation { .. } if observation.source != OWN => false,
            UpdateEnd::Generation { label, fields } => {
                // Some controllers, such as Argo Rollouts, write the generation as a decimal string.
                let number = |path: &str| {
                    class
                        .sources
                        .field(observation, path)?
                        .trim_matches('"')
                        .parse::<u64>()
                        .ok()
                };
                self.generation = number(GENERATION).unwrap_or(self.generation);
                for field in fields.iter().filter(|field| number(&field.path).is_some()) {
                    field.is_written.set(true);
                }
                let mut written = fields.iter().filter(|field| field.is_written.get());
                is_ready
                    && observation.satisfies(*label)
                    && written.all(|field| observation.satisfies(field.has_caught_up))
            }
        }
    }

    /// Returns the write that follows this outcome of the current write, or `None` if the object has ended.
    pub(crate) fn next_write(&self, class: &Class, outcome: &Outcome) -> Option<Write> {
        match (self.write, outcome) {
            (Write::Delete, _) | (_, Outcome::Vanished) => None,
            _ if self.uid.is_empty() => None,
            (Write::Create, Outcome::Reached(_)) if class.update.is_some() => Some(Write::Update),
            _ => Some(Write::Delete),
        }
    }

    /// Ends the current write. `next` is the result of [`Self::next_write`].
    pub(crate) fn rest_before(&mut self, next: Write) {
        (self.write, self.state) = (next, State::Resting);
    }
}

#[cfg(test)]
mod tests;
