//! A state that an object and its children should reach: `ready`, `updated`, a milestone, or an entry of `failed`.
//!
//! The parts of a goal must hold at the same time. Parts with the same `child` must hold for the same child.

use std::fmt;

use kperf_sdk::benchmark::prelude::*;
use object_state::{Entry, Expected, InvalidEntry, State, Test};
use serde_json::Map;

use crate::{
    file::{Child, Condition, OneOrMany},
    watch::{CheckId, Observation, Sources},
};

#[derive(Clone, Debug)]
pub(crate) struct Goal {
    pub(crate) state: State<WatchedTest>,
    /// The index of the source of each test.
    sources: Vec<usize>,
}

#[derive(Clone, Debug)]
pub(crate) struct WatchedTest {
    /// The key in the operator file, for messages.
    pub(crate) key: String,
    pub(crate) test: Test,
    pub(crate) child: Option<Child>,
    pub(crate) check_id: CheckId,
}

impl Goal {
    /// Validates a goal, and adds its tests to the watches.
    pub(crate) fn new(
        key: &str,
        written: &Condition,
        sources: &mut Sources,
    ) -> Result<Self, Failure> {
        parse_entry(key, written, None, sources).map(Self::from_state)
    }

    /// Like [`Self::new`], for a key that also takes a list, all of whose entries must hold.
    pub(crate) fn all_of(
        key: &str,
        written: &OneOrMany<Condition>,
        sources: &mut Sources,
    ) -> Result<Self, Failure> {
        match written {
            OneOrMany::One(entry) => Self::new(key, entry, sources),
            OneOrMany::Many(entries) => {
                let states = parse_list(key, entries, None, sources)?;
                let state = Entry::from_list(states).into_state(watch(key, None, sources));
                let state = state.map_err(|error| invalid(key, error))?;
                Ok(Self::from_state(state))
            }
        }
    }

    fn from_state(state: State<WatchedTest>) -> Self {
        let tests = state.tests().into_iter();
        let sources = tests.map(|test| test.check_id.source).collect();
        Self { state, sources }
    }

    /// Returns the goal that remains if all tests but the selected ones count as met.
    pub(crate) fn restricted_to(&self, is_selected: &dyn Fn(&WatchedTest) -> bool) -> Option<Self> {
        self.state.restricted_to(is_selected).map(Self::from_state)
    }

    /// Returns true if the goal holds for a new object, which has no children, only because something is absent.
    pub(crate) fn holds_by_absence(&self, manifest: &Value) -> bool {
        let is_met = |WatchedTest { test, child, .. }: &WatchedTest| {
            child.is_none() && test.is_met(test.input(manifest))
        };
        let is_met_by_value =
            |watched: &WatchedTest| watched.test.expected != Expected::Absent && is_met(watched);
        self.state.holds(&is_met) && !self.state.holds(&is_met_by_value)
    }

    /// Returns true if the goal holds with the state in this event, and the current state of all other sources.
    pub(crate) fn is_reached_by(&self, observation: &Observation, current: &Current) -> bool {
        current.is_completed_by(&[self], observation)
    }
}

fn parse_entry(
    key: &str,
    written: &Condition,
    outer_child: Option<&Child>,
    sources: &mut Sources,
) -> Result<State<WatchedTest>, Failure> {
    if let Some(Value::String(value)) = &written.equals
        && kperf_variables::used_in(value, &Map::new()).contains("index")
    {
        let message =
            "the expected value is the same for all objects, so it cannot contain `$index`";
        return Err(Failure::invalid_config(format!("{key}.equals"), message));
    }
    let child = written.child.as_ref().or(outer_child);
    let mut list = |name: &str, entries: Option<&[Condition]>| {
        let states =
            entries.map(|entries| parse_list(&format!("{key}.{name}"), entries, child, sources));
        states.transpose()
    };
    let entry = Entry {
        condition: written.condition.clone(),
        field: written.field.clone(),
        equals: written.equals.clone(),
        absent: written.absent,
        all_of: list("allOf", written.all_of.as_deref())?,
        any_of: list("anyOf", written.any_of.as_deref())?,
    };
    let state = entry.into_state(watch(key, child, sources));
    state.map_err(|error| invalid(key, error))
}

fn parse_list(
    key: &str,
    entries: &[Condition],
    child: Option<&Child>,
    sources: &mut Sources,
) -> Result<Vec<State<WatchedTest>>, Failure> {
    let entries = entries.iter().enumerate();
    entries
        .map(|(index, entry)| parse_entry(&format!("{key}[{index}]"), entry, child, sources))
        .collect()
}

/// Returns a function that adds a test to the watch of the measured objects, or of their `child`.
fn watch(
    key: &str,
    child: Option<&Child>,
    sources: &mut Sources,
) -> impl FnOnce(Test) -> WatchedTest {
    move |test| WatchedTest {
        key: key.to_owned(),
        check_id: sources.for_child(key, child).add_test(test.clone()),
        child: child.cloned(),
        test,
    }
}

fn invalid(key: &str, error: InvalidEntry) -> Failure {
    Failure::invalid_config(format!("{key}{}", error.key_suffix), error.message)
}

impl fmt::Display for Goal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.state)
    }
}

impl fmt::Display for WatchedTest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.child {
            Some(child) => write!(f, "{} in its {}", self.test, child.kind),
            None => write!(f, "{}", self.test),
        }
    }
}

/// The tests that a measured object and each of its existing children meet now.
#[derive(Debug, Default)]
pub(crate) struct Current(Vec<Snapshot>);

#[derive(Debug)]
struct Snapshot {
    source: usize,
    uid: String,
    met: Vec<CheckId>,
}

impl Current {
    pub(crate) fn update(&mut self, observation: &Observation) {
        let (source, event) = (observation.source, &observation.event);
        self.0
            .retain(|snapshot| snapshot.source != source || snapshot.uid != event.uid);
        let met = observation.satisfied_checks();
        if !event.deleted && !met.is_empty() {
            let uid = event.uid.clone();
            self.0.push(Snapshot { source, uid, met });
        }
    }

    /// Returns true if all goals hold now.
    pub(crate) fn satisfies(&self, goals: &[&Goal]) -> bool {
        self.search(goals, &sources_of(goals), &|_| false)
    }

    /// Returns true if the event concerns the goals, and all of them hold with the state in the event.
    pub(crate) fn is_completed_by(&self, goals: &[&Goal], observation: &Observation) -> bool {
        let sources = sources_of(goals);
        let mut others = sources.clone();
        others.retain(|source| *source != observation.source);
        others.len() < sources.len()
            && self.search(goals, &others, &|check_id| observation.satisfies(check_id))
    }

    /// Looks for at most one object of each source, whose tests complete those of `is_met`.
    fn search(&self, goals: &[&Goal], sources: &[usize], is_met: &dyn Fn(CheckId) -> bool) -> bool {
        let Some((source, rest)) = sources.split_first() else {
            return goals
                .iter()
                .all(|goal| goal.state.holds(&|test| is_met(test.check_id)));
        };
        let mut candidates = self.0.iter().filter(|snapshot| snapshot.source == *source);
        self.search(goals, rest, is_met)
            || candidates.any(|snapshot| {
                let is_met = |check_id| is_met(check_id) || snapshot.met.contains(&check_id);
                self.search(goals, rest, &is_met)
            })
    }
}

fn sources_of(goals: &[&Goal]) -> Vec<usize> {
    let mut sources = Vec::from_iter(goals.iter().flat_map(|goal| goal.sources.iter().copied()));
    sources.sort_unstable();
    sources.dedup();
    sources
}
