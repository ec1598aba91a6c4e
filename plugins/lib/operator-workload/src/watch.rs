//! Watches the objects of a class and their children. The host evaluates the checks, and timestamps the events.

use kperf_sdk::benchmark::{prelude::*, tracking::ObjectEvent};

use crate::{file::Child, goal::Goal};

pub(crate) const CONDITIONS: &str = "/status/conditions";
pub(crate) const FINALIZERS: &str = "/metadata/finalizers";
/// Many kinds explain their phase in these fields.
pub(crate) const STATUS_DETAILS: [&str; 2] = ["/status/reason", "/status/message"];
/// The index of the source that has the measured objects themselves.
pub(crate) const OWN: usize = 0;
/// The host returns at most this many events at once.
const PAGE_SIZE: usize = 1000;

/// One check of one source.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CheckId {
    pub(crate) source: usize,
    check: usize,
}

/// What one tracker watches.
pub(crate) struct Source {
    index: usize,
    /// Has the key of the first goal with this child.
    child: Option<(String, Child)>,
    checks: Vec<Check>,
    /// For a child, the first is the UID of its owner.
    captures: Vec<String>,
}

pub(crate) struct Sources {
    owner_kind: String,
    all: Vec<Source>,
}

/// The state of a measured object, or of one of its children, in one watch event.
#[derive(Clone, Debug)]
pub(crate) struct Observation {
    pub(crate) source: usize,
    pub(crate) event: ObjectEvent,
}

impl Child {
    pub(crate) fn kind(&self) -> Kind {
        Kind::new(&self.api_version, &self.kind)
    }
}

impl Source {
    fn new(index: usize, child: Option<(String, Child)>, first_capture: String) -> Self {
        let captures = [&first_capture, CONDITIONS]
            .into_iter()
            .chain(STATUS_DETAILS);
        Self {
            index,
            child,
            checks: Vec::new(),
            captures: captures.map(str::to_owned).collect(),
        }
    }

    pub(crate) fn add_check(&mut self, check: Check) -> CheckId {
        self.checks.push(check);
        CheckId {
            source: self.index,
            check: self.checks.len() - 1,
        }
    }

    pub(crate) fn capture(&mut self, path: &str) {
        if self.captures.iter().all(|known| known != path) {
            self.captures.push(path.to_owned());
        }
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
        let checks = self.checks.iter().enumerate();
        options.milestones = checks
            .map(|(index, check)| Milestone::new(format!("check {index}")).when(check.clone()))
            .collect();
        options.capture.clone_from(&self.captures);
        // A tracker needs a milestone, even if all goals are those of children.
        options.milestone(Milestone::new("seen"))
    }
}

impl Sources {
    pub(crate) fn new(owner_kind: String) -> Self {
        Self {
            owner_kind,
            all: vec![Source::new(OWN, None, FINALIZERS.to_owned())],
        }
    }

    pub(crate) fn own(&mut self) -> &mut Source {
        &mut self.all[OWN]
    }

    /// Goals with the same child share a source.
    pub(crate) fn for_goal(&mut self, goal: &Goal) -> &mut Source {
        let is_same =
            |source: &Source| source.child().map(|(_, child)| child) == goal.child.as_ref();
        let index = self.all.iter().position(is_same).unwrap_or(self.all.len());
        if index == self.all.len() {
            let child = goal
                .child
                .clone()
                .map(|child| (format!("{}.child", goal.key), child));
            let owner_uid = format!("/metadata/ownerReferences/[kind={}]/uid", self.owner_kind);
            self.all.push(Source::new(index, child, owner_uid));
        }
        &mut self.all[index]
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Source> {
        self.all.iter()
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
    pub(crate) fn satisfies(&self, check_id: CheckId) -> bool {
        self.source == check_id.source && self.event.satisfied.get(check_id.check) == Some(&true)
    }

    /// The UID of the measured object. Empty for a child of another kind of owner.
    pub(crate) fn owner_uid(&self) -> &str {
        match self.source {
            OWN => &self.event.uid,
            _ => self
                .event
                .captures
                .first()
                .map_or("", |json| json.trim_matches('"')),
        }
    }
}

/// The running trackers of a class, in the order of its sources.
pub(crate) struct Watch(Vec<Tracker>);

impl Watch {
    pub(crate) fn start(sources: &Sources, kind: &Kind, scope: &Scope) -> Result<Self, Failure> {
        let trackers = sources.iter().map(|source| {
            let tracker = Tracker::start(&source.options(kind, scope))?;
            // The first call starts the recording.
            tracker.events()?;
            Ok(tracker)
        });
        trackers.collect::<Result<_, _>>().map(Self)
    }

    /// Returns the new events in the order of their arrival.
    pub(crate) fn poll(&self) -> Result<Vec<Observation>, Failure> {
        let mut observations = Vec::new();
        for (source, tracker) in self.0.iter().enumerate() {
            loop {
                let events = tracker.events()?;
                let is_last_page = events.len() < PAGE_SIZE;
                observations.extend(
                    events
                        .into_iter()
                        .map(|event| Observation { source, event }),
                );
                if is_last_page {
                    break;
                }
            }
        }
        observations.sort_by_key(|observation| observation.event.received_ns);
        Ok(observations)
    }

    /// The counters of the tracker of the measured objects.
    pub(crate) fn counts(&self) -> TrackerCounts {
        self.0[OWN].counts()
    }
}
