//! Takes a batch of objects through the stages create, update and delete.

use std::{collections::BTreeMap, ops::Range};

use kperf_sdk::benchmark::prelude::*;
use workload::{manifest, tracked_objects::capture};

use crate::{
    OperatorWorkload,
    file::{Goal, Readiness},
    stage::{Stage, StageResult, Stages, Write, WrittenObject},
    template::{Template, identity},
};

pub(crate) const RUN_LABEL: &str = "kperf-host.io/run";
/// Distinguishes the objects of a measurement from the setup and from earlier measurements.
const BATCH_LABEL: &str = "kperf-host-batch";
/// Set by the update. Before the update, `observedGeneration` equals `generation` too.
const UPDATED_LABEL: &str = "kperf-host-updated";
const GENERATION: &str = "/metadata/generation";
const STATUS_OBSERVED_GENERATION: &str = "/status/observedGeneration";
/// A tracker captures at most 16 fields.
const MAX_LISTED_CONDITIONS: usize = 8;

/// The result of one lifecycle. The latencies and metrics are in the report.
#[derive(Clone, Debug)]
pub struct Measurement {
    pub create: StageResult,
    /// `None` if no updates were sent.
    pub update: Option<StageResult>,
    /// One sentence for each reason why objects are missing. Empty if the controller reconciled every change.
    pub problems: Vec<String>,
    /// True if a threshold ended the step of a search early.
    pub is_aborted: bool,
}

/// The `$index` of each object, by namespace and name.
type Indices = BTreeMap<(String, String), u64>;

pub(crate) fn run(
    workload: &OperatorWorkload,
    indices: Range<u64>,
    rate: f64,
    part: Option<&str>,
) -> Result<Measurement, Failure> {
    let batch = indices.start.to_string();
    let selector = format!("{RUN_LABEL}={},{BATCH_LABEL}={batch}", workload.run_id);
    let mut stages = Stages {
        kind: workload.objects.kind(),
        scope: Scope::namespace(workload.objects.namespace().unwrap_or_default()).labels(selector),
        count: indices.end - indices.start,
        rate,
        timeout_ns: workload.timeout_ns,
        start_unix_us: workload.start_unix_us,
        part,
        problems: Vec::new(),
        is_aborted: false,
    };
    if let Some(controller) = &workload.controller {
        controller.start(part)?;
    }
    let start_ns = run::now_ns();
    let results = run_stages(workload, &mut stages, indices, &batch);
    let labels = stages.labels();
    if let Some(controller) = &workload.controller {
        let objects = results
            .as_ref()
            .ok()
            .map(|(create, _)| create.requests.succeeded);
        controller.finish(start_ns, objects, &labels)?;
    }
    let (create, update) = results?;
    Ok(Measurement {
        create,
        update,
        problems: stages.problems,
        is_aborted: stages.is_aborted,
    })
}

/// Returns the results of the creates and the updates.
fn run_stages(
    workload: &OperatorWorkload,
    stages: &mut Stages<'_>,
    indices: Range<u64>,
    batch: &str,
) -> Result<(StageResult, Option<StageResult>), Failure> {
    let generation_paths = observed_generation_paths(workload);
    let stage = create_stage(&workload.ready, &generation_paths);
    let mut index_by_name = Indices::new();
    let creates = indices.map(|index| {
        let mut object = workload.objects.render(index)?;
        manifest::add_labels(&mut object, [(BATCH_LABEL, batch)]);
        index_by_name.insert(identity(&object), index);
        Ok(Operation::create(&object))
    });
    let created = stages.observe(&stage, creates)?;
    let create = stages.report(&stage, &created)?;

    // A controller with unfinished objects is not idle.
    if let Some(idle) = &workload.idle
        && stages.problems.is_empty()
        && !stages.is_aborted
    {
        idle.measure(
            (&stages.kind, &stages.scope),
            stages.count,
            &stages.labels(),
        )?;
    }

    let updates = if let Some(patch) = &workload.update
        && !stages.is_aborted
    {
        let ready = created
            .objects
            .iter()
            .filter(|object| object.stamp().is_some());
        update(
            stages,
            patch,
            workload,
            &ready.collect::<Vec<_>>(),
            &index_by_name,
            &generation_paths,
        )?
    } else {
        None
    };
    delete(stages, &created.objects)?;
    Ok((create, updates))
}

