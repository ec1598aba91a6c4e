//! Interprets the hints of templates about the objects that a load creates: whether their names conflict when the load
//! is repeated, and whether they remain after the run.

use std::collections::{BTreeMap, BTreeSet};

use http::Method;
use kperf_report::Finding;
use kperf_runtime::{Generator, OpenContext, SharedInstances};
use parking_lot::Mutex;
use tracing::subscriber::NoSubscriber;

use super::{generator_request_source::WeightedGenerator, phases::PreparedPhase};
use crate::terminal::warn;

/// The requests create objects with the run label.
const RUN_LABEL_HINT: &str = "run-label";
/// The value is a warning that applies if the requests are sent in more than one phase.
const REPEAT_WARNING_HINT: &str = "repeat-warning";
const MAX_WARNING_BYTES: usize = 500;
const MAX_WARNINGS: usize = 10;

#[derive(Clone, Debug, Default)]
pub struct ObjectHints {
    creates_labelled_objects: bool,
    /// The path of a template, and its warning.
    repeat_warnings: BTreeSet<(String, String)>,
}

impl ObjectHints {
    pub fn new(generator: &Generator) -> Self {
        // A workflow that deletes its objects can reuse their names.
        let mut templates = generator.templates().iter();
        let deletes = templates.any(|template| template.method == Method::DELETE);
        let repeat_warnings = generator
            .templates_with_hint(REPEAT_WARNING_HINT)
            .into_iter()
            .filter(|(template, _)| {
                let expected = template.expect.as_ref();
                !deletes && !expected.is_some_and(|statuses| statuses.contains(409))
            })
            .map(|(template, warning)| {
                let warning = kperf_text::one_line(warning, MAX_WARNING_BYTES);
                (template.path.path().to_owned(), warning)
            });
        Self {
            creates_labelled_objects: !generator.templates_with_hint(RUN_LABEL_HINT).is_empty(),
            repeat_warnings: repeat_warnings.collect(),
        }
    }
}

/// Prints the warnings of the templates that are sent in more than one phase. `is_repeated` is true if the whole load
/// runs more than once.
pub fn warn_about_repetition(phases: &[PreparedPhase], is_repeated: bool) {
    // A benchmark prepares a load several times: for the preview, for validation, and for each start.
    static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut counts = BTreeMap::new();
    for phase in phases {
        let entries = phase.generators.iter();
        for key in entries.flat_map(|entry| &entry.object_hints.repeat_warnings) {
            *counts.entry(key).or_insert(0) += 1 + usize::from(phase.warm_up.is_some());
        }
    }
    let mut printed = PRINTED.lock();
    for ((_, warning), count) in counts {
        if (is_repeated || count > 1)
            && printed.len() < MAX_WARNINGS
            && printed.insert(warning.clone())
        {
            warn(warning);
        }
    }
}

/// Returns a finding if the load creates labelled objects outside its namespace, which the run does not delete.
pub fn remaining_objects_finding(phases: &[PreparedPhase]) -> Option<Finding> {
    let mut instances = SharedInstances::default();
    let mut entries = phases
        .iter()
        .flat_map(|phase| &phase.generators)
        .filter(|entry| entry.object_hints.creates_labelled_objects);
    // The generators have already printed their warnings.
    let entry = tracing::subscriber::with_default(NoSubscriber::new(), || {
        entries.find(|entry| creates_outside_namespace(entry, &mut instances))
    })?;
    let message = format!(
        "the objects that the load created outside a namespace of the run remain; run `kperf-host cleanup {}` to delete them",
        kperf_text::flag("--run", entry.scope.run())
    );
    Some(Finding::info("cleanup/remaining", message))
}

/// Opens the generator again, because the paths of its first `open` were guesses.
fn creates_outside_namespace(entry: &WeightedGenerator, instances: &mut SharedInstances) -> bool {
    let Some(namespace) = &entry.scope.namespace else {
        return true;
    };
    let context = OpenContext {
        shards: 1,
        files: Some(entry.files.clone()),
        ..OpenContext::default()
    };
    let Ok(generator) = entry.open(context, instances) else {
        return true;
    };
    let segments = format!("/namespaces/{namespace}/");
    let templates = generator.templates_with_hint(RUN_LABEL_HINT);
    templates
        .iter()
        .any(|(template, _)| !template.path.path().contains(&segments))
}
