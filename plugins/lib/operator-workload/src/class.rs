//! A class of objects, validated: its manifest, the states that its objects pass, and the watches that show these states. A file
//! without `classes` has one class without a name.
//!
//! A goal is a state that an object or its child should reach. A source is one watch: of the objects themselves, or of
//! one kind of their children.

use std::{cell::Cell, collections::BTreeSet};

use kperf_sdk::benchmark::prelude::*;
use kperf_variables::{Variables, derive_seed};
use object_state::{Expected, Subject, Test, check_pointer};
use workload::{label, namespaces};

use crate::{
    file::{ClassEntry, OperatorFile},
    generation::GenerationField,
    goal::{Goal, WatchedTest},
    mode::Mode,
    template::{self, Renderer, Template, has_generated_name, has_ttl, identity},
    watch::{CheckId, Source, Sources},
};

/// Set by the update. Before the update, `observedGeneration` equals `generation` too.
pub(crate) const UPDATED_LABEL: &str = "kperf-host-updated";
/// These would make the names of latencies ambiguous.
const RESERVED_NAMES: [&str; 4] = ["create", "ready", "update", "delete"];
/// Enough to find that `cm-1$index` and `cm-11$index` overlap.
const COMPARED_NAMES: u64 = 20;

pub(crate) struct Class {
    /// Empty in a file without `classes`.
    pub(crate) name: String,
    pub(crate) shares: u32,
    pub(crate) manifest: Template,
    pub(crate) kind: Kind,
    pub(crate) lifetime_ns: Option<u64>,
    /// The last one is `ready`.
    pub(crate) milestones: Vec<NamedGoal>,
    pub(crate) failures: Vec<Goal>,
    pub(crate) update: Option<Update>,
    /// The sources of the children that must be gone with the object.
    pub(crate) gone: Vec<usize>,
    /// True if the cluster may delete an object that has finished.
    pub(crate) has_ttl: bool,
    pub(crate) has_generated_names: bool,
    pub(crate) sources: Sources,
    /// The `$index` of the next object. Each measurement has new names, because objects of an earlier one may remain.
    pub(crate) next_index: Cell<u64>,
}

pub(crate) struct NamedGoal {
    pub(crate) name: String,
    pub(crate) goal: Goal,
}

pub(crate) struct Update {
    pub(crate) patch: Template,
    pub(crate) end: UpdateEnd,
    /// The part of `ready` that must hold at the same time as `end`.
    pub(crate) ready: Option<Goal>,
}

/// What shows that the controller has reconciled an update.
pub(crate) enum UpdateEnd {
    Goal(Goal),
    /// All fields that the controller writes must catch up: a condition with an old generation describes the old spec.
    Generation {
        /// Holds once the object has [`UPDATED_LABEL`].
        label: CheckId,
        fields: Vec<GenerationField>,
    },
}

/// Validates the classes of a file.
pub(crate) fn resolve(context: &RunContext, file: &OperatorFile) -> Result<Vec<Class>, Failure> {
    let top_level = file.top_level_class();
    let Some(entries) = &file.classes else {
        return Ok(vec![Class::new(context, &top_level, &str::to_owned)?]);
    };
    let mut classes: Vec<Class> = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let key = |name: &str| match is_inherited(name, entry, &top_level) {
            true => name.to_owned(),
            false => format!("classes[{index}].{name}"),
        };
        let class = Class::new(context, entry, &key)?;
        if let Some(message) = classes.iter().find_map(|other| class.conflict(other)) {
            return Err(Failure::invalid_config(
                format!("classes[{index}]"),
                message,
            ));
        }
        classes.push(class);
    }
    Ok(classes)
}

/// Returns true if the class has the top-level value of `key`. An error then names the top-level key, which the user wrote.
fn is_inherited(key: &str, entry: &ClassEntry, top: &ClassEntry) -> bool {
    match key {
        "manifest" => top.manifest.is_some() && entry.manifest == top.manifest,
        "file" => entry.file == top.file,
        "lifetime" => entry.lifetime == top.lifetime,
        "milestones" => entry.milestones == top.milestones,
        "ready" => top.ready.is_some() && entry.ready == top.ready,
        "failed" => entry.failed == top.failed,
        "update" => entry.update == top.update,
        "updated" => entry.updated == top.updated,
        "readyAfterUpdate" => entry.ready_after_update == top.ready_after_update,
        "gone" => entry.gone == top.gone,
        // `observedGeneration`.
        _ => entry.observed_generation == top.observed_generation,
    }
}