/// Returns the fields in which the controller may record the generation.
fn observed_generation_paths(workload: &OperatorWorkload) -> Vec<String> {
    if let Some(path) = &workload.observed_generation_path {
        return vec![path.clone()];
    }
    let in_condition = workload
        .ready
        .readiness
        .condition_field("observedGeneration")
        .filter(|_| workload.ready.child.is_none());
    let paths = [STATUS_OBSERVED_GENERATION.to_owned()].into_iter();
    paths.chain(in_condition).collect()
}

/// Returns the fields that explain why an object is not ready.
fn readiness_fields(readiness: &Readiness) -> Vec<(String, String)> {
    let name = match readiness {
        Readiness::Condition(condition) => format!("condition {condition}"),
        Readiness::Field { path, .. } => path.clone(),
    };
    let details = ["reason", "message"].into_iter();
    let details =
        details.filter_map(|field| Some((field.to_owned(), readiness.condition_field(field)?)));
    [(name, readiness.check().path)]
        .into_iter()
        .chain(details)
        .collect()
}

/// Some controllers, such as Argo Rollouts, write the generation as a decimal string.
fn is_generation(value: &Value) -> bool {
    value.is_number()
        || value
            .as_str()
            .is_some_and(|text| text.parse::<u64>().is_ok())
}

/// The captures are the generation, followed by `generation_paths`.
fn create_stage(Goal { readiness, child }: &Goal, generation_paths: &[String]) -> Stage {
    Stage {
        child: child.clone(),
        write: Write::Create,
        state_fields: readiness_fields(readiness),
        milestone: Write::Create.milestone().when(readiness.check()),
        captures: [&[GENERATION.to_owned()], generation_paths].concat(),
        condition_types: match readiness {
            Readiness::Condition(_) => (0..MAX_LISTED_CONDITIONS)
                .map(|index| format!("/status/conditions/{index}/type"))
                .collect(),
            Readiness::Field { .. } => Vec::new(),
        },
    }
}

/// Returns `None` if nothing shows the end of an update.
fn update_stage(
    workload: &OperatorWorkload,
    ready: &[&WrittenObject],
    generation_paths: &[String],
) -> Option<Stage> {
    let mut milestone = Write::Update.milestone();
    let mut state_fields = Vec::new();
    if let Some(goal) = &workload.updated {
        milestone = milestone.when(goal.readiness.check());
        state_fields = readiness_fields(&goal.readiness);
    } else {
        // All fields that the controller writes must catch up: a condition with an old generation describes the old spec.
        let paths = (1..).zip(generation_paths).filter(|(index, _)| {
            ready
                .iter()
                .any(|object| is_generation(&capture(&object.tracked, *index)))
        });
        for ((_, path), name) in
            paths.zip(["observedGeneration", "the condition's observedGeneration"])
        {
            milestone = milestone.when(Check::at_least_field(path, GENERATION));
            state_fields.push((name.to_owned(), path.clone()));
        }
        if state_fields.is_empty() {
            return None;
        }
        milestone = milestone.when(Check::exists(format!("/metadata/labels/{UPDATED_LABEL}")));
        state_fields.push(("generation".to_owned(), GENERATION.to_owned()));
    }
    let child = workload
        .updated
        .as_ref()
        .and_then(|goal| goal.child.clone());
    let readiness = &workload.ready.readiness;
    // `updated` may expect a new value in the field of `ready`.
    let replaces_ready = workload
        .updated
        .as_ref()
        .is_some_and(|goal| goal.readiness.check().path == readiness.check().path);
    if child == workload.ready.child && !replaces_ready {
        milestone = milestone.when(readiness.check());
        let mut fields = readiness_fields(readiness);
        if let (
            Readiness::Field {
                value: Some(value), ..
            },
            [(name, _)],
        ) = (readiness, fields.as_mut_slice())
        {
            name.push_str(&format!(
                " (`ready` still expects {value}; set `updated` for another value)"
            ));
        }
        state_fields.extend(fields);
    }
    Some(Stage {
        write: Write::Update,
        milestone,
        child,
        state_fields,
        captures: Vec::new(),
        condition_types: Vec::new(),
    })
}

