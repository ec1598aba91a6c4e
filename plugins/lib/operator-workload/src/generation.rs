//! The fields in which a controller records the generation that it has reconciled.

use std::cell::Cell;

use kperf_sdk::benchmark::prelude::*;
use object_state::{CONDITIONS, Expected, Subject, find_condition};

use crate::{
    goal::{Goal, WatchedTest},
    watch::{CheckId, Observation, Sources},
};

pub(crate) const GENERATION: &str = "/metadata/generation";
const STATUS_OBSERVED_GENERATION: &str = "/status/observedGeneration";

pub(crate) struct GenerationField {
    pub(crate) path: String,
    /// The type of the condition that has the field. It ignores case, so the field is not read by its path.
    condition: Option<String>,
    /// The test of `ready` that this field dates. A test that is not met is an unused alternative of `anyOf`.
    check_id: Option<CheckId>,
    /// True once an object has had a generation in this field.
    pub(crate) is_written: Cell<bool>,
}

impl GenerationField {
    /// Returns the field at `path` or, by default, those of the status and of each condition of `ready`.
    pub(crate) fn watch(
        path: Option<&str>,
        ready: Option<&Goal>,
        sources: &mut Sources,
    ) -> Vec<Self> {
        let mut fields = vec![Self {
            path: path.unwrap_or(STATUS_OBSERVED_GENERATION).to_owned(),
            condition: None,
            check_id: None,
            is_written: Cell::new(false),
        }];
        if let (None, Some(ready)) = (path, ready) {
            fields.extend(ready.state.tests().into_iter().filter_map(Self::from_test));
        }
        let own = sources.own();
        own.capture(GENERATION);
        for field in fields.iter().filter(|field| field.condition.is_none()) {
            own.capture(&field.path);
        }
        fields
    }

    /// Returns `None` unless the test reads the status of a condition.
    fn from_test(WatchedTest { test, check_id, .. }: &WatchedTest) -> Option<Self> {
        let pointer = test.subject.pointer();
        let condition = pointer
            .strip_suffix("]/status")
            .filter(|path| path.contains("/conditions/[") && test.expected != Expected::Absent)?;
        Some(Self {
            path: format!("{condition}]/observedGeneration"),
            condition: match &test.subject {
                Subject::Condition(name) => Some(name.clone()),
                Subject::Field(_) => None,
            },
            check_id: Some(*check_id),
            is_written: Cell::new(false),
        })
    }

    pub(crate) fn is_in_condition(&self) -> bool {
        self.check_id.is_some()
    }

    /// Quotes the field with the value `json`, for a message.
    pub(crate) fn describe(&self, json: &str) -> String {
        match &self.condition {
            Some(name) => format!("observedGeneration {json} in condition {name}"),
            None if self.is_in_condition() => format!("{} {json}", self.path),
            None => format!("observedGeneration {json}"),
        }
    }

    /// Returns the JSON of the field, if the object has it.
    pub(crate) fn json(&self, sources: &Sources, observation: &Observation) -> Option<String> {
        let Some(name) = &self.condition else {
            return sources.field(observation, &self.path).map(str::to_owned);
        };
        let conditions: Value =
            serde_json::from_str(sources.field(observation, CONDITIONS)?).ok()?;
        let generation = &find_condition(&conditions, name)["observedGeneration"];
        (!generation.is_null()).then(|| generation.to_string())
    }
}

/// Returns `metadata.generation` of a measured object.
pub(crate) fn of_object(sources: &Sources, observation: &Observation) -> Option<u64> {
    parse(sources.field(observation, GENERATION)?)
}

/// Records which fields the controller writes. Returns true if these fields have reached the object's generation.
/// `needs_ready` is false if the update ends readiness, so that a condition counts with any status.
pub(crate) fn track(
    fields: &[GenerationField],
    needs_ready: bool,
    sources: &Sources,
    observation: &Observation,
) -> bool {
    let mut observed = Vec::new();
    for field in fields {
        let number = field.json(sources, observation).as_deref().and_then(parse);
        field
            .is_written
            .set(field.is_written.get() || number.is_some());
        let is_used = field.check_id.is_none_or(|check_id| match needs_ready {
            true => observation.satisfies(check_id),
            false => number.is_some(),
        });
        if field.is_written.get() && is_used {
            observed.push(number.unwrap_or(0));
        }
    }
    let oldest = observed.into_iter().min();
    oldest
        .zip(of_object(sources, observation))
        .is_some_and(|(oldest, generation)| oldest >= generation)
}

/// Some controllers, such as Argo Rollouts, write the generation as a decimal string.
fn parse(json: &str) -> Option<u64> {
    json.trim_matches('"').parse().ok()
}
