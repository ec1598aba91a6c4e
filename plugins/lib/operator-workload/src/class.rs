//! A class of objects, validated: its manifest, the states that its objects pass, and the watches that show these states. A file
//! without `classes` has one class without a name.
//!
//! A goal is a state that an object or its child should reach. A source is one watch: of the objects themselves, or of
//! one kind of their children.

use std::{cell::Cell, collections::BTreeSet};

use kperf_sdk::benchmark::prelude::*;
use kperf_variables::{Variables, derive_seed};
use workload::{label, namespaces};

use crate::{
    file::{ClassEntry, Condition, Conditions, OperatorFile},
    goal::{self, Goal, Test},
    mode::Mode,
    template::{self, Renderer, Template, identity},
    watch::{CheckId, Source, Sources},
};

/// Set by the update. Before the update, `observedGeneration` equals `generation` too.
pub(crate) const UPDATED_LABEL: &str = "kperf-host-updated";
pub(crate) const GENERATION: &str = "/metadata/generation";
const STATUS_OBSERVED_GENERATION: &str = "/status/observedGeneration";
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
    pub(crate) failures: Vec<WatchedGoal>,
    pub(crate) update: Option<Update>,
    pub(crate) sources: Sources,
    /// The `$index` of the next object. Each measurement has new names, because objects of an earlier one may remain.
    pub(crate) next_index: Cell<u64>,
}

pub(crate) struct WatchedGoal {
    pub(crate) goal: Goal,
    pub(crate) check_id: CheckId,
}

pub(crate) struct NamedGoal {
    pub(crate) name: String,
    pub(crate) watched: WatchedGoal,
}

pub(crate) struct Update {
    pub(crate) patch: Template,
    pub(crate) end: UpdateEnd,
    /// Set if `ready` must hold in the same event as `end`.
    pub(crate) ready: Option<CheckId>,
}

/// What shows that the controller has reconciled an update.
pub(crate) enum UpdateEnd {
    Goal(WatchedGoal),
    /// All fields that the controller writes must catch up: a condition with an old generation describes the old spec.
    Generation {
        /// Holds once the object has [`UPDATED_LABEL`].
        label: CheckId,
        fields: Vec<GenerationField>,
    },
}

pub(crate) struct GenerationField {
    pub(crate) path: String,
    pub(crate) has_caught_up: CheckId,
    /// True once an object has had a generation in this field.
    pub(crate) is_written: Cell<bool>,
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
        let mut sources = Sources::new(manifest.kind().kind);
        let milestones = milestones(entry, key, &mut sources)?;
        let failures = match &entry.failed {
            None => Vec::new(),
            Some(Conditions::One(condition)) => {
                vec![watch(key("failed"), condition, &mut sources)?]
            }
            Some(Conditions::Many(conditions)) => (conditions.iter().enumerate())
                .map(|(index, condition)| {
                    watch(
                        format!("{}[{index}]", key("failed")),
                        condition,
                        &mut sources,
                    )
                })
                .collect::<Result<_, _>>()?,
        };
        let ready = &milestones[milestones.len() - 1].watched;
        let update = Update::new(entry, ready, &renderer, &mut sources)?;
        let lifetime_ns = entry
            .lifetime
            .as_ref()
            .map(|lifetime| lifetime.to_ns(&key("lifetime")))
            .transpose()?;
        Ok(Self {
            name: entry.name.clone(),
            shares: entry.shares.unwrap_or(1),
            kind: manifest.kind(),
            manifest,
            lifetime_ns,
            milestones,
            failures,
            update,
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
        if self.name == other.name {
            Some(format!("two classes have the name `{}`", self.name))
        } else if self.mode() != other.mode() {
            Some(
                "either all classes have a `lifetime`, or none; set a default at the top level"
                    .to_owned(),
            )
        } else if is_same_kind && !names(self).is_disjoint(&names(other)) {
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

    pub(crate) fn ready(&self) -> &WatchedGoal {
        &self.milestones[self.milestones.len() - 1].watched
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

fn watch(
    key: String,
    condition: &Condition,
    sources: &mut Sources,
) -> Result<WatchedGoal, Failure> {
    let goal = Goal::new(key, condition)?;
    let source = sources.for_goal(&goal);
    if let Test::Field { path, .. } = &goal.test {
        source.capture(path);
    }
    let check_id = source.add_check(goal.check());
    Ok(WatchedGoal { goal, check_id })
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
        let watched = watch(key, &milestone.to_condition(), sources)?;
        milestones.push(NamedGoal { name, watched });
    }
    let ready = entry.ready.as_ref().ok_or_else(|| {
        Failure::invalid_config(key("ready"), "is required, for example {condition: Ready}")
    })?;
    milestones.push(NamedGoal {
        name: "ready".to_owned(),
        watched: watch(key("ready"), ready, sources)?,
    });
    Ok(milestones)
}

impl Update {
    fn new(
        entry: &ClassEntry,
        ready: &WatchedGoal,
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
            return match entry.observed_generation {
                Some(_) => Err(Failure::invalid_config(
                    key("observedGeneration"),
                    "requires `update`",
                )),
                None => Ok(None),
            };
        };
        let patch = Template::new("update", patch.clone().into(), renderer)?;
        if let Some(updated) = &entry.updated {
            let updated = watch(key("updated"), updated, sources)?;
            // `updated` may expect a new value in the field of `ready`.
            let needs_ready = updated.goal.child == ready.goal.child
                && updated.goal.check().path != ready.goal.check().path;
            return Ok(Some(Self {
                patch,
                end: UpdateEnd::Goal(updated),
                ready: needs_ready.then_some(ready.check_id),
            }));
        }
        let is_ready_on_object = ready.goal.child.is_none();
        let paths = match &entry.observed_generation {
            Some(path) => goal::check_pointer(&key("observedGeneration"), path)
                .map(|()| vec![path.clone()])?,
            None => {
                let in_condition = ready
                    .goal
                    .condition_field("observedGeneration")
                    .filter(|_| is_ready_on_object);
                [STATUS_OBSERVED_GENERATION.to_owned()]
                    .into_iter()
                    .chain(in_condition)
                    .collect()
            }
        };
        let own = sources.own();
        own.capture(GENERATION);
        let label = own.add_check(Check::exists(format!("/metadata/labels/{UPDATED_LABEL}")));
        let fields = paths.into_iter().map(|path| {
            own.capture(&path);
            GenerationField {
                has_caught_up: own.add_check(Check::at_least_field(&path, GENERATION)),
                is_written: Cell::new(false),
                path,
            }
        });
        Ok(Some(Self {
            patch,
            end: UpdateEnd::Generation {
                label,
                fields: fields.collect(),
            },
            ready: is_ready_on_object.then_some(ready.check_id),
        }))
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
