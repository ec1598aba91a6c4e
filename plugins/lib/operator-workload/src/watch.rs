//! Watches the objects of a class and their children. The host timestamps the events.
//!
//! A tracker is the host's watch of one kind, and a source describes what one tracker watches. A capture is a field whose
//! JSON each event includes. A check is a test of one capture.

mod trackers;

use kperf_sdk::benchmark::{prelude::*, tracking::ObjectEvent};
use object_state::{CONDITIONS, Test};

pub(crate) use self::trackers::{Listing, Watch};
use crate::{file::Child, ownership::OWNER_REFERENCES, status_text};

pub(crate) const FINALIZERS: &str = "/metadata/finalizers";
pub(crate) const RESOURCE_VERSION: &str = "/metadata/resourceVersion";
/// Many kinds explain their phase in these fields.
pub(crate) const STATUS_DETAILS: [&str; 2] = ["/status/reason", "/status/message"];
/// The index of the source that has the measured objects themselves.
pub(crate) const OWN: usize = 0;
/// The position of [`CONDITIONS`] in the captures of every source.
const CONDITIONS_CAPTURE: usize = 1;
/// The host's limit for one tracker.
const MAX_CAPTURES: usize = 32;

/// One check of one source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CheckId {
    pub(crate) source: usize,
    check: usize,
}

/// What one tracker watches.
#[derive(Clone)]
pub(crate) struct Source {
    index: usize,
    /// The child, after the key of the file that first names it. `None` for the measured objects themselves.
    child: Option<(String, Child)>,
    /// Each test, with the position of its input in `captures`.
    checks: Vec<(Test, usize)>,
    /// For a child, the first is [`OWNER_REFERENCES`].
    captures: Vec<String>,
}

pub(crate) struct Sources {
    all: Vec<Source>,
}

/// The state of a measured object, or of one of its children, in one watch event.
#[derive(Clone, Debug)]
pub(crate) struct Observation {
    pub(crate) source: usize,
    /// The UID of the measured object. Empty for a child whose owner is unknown.
    pub(crate) owner_uid: String,
    pub(crate) event: ObjectEvent,
}

impl Child {
    pub(crate) fn kind(&self) -> Kind {
        Kind::new(&self.api_version, &self.kind)
    }
}

impl Source {
    fn new(index: usize, child: Option<(String, Child)>, first_capture: &str) -> Self {
        let captures = [first_capture, CONDITIONS]
            .into_iter()
            .chain(STATUS_DETAILS);
        Self {
            index,
            child,
            checks: Vec::new(),
            captures: captures.map(str::to_owned).collect(),
        }
    }

    pub(crate) fn index(&self) -> usize {
        self.index
    }

    pub(crate) fn add_test(&mut self, test: Test) -> CheckId {
        let capture = self.capture(test.input_path());
        self.checks.push((test, capture));
        CheckId {
            source: self.index,
            check: self.checks.len() - 1,
        }
    }

    /// Returns the position of the field in the captures.
    pub(crate) fn capture(&mut self, path: &str) -> usize {
        let known = self.captures.iter().position(|known| known == path);
        known.unwrap_or_else(|| {
            self.captures.push(path.to_owned());
            self.captures.len() - 1
        })
    }

    /// Returns the result of each check.
    fn evaluate(&self, captures: &[String]) -> Vec<bool> {
        // A deletion that only a list has shown has no captures, so nothing is known about its fields.
        if captures.iter().all(String::is_empty) {
            return Vec::new();
        }
        let mut inputs: Vec<Option<Value>> = vec![None; self.captures.len()];
        let results = self.checks.iter().map(|(test, capture)| {
            let parse = || serde_json::from_str(captures.get(*capture)?).ok();
            test.is_met(inputs[*capture].get_or_insert_with(|| parse().unwrap_or_default()))
        });
        results.collect()
    }

    pub(crate) fn child(&self) -> Option<(&str, &Child)> {
        self.child
            .as_ref()
            .map(|(key, child)| (key.as_str(), child))
    }

    /// `scope` selects the measured objects.
    fn options(&self, kind: &Kind, scope: &Scope) -> TrackerOptions {
        let mut options = match self.child() {
            None => TrackerOptions::new(&kind.kind, kind.clone(), scope.clone()),
            Some((_, child)) => {
                let scope = Scope::namespace(&scope.namespace)
                    .labels(child.selector.clone().unwrap_or_default());
                TrackerOptions::new(&child.kind, child.kind(), scope)
            }
        };
        options.capture.clone_from(&self.captures);
        // A tracker needs a milestone.
        options.milestone(Milestone::new("seen"))
    }
}

