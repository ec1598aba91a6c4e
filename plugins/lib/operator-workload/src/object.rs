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
//! A new object starts at `Queued`. A write can also end early, for example if the server rejects it, or if a TTL deletes the
//! object. The tests have a table of the transitions.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::cluster::WrittenObject;

use crate::{
    class::{Class, Update, UpdateEnd},
    generation,
    goal::{Current, Goal},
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
    /// The object's TTL has deleted it when only its delete was left. This is a success without a latency.
    Expired,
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
    /// A generated name is only its prefix until the first event of the object.
    pub(crate) name: String,
    has_name: bool,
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
    /// The names of the existing children that `gone` waits for, by their source and their UID.
    pub(crate) children: BTreeMap<(usize, String), String>,
    /// At a timeout, what the watch of a source has seen instead of a child.
    pub(crate) missing_children: BTreeMap<usize, String>,
    is_deleted: bool,
    /// The latest deletion of the object itself, or of one of `children`.
    last_deletion: Option<EventTime>,
    generation: u64,
    current: Current,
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
            has_name: !class.has_generated_names,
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
            children: BTreeMap::new(),
            missing_children: BTreeMap::new(),
            is_deleted: false,
            last_deletion: None,
            generation: 0,
            current: Current::default(),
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

    /// False until the watch has shown a generated name. No further write can be sent before.
    pub(crate) fn has_name(&self) -> bool {
        self.has_name
    }

    /// True if the object itself is gone. Its children may remain.
    pub(crate) fn is_deleted(&self) -> bool {
        self.is_deleted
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
        let update = class.update.as_ref();
        let is_updated = |update: &Update| self.current.satisfies(&update.goals());
        match (self.write, update.map(|update| &update.end)) {
            (Write::Create, _) => (self.uid, self.generation) = (written.uid, written.generation),
            (Write::Update, Some(UpdateEnd::Goal(_))) if update.is_some_and(is_updated) => {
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
    /// event after the deadline must wait for the object's timeout. A child must not end the create before the name is known.
    pub(crate) fn must_defer(&self, observation: &Observation) -> bool {
        let event = &observation.event;
        let is_too_late = event.exact && self.is_overdue_at(event.received_ns);
        let is_before_name = !self.has_name && observation.source != OWN;
        self.state == State::InFlight || is_too_late || is_before_name
    }

    /// Takes a generated name from an event of the object itself.
    pub(crate) fn learn_name(&mut self, observation: &Observation) {
        if !self.has_name && observation.source == OWN && !observation.event.name.is_empty() {
            self.name.clone_from(&observation.event.name);
            self.has_name = true;
        }
    }

    pub(crate) fn on_event(&mut self, class: &Class, observation: Observation) -> Option<Outcome> {
        // A list shows the deletion again while the object waits for its children.
        if self.is_deleted && observation.source == OWN {
            return None;
        }
        self.learn_name(&observation);
        self.track_deletion(class, &observation);
        self.current.update(&observation);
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
        let is_deletion = observation.source == OWN && observation.event.deleted;
        let is_reached = |goal: &Goal| goal.is_reached_by(observation, &self.current);
        let is_ready = is_reached(class.ready());
        let failure = class.failures.iter().position(is_reached);
        match (self.state, self.write) {
            (State::Waiting, Write::Create | Write::Update) if failure.is_some() => {
                failure.map(Outcome::Failed)
            }
            (State::Waiting, Write::Delete) if is_after_write || !is_deletion => {
                let is_gone = self.is_deleted && self.children.is_empty();
                self.last_deletion.filter(|_| is_gone).map(Outcome::Reached)
            }
            // After an interrupted watch, a single event may show both the readiness and its consequence.
            (State::Waiting, Write::Create) if is_ready && class.has_ttl => {
                Some(Outcome::Reached(time))
            }
            _ if is_deletion => self.premature_deletion(class),
            (State::Waiting, Write::Create) if is_ready => Some(Outcome::Reached(time)),
            (State::Waiting, Write::Update) if is_reconciled && is_after_write => {
                Some(Outcome::Reached(time))
            }
            (State::Waiting, Write::Update) if is_reconciled => Some(Outcome::HeldBeforeUpdate),
            _ => None,
        }
    }

    /// Returns the outcome of the current write if something else has deleted the object.
    pub(crate) fn premature_deletion(&self, class: &Class) -> Option<Outcome> {
        self.is_deleted.then_some(match self.write {
            Write::Delete if class.has_ttl => Outcome::Expired,
            _ => Outcome::Vanished,
        })
    }

    /// Records the deletion of the object, and which children of `gone` exist.
    fn track_deletion(&mut self, class: &Class, observation: &Observation) {
        let (source, event) = (observation.source, &observation.event);
        let mut has_ended = source == OWN && event.deleted;
        self.is_deleted |= has_ended;
        if class.gone.contains(&source) {
            let child = (source, event.uid.clone());
            if event.deleted {
                has_ended = self.children.remove(&child).is_some();
            } else {
                self.children.insert(child, event.name.clone());
            }
        }
        if has_ended
            && self
                .last_deletion
                .is_none_or(|last| last.at_ns <= event.received_ns)
        {
            self.last_deletion = Some(EventTime::from_observation(observation));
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
            if milestone.goal.is_reached_by(observation, &self.current) {
                reached.get_or_insert(EventTime::from_observation(observation));
            }
        }
        if is_creating && !matches!(outcome, Some(Outcome::Reached(_))) {
            // A failure or a deletion takes precedence over readiness in the same event.
            self.milestones[class.milestones.len() - 1] = None;
        }
    }

    /// Records the generation that the event shows. Returns true if it shows a reconciled update.
    fn track_update(&mut self, class: &Class, update: &Update, observation: &Observation) -> bool {
        match &update.end {
            UpdateEnd::Goal(_) => {
                !observation.event.deleted
                    && self.current.is_completed_by(&update.goals(), observation)
            }
            UpdateEnd::Generation { .. } if observation.source != OWN => false,
            UpdateEnd::Generation { label, fields } => {
                let sources = &class.sources;
                self.generation =
                    generation::of_object(sources, observation).unwrap_or(self.generation);
                let has_caught_up =
                    generation::track(fields, update.ready.is_some(), sources, observation);
                has_caught_up
                    && observation.satisfies(*label)
                    && self.current.satisfies(&update.goals())
            }
        }
    }

    /// Returns the write that follows this outcome of the current write, or `None` if the object has ended.
    pub(crate) fn next_write(&self, class: &Class, outcome: &Outcome) -> Option<Write> {
        match (self.write, outcome) {
            (Write::Delete, _) | (_, Outcome::Vanished) => None,
            _ if self.uid.is_empty() || !self.has_name => None,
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
