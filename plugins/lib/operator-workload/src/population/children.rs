//! What a population knows about children beyond the state of a single object: whether any were found, and which have outlived
//! their objects.

use std::collections::{BTreeMap, BTreeSet};

use kperf_sdk::benchmark::prelude::*;

use super::Population;
use crate::{
    class::Class,
    names::code,
    object::{Object, Write},
    problems::Problem,
    watch::{Observation, Source},
};

const POLL_MS: u64 = 20;

#[derive(Default)]
pub(super) struct Children {
    /// The pairs of a class and a source that have had an event for one of the class's objects.
    pub(super) found: BTreeSet<(usize, usize)>,
    /// In a search, the class of each object that has ended, by its UID.
    ended: BTreeMap<String, usize>,
    /// The UIDs of the children of `gone` that these objects have left: after their TTL, or because a controller was late.
    remaining: BTreeSet<String>,
}

impl Children {
    pub(super) fn on_end(&mut self, object: &Object) {
        self.ended.insert(object.uid.clone(), object.class);
        let uids = object.children.keys().map(|(_, uid)| uid.clone());
        self.remaining.extend(uids);
    }

    pub(super) fn on_event(&mut self, index: usize, class: &Class, observation: &Observation) {
        if self.ended.get(&observation.owner_uid) == Some(&index)
            && class.gone.contains(&observation.source)
        {
            match observation.event.deleted {
                true => self.remaining.remove(&observation.event.uid),
                false => self.remaining.insert(observation.event.uid.clone()),
            };
        }
    }
}

impl Population<'_> {
    /// Waits for the children that the objects of a search step have left, because the next step needs an idle controller.
    pub(crate) fn wait_for_remaining_children(&mut self) -> Result<(), Failure> {
        let deadline_ns = run::now_ns().saturating_add(self.workload.timeout_ns);
        while !self.children.remaining.is_empty() {
            if run::now_ns() >= deadline_ns {
                let children =
                    kperf_text::count(self.children.remaining.len() as u64, "child object");
                let message = format!(
                    "{children} of a step outlasted `timeout`, which may have affected the later steps"
                );
                findings::warning(code::NOT_MEASURED, &message);
                break;
            }
            run::sleep(POLL_MS)?;
            self.poll()?;
        }
        Ok(())
    }

    /// Gives an object that times out the reason why no object of its class has had a child.
    pub(super) fn explain_missing_children(&mut self, id: u64) {
        let Some(object) = self.objects.get_mut(&id) else {
            return;
        };
        let class = object.class;
        let sources = self.workload.classes[class]
            .sources
            .iter()
            .map(Source::index);
        let missing = sources.filter(|source| !self.children.found.contains(&(class, *source)));
        object.missing_children = missing
            .filter_map(|source| {
                Some((
                    source,
                    self.watches[class].explain_missing_children(source)?,
                ))
            })
            .collect();
    }

    /// Returns a problem for each entry of `gone` that has matched nothing, because the deletes then covered less than intended.
    pub(crate) fn describe_unmatched_gone(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        for (index, results) in self.results.iter().enumerate() {
            let (class, deletes) = (results.class, results.writes.get(&Write::Delete));
            if !results.problems.is_empty() || deletes.is_none_or(|counts| counts.reached == 0) {
                continue;
            }
            let is_unmatched = |source: &&usize| !self.children.found.contains(&(index, **source));
            for source in class.gone.iter().filter(is_unmatched) {
                let kind = class.sources.child(*source).map_or("", |child| &child.kind);
                let seen = self.watches[index].explain_missing_children(*source);
                problems.push(Problem {
                    message: format!(
                        "{}no object has owned a {kind}, directly or through other owners; {}check `gone`",
                        class.prefix(),
                        seen.map_or_else(String::new, |seen| format!("{seen}; "))
                    ),
                    is_tolerated: false,
                });
            }
        }
        problems
    }
}