impl Class {
    /// `key` returns the place of one of the class's keys in the file.
    fn new(
        context: &RunContext,
        entry: &ClassEntry,
        key: &dyn Fn(&str) -> String,
    ) -> Result<Self, Failure> {
        let mut class = Self::parse(context, entry, key)?;
        let namespace = namespaces::for_run(context);
        class.manifest.resolve_kind(&namespace, context.dry_run)?;
        for (key, child) in class.sources.iter().filter_map(Source::child) {
            if !template::discover_namespaced(key, &child.kind(), context.dry_run)?
                && cluster::discover(&class.manifest.kind()).is_ok_and(|owner| owner.namespaced)
            {
                let message = format!(
                    "{} is cluster-scoped, so a namespaced object cannot own it; wait for a `condition` or `field` of the object itself",
                    child.kind
                );
                return Err(Failure::invalid_config(key, message));
            }
        }
        Ok(class)
    }

    /// Like [`Self::new`], but does not look up the kinds in the cluster.
    pub(crate) fn parse(
        context: &RunContext,
        entry: &ClassEntry,
        key: &dyn Fn(&str) -> String,
    ) -> Result<Self, Failure> {
        let namespace = namespaces::for_run(context);
        let renderer = Renderer {
            variables: Variables::new(entry.variables.clone(), &namespace, &context.run_id),
            seed: match entry.name.is_empty() {
                true => context.seed,
                false => derive_seed(context.seed, &entry.name),
            },
            key,
        };
        let manifest = Template::load(entry.manifest.as_ref(), entry.file.as_deref(), &renderer)?;
        let mut sources = Sources::new();
        let milestones = milestones(entry, key, &mut sources)?;
        let failures = (entry.failed.iter())
            .flat_map(|failed| failed.entries(&key("failed")))
            .map(|(key, condition)| Goal::new(&key, condition, &mut sources))
            .collect::<Result<_, _>>()?;
        let ready = &milestones[milestones.len() - 1].goal;
        let update = Update::new(entry, ready, &renderer, &mut sources)?;
        let gone = (entry.gone.iter())
            .flat_map(|gone| gone.entries(&key("gone")))
            .map(|(key, gone)| sources.for_child(&key, Some(&gone.child)).index())
            .collect();
        sources.check_size(&key("ready"))?;
        let lifetime_ns = entry
            .lifetime
            .as_ref()
            .map(|lifetime| lifetime.to_ns(&key("lifetime")))
            .transpose()?;
        let first = manifest.render(0)?;
        if ready.holds_by_absence(&first) {
            let message = "already holds for the manifest because of `absent`, so the objects would be ready without a controller; \
                also require a value that the controller writes, such as {field: /status/observedGeneration}";
            return Err(Failure::invalid_config(key("ready"), message));
        }
        Ok(Self {
            name: entry.name.clone(),
            shares: entry.shares.unwrap_or(1),
            kind: manifest.kind(),
            has_ttl: has_ttl(&first),
            has_generated_names: has_generated_name(&first),
            manifest,
            lifetime_ns,
            milestones,
            failures,
            update,
            gone,
            sources,
            next_index: Cell::new(0),
        })
    }

    fn conflict(&self, other: &Self) -> Option<String> {
        let names = |class: &Self| {
            let manifests =
                (0..COMPARED_NAMES).filter_map(|index| class.manifest.render(index).ok());
            BTreeSet::from_iter(manifests.map(|manifest| identity(&manifest)))
        };
        let is_same_kind =
            self.kind.kind == other.kind.kind && self.kind.api_version == other.kind.api_version;
        let may_collide = is_same_kind && !self.has_generated_names && !other.has_generated_names;
        if self.name == other.name {
            Some(format!("two classes have the name `{}`", self.name))
        } else if self.mode() != other.mode() {
            Some(
                "either all classes have a `lifetime`, or none; set a default at the top level"
                    .to_owned(),
            )
        } else if may_collide && !names(self).is_disjoint(&names(other)) {
            Some(format!(
                "the objects would have the same names as those of class `{}`, because `$index` counts per class; put a variable of the class or `$unique` into `metadata.name`",
                other.name
            ))
        } else {
            None
        }
    }

    /// All classes of a file have the same mode.
    pub(crate) fn mode(&self) -> Mode {
        Mode::from_lifetime(self.lifetime_ns)
    }

    pub(crate) fn ready(&self) -> &Goal {
        &self.milestones[self.milestones.len() - 1].goal
    }

    /// The labels of the class's results in the step `part` of a search, or in a run.
    pub(crate) fn labels(&self, part: Option<&str>) -> Vec<Label> {
        let class = (!self.name.is_empty()).then(|| label("class", &self.name));
        part.map(|part| label("part", part))
            .into_iter()
            .chain(class)
            .collect()
    }

