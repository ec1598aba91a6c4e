//! Counts the objects of a class that have no latency by their cause, and formats the messages.

use std::collections::BTreeMap;

use crate::{
    class::{Class, UpdateEnd},
    names::metric,
    object::{Object, Outcome, Write},
    status_text,
};

/// A status may be different for every object.
const MAX_DISTINCT_STATES: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Rejected,
    Failed,
    Vanished,
    /// Has the index of the next milestone.
    TimedOut(usize),
    NoGeneration,
    SameGeneration,
    HeldBeforeUpdate,
}

#[derive(Default)]
struct Tally {
    count: u64,
    /// The metric that counts these objects.
    counter: Option<&'static str>,
    /// By the state without the object's name: the number of objects, and the state of the first.
    states: BTreeMap<String, (u64, String)>,
}

/// One reason why objects are missing.
#[derive(Clone, Debug)]
pub struct Problem {
    pub message: String,
    /// True if a threshold limits the number of these objects, so that the threshold decides the result.
    pub is_tolerated: bool,
}

#[derive(Default)]
pub(crate) struct Problems(BTreeMap<(Write, Cause), Tally>);

/// What the messages of a class have in common.
pub(crate) struct Context<'a> {
    pub(crate) class: &'a Class,
    pub(crate) total: u64,
    pub(crate) timeout_ns: u64,
    /// The user's thresholds.
    pub(crate) thresholds: &'a [String],
}

impl Outcome {
    /// Returns the metric that counts the objects with this outcome.
    pub(crate) fn counted_by(&self) -> Option<&'static str> {
        match self {
            Self::Rejected(_) | Self::Failed(_) | Self::Vanished => Some(metric::OBJECTS_FAILED),
            Self::TimedOut | Self::Abandoned => Some(metric::OBJECTS_UNFINISHED),
            Self::Reached(_)
            | Self::Expired
            | Self::NoGeneration
            | Self::SameGeneration
            | Self::HeldBeforeUpdate => None,
        }
    }
}

impl Problems {
    pub(crate) fn add(&mut self, class: &Class, object: &Object, outcome: &Outcome) {
        let (cause, state) = match outcome {
            Outcome::Reached(_) | Outcome::Expired | Outcome::Abandoned => return,
            Outcome::Rejected(message) => (Cause::Rejected, message.clone()),
            Outcome::Failed(index) => (
                Cause::Failed,
                status_text::state(class, object, &class.failures[*index]),
            ),
            Outcome::Vanished => (Cause::Vanished, String::new()),
            Outcome::TimedOut => {
                let milestone = object.next_milestone();
                (
                    Cause::TimedOut(milestone),
                    status_text::unfinished(class, object),
                )
            }
            Outcome::NoGeneration => (Cause::NoGeneration, String::new()),
            Outcome::SameGeneration => (Cause::SameGeneration, String::new()),
            Outcome::HeldBeforeUpdate => (Cause::HeldBeforeUpdate, String::new()),
        };
        let tally = self.0.entry((object.write(), cause)).or_default();
        tally.count += 1;
        tally.counter = outcome.counted_by();
        let key = state.replace(&object.name, "");
        if tally.states.len() < MAX_DISTINCT_STATES || tally.states.contains_key(&key) {
            tally.states.entry(key).or_insert((0, state)).0 += 1;
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn describe(&self, context: &Context<'_>) -> Vec<Problem> {
        let problems = self.0.iter().map(|(&(write, cause), tally)| Problem {
            message: context.class.prefix() + &message(context, write, cause, tally),
            is_tolerated: tally
                .counter
                .is_some_and(|counter| context.has_limit(counter)),
        });
        problems.collect()
    }
}

impl Context<'_> {
    pub(crate) fn has_limit(&self, counter: &str) -> bool {
        self.thresholds.iter().any(|threshold| {
            thresholds::is_on(threshold, counter)
                && thresholds::is_upper_bound(threshold)
                && thresholds::label(threshold, "class")
                    .is_none_or(|class| class == self.class.name)
        })
    }
}

fn message(context: &Context<'_>, write: Write, cause: Cause, tally: &Tally) -> String {
    let (class, verb, goal) = (context.class, write.verb(), write.goal());
    let share = format!("{} of {}", tally.count, context.total);
    let typical = tally.states.values().max_by_key(|(count, _)| *count);
    let typical = typical.map_or("", |(_, state)| state);
    match (cause, class.update.as_ref().map(|update| &update.end)) {
        (Cause::Rejected, _) => format!("{verb}: {share} failed: {typical}"),
        (Cause::Failed, _) => format!("{share} objects failed before they were {goal}: {typical}"),
        (Cause::Vanished, _) => {
            let event = if write == Write::Delete {
                "the run deleted them".to_owned()
            } else {
                format!("they were {goal}")
            };
            let advice = match (class.has_ttl, write) {
                (true, Write::Update) => "raise their TTL, or remove `update`",
                _ => "check whether something else deletes them or removes their labels",
            };
            format!("{share} objects disappeared before {event}; {advice}")
        }
        (Cause::TimedOut(next), _) => {
            let start = if class.mode().has_timeout_per_object() {
                "their"
            } else {
                "the last"
            };
            let place = match write == Write::Create && class.milestones.len() > 1 {
                true => format!(", and stopped before `{}`", class.milestones[next].name),
                false => String::new(),
            };
            let timeout = kperf_text::time(context.timeout_ns);
            format!(
                "{share} objects were not {goal} {timeout} after {start} {verb}{place}: {typical}"
            )
        }
        (Cause::NoGeneration, Some(UpdateEnd::Generation { fields, .. })) => format!(
            "updates were not measured, because the ready objects have no number at {}; set `observedGeneration` to the field that the controller writes, set `updated`, or remove `update`",
            Vec::from_iter(fields.iter().map(|field| &*field.path)).join(" or ")
        ),
        (Cause::HeldBeforeUpdate, Some(UpdateEnd::Goal(updated))) => format!(
            "`updated` held before the update for {share} objects ({updated}); choose a value that the update changes"
        ),
        (Cause::SameGeneration | Cause::NoGeneration | Cause::HeldBeforeUpdate, _) => format!(
            "the update did not change metadata.generation of {share} objects, so the controller had nothing to reconcile; change a field of the spec in `update`"
        ),
    }
}