fn update(
    stages: &mut Stages<'_>,
    patch: &Template,
    workload: &OperatorWorkload,
    ready: &[&WrittenObject],
    indices: &Indices,
    generation_paths: &[String],
) -> Result<Option<StageResult>, Failure> {
    let Some(stage) = update_stage(workload, ready, generation_paths).filter(|_| !ready.is_empty())
    else {
        if !ready.is_empty() {
            stages.problems.push(format!(
                "updates were not measured, because the ready objects have no number at {}; set `observedGeneration` to the field that the controller writes, set `updated`, or remove `update`",
                generation_paths.join(" or ")
            ));
        }
        stages.report_latencies(Write::Update, []);
        return Ok(None);
    };
    let kind = stages.kind.clone();
    let patches = ready.iter().map(|object| {
        let (namespace, name) = (
            object.tracked.namespace.clone(),
            object.tracked.name.clone(),
        );
        let key = (namespace, name);
        let mut patch = patch.render(indices.get(&key).copied().unwrap_or_default())?;
        manifest::add_labels(&mut patch, [(UPDATED_LABEL, "true")]);
        Ok(Operation::merge_patch(kind.clone(), key.0, key.1, &patch))
    });
    let mut updated = stages.observe(&stage, patches)?;
    let written = updated.objects.len();
    if let Some(goal) = &workload.updated {
        updated
            .objects
            .retain(|object| !object.reached_before_write());
        if updated.objects.len() < written {
            stages.problems.push(format!(
                "`updated` held before the update for {} of {} objects ({goal}); choose a value that the update changes",
                written - updated.objects.len(),
                stages.count
            ));
        }
        return stages.report(&stage, &updated).map(Some);
    }

    // An update that leaves the generation unchanged reaches the milestone at once, without the controller.
    let old_generations: BTreeMap<&str, u64> = ready
        .iter()
        .filter_map(|object| Some((&*object.tracked.uid, capture(&object.tracked, 0).as_u64()?)))
        .collect();
    updated.objects.retain(|object| {
        let old_generation = old_generations
            .get(&*object.tracked.uid)
            .copied()
            .unwrap_or_default();
        object
            .writes
            .updated
            .is_some_and(|write| write.generation > old_generation)
    });
    if updated.objects.len() < written {
        stages.problems.push(format!(
            "the update did not change metadata.generation of {} of {} objects, so the controller had nothing to reconcile; change a field of the spec in `update`",
            written - updated.objects.len(),
            stages.count
        ));
    }
    stages.report(&stage, &updated).map(Some)
}

fn delete(stages: &mut Stages<'_>, objects: &[WrittenObject]) -> Result<(), Failure> {
    if objects.is_empty() {
        stages.report_latencies(Write::Delete, []);
        return Ok(());
    }
    let stage = Stage {
        write: Write::Delete,
        child: None,
        milestone: Write::Delete.milestone(),
        state_fields: vec![(
            "the finalizers".to_owned(),
            "/metadata/finalizers".to_owned(),
        )],
        captures: Vec::new(),
        condition_types: Vec::new(),
    };
    let kind = stages.kind.clone();
    let deletes = objects.iter().map(|object| {
        let ObjectRecord {
            namespace, name, ..
        } = &object.tracked;
        Ok(Operation::delete(kind.clone(), namespace, name))
    });
    let deleted = stages.observe(&stage, deletes)?;
    stages.report(&stage, &deleted)?;
    Ok(())
}