    /// Starts a message about the class.
    pub(crate) fn prefix(&self) -> String {
        match self.name.is_empty() {
            true => String::new(),
            false => format!("class {}: ", self.name),
        }
    }
}

fn milestones(
    entry: &ClassEntry,
    key: &dyn Fn(&str) -> String,
    sources: &mut Sources,
) -> Result<Vec<NamedGoal>, Failure> {
    let mut milestones: Vec<NamedGoal> = Vec::new();
    for (index, milestone) in entry.milestones.iter().flatten().enumerate() {
        let key = format!("{}[{index}]", key("milestones"));
        let name = milestone.name.replace('-', "_");
        if RESERVED_NAMES.contains(&&*name) || milestones.iter().any(|other| other.name == name) {
            let message = format!(
                "each milestone needs its own name, other than {}",
                RESERVED_NAMES.join(", ")
            );
            return Err(Failure::invalid_config(format!("{key}.name"), message));
        }
        let goal = Goal::new(&key, &milestone.to_condition(), sources)?;
        milestones.push(NamedGoal { name, goal });
    }
    let ready = entry.ready.as_ref().ok_or_else(|| {
        Failure::invalid_config(key("ready"), "is required, for example {condition: Ready}")
    })?;
    milestones.push(NamedGoal {
        name: "ready".to_owned(),
        goal: Goal::all_of(&key("ready"), ready, sources)?,
    });
    Ok(milestones)
}

impl Update {
    fn new(
        entry: &ClassEntry,
        ready: &Goal,
        renderer: &Renderer<'_>,
        sources: &mut Sources,
    ) -> Result<Option<Self>, Failure> {
        let key = renderer.key;
        if entry.updated.is_some()
            && (entry.update.is_none() || entry.observed_generation.is_some())
        {
            return Err(Failure::invalid_config(
                key("updated"),
                "requires `update`, and cannot be combined with `observedGeneration`",
            ));
        }
        let Some(patch) = &entry.update else {
            let unused = match (&entry.observed_generation, entry.ready_after_update) {
                (Some(_), _) => "observedGeneration",
                (_, Some(_)) => "readyAfterUpdate",
                (None, None) => return Ok(None),
            };
            return Err(Failure::invalid_config(key(unused), "requires `update`"));
        };
        let stays_ready = entry.ready_after_update.unwrap_or(true);
        let patch = Template::new("update", patch.clone().into(), renderer)?;
        if let Some(updated) = &entry.updated {
            let updated = Goal::all_of(&key("updated"), updated, sources)?;
            return Ok(Some(Self {
                patch,
                ready: ready.restricted_to(&|test| stays_ready && still_applies(test, &updated)),
                end: UpdateEnd::Goal(updated),
            }));
        }
        let path = entry.observed_generation.as_deref();
        path.map_or(Ok(()), check_pointer)
            .map_err(|message| Failure::invalid_config(key("observedGeneration"), message))?;
        let ready = ready.restricted_to(&|test| test.child.is_none());
        let fields = GenerationField::watch(path, ready.as_ref(), sources);
        let label = sources.own().add_test(Test {
            subject: Subject::Field(format!("/metadata/labels/{UPDATED_LABEL}")),
            expected: Expected::Present,
        });
        Ok(Some(Self {
            patch,
            end: UpdateEnd::Generation { label, fields },
            ready: ready.filter(|_| stays_ready),
        }))
    }

    /// The goals that must hold together when an update is reconciled.
    pub(crate) fn goals(&self) -> Vec<&Goal> {
        let updated = match &self.end {
            UpdateEnd::Goal(updated) => Some(updated),
            UpdateEnd::Generation { .. } => None,
        };
        updated.into_iter().chain(&self.ready).collect()
    }

    /// False if the controller writes nothing that would show the end of an update.
    pub(crate) fn is_measurable(&self) -> bool {
        match &self.end {
            UpdateEnd::Goal(_) => true,
            UpdateEnd::Generation { fields, .. } => {
                fields.iter().any(|field| field.is_written.get())
            }
        }
    }
}

/// A test of `ready` applies after an update if `updated` reads the same object, but expects no new value in the same field.
fn still_applies(ready: &WatchedTest, updated: &Goal) -> bool {
    let mut tests = updated.state.tests();
    tests.retain(|updated| updated.child == ready.child);
    let is_replaced = tests
        .iter()
        .any(|updated| updated.test.subject.is_same(&ready.test.subject));
    !tests.is_empty() && !is_replaced
}