impl Sources {
    pub(crate) fn new() -> Self {
        let mut own = Source::new(OWN, None, FINALIZERS);
        own.capture(RESOURCE_VERSION);
        Self { all: vec![own] }
    }

    pub(crate) fn own(&mut self) -> &mut Source {
        &mut self.all[OWN]
    }

    /// Returns the source of a child, or of the measured objects. `key` is the entry of the file that has this `child`.
    pub(crate) fn for_child(&mut self, key: &str, child: Option<&Child>) -> &mut Source {
        let is_same = |source: &Source| source.child().map(|(_, known)| known) == child;
        let index = self.all.iter().position(is_same).unwrap_or(self.all.len());
        if index == self.all.len() {
            let child = child.map(|child| (format!("{key}.child"), child.clone()));
            self.all.push(Source::new(index, child, OWNER_REFERENCES));
        }
        &mut self.all[index]
    }

    /// Rejects states that need more captures than a tracker has.
    pub(crate) fn check_size(&self, key: &str) -> Result<(), Failure> {
        let captures = self.all.iter().map(|source| source.captures.len()).max();
        match captures.unwrap_or(0).saturating_sub(MAX_CAPTURES) {
            0 => Ok(()),
            excess => Err(Failure::invalid_config(
                key,
                format!(
                    "the states of this class read too many different fields of one kind; remove {excess} of them"
                ),
            )),
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Source> {
        self.all.iter()
    }

    /// Returns `None` for the source of the measured objects.
    pub(crate) fn child(&self, source: usize) -> Option<&Child> {
        self.all.get(source)?.child().map(|(_, child)| child)
    }

    /// Returns the JSON of a captured field, if the object has it.
    pub(crate) fn field<'a>(&self, observation: &'a Observation, path: &str) -> Option<&'a str> {
        let paths = &self.all.get(observation.source)?.captures;
        let json = observation
            .event
            .captures
            .get(paths.iter().position(|known| known == path)?)?;
        Some(json.as_str()).filter(|json| !json.is_empty())
    }

    /// Declares the watches in a dry run.
    pub(crate) fn declare(&self, kind: &Kind, scope: &Scope) {
        for source in &self.all {
            Tracker::start(&source.options(kind, scope)).ok();
        }
    }
}

impl Observation {
    /// Each object keeps its latest observations, so their size must not depend on the length of its status.
    fn new(source: &Source, mut event: ObjectEvent) -> Self {
        event.satisfied = source.evaluate(&event.captures);
        for (index, json) in event.captures.iter_mut().enumerate() {
            match index {
                CONDITIONS_CAPTURE => status_text::shorten_conditions(json),
                _ => status_text::shorten(json),
            }
        }
        Self {
            source: source.index,
            owner_uid: match source.index {
                OWN => event.uid.clone(),
                _ => String::new(),
            },
            event,
        }
    }

    /// The deletion of a measured object or a child that a list no longer has.
    pub(crate) fn deletion(source: usize, uid: &str, owner_uid: &str, received_ns: u64) -> Self {
        let event = ObjectEvent {
            namespace: String::new(),
            name: String::new(),
            uid: uid.to_owned(),
            received_ns,
            exact: false,
            deleted: true,
            satisfied: Vec::new(),
            captures: Vec::new(),
        };
        Self {
            source,
            owner_uid: owner_uid.to_owned(),
            event,
        }
    }

    /// A live event of a measured object that satisfies only these checks. Every captured field has the value 1.
    #[cfg(test)]
    pub(crate) fn satisfying(check_ids: &[CheckId], received_ns: u64) -> Self {
        const SLOTS: usize = 16;
        let is_satisfied = |index| check_ids.iter().any(|check_id| check_id.check == index);
        let event = ObjectEvent {
            namespace: String::new(),
            name: "name".to_owned(),
            uid: "uid".to_owned(),
            received_ns,
            exact: true,
            deleted: false,
            satisfied: (0..SLOTS).map(is_satisfied).collect(),
            captures: vec!["1".to_owned(); SLOTS],
        };
        Self {
            source: OWN,
            owner_uid: event.uid.clone(),
            event,
        }
    }

    pub(crate) fn satisfies(&self, check_id: CheckId) -> bool {
        self.source == check_id.source && self.event.satisfied.get(check_id.check) == Some(&true)
    }

    pub(crate) fn satisfied_checks(&self) -> Vec<CheckId> {
        let source = self.source;
        let checks = (0..self.event.satisfied.len()).map(|check| CheckId { source, check });
        checks
            .filter(|check_id| self.satisfies(*check_id))
            .collect()
    }
}
