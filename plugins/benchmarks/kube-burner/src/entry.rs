//! The objects that a job creates. As in kube-burner, each YAML document of each template is a separate entry with its
//! own index.

use kperf_sdk::benchmark::prelude::*;
use workload::{Group, GroupOptions, label, manifest};

use crate::{
    execute::{JOB_LABEL, RUN_LABEL, UUID_LABEL, Work},
    file::Object,
    namespaces,
    template::ObjectTemplate,
    wait::{Awaited, Wait},
};

const INDEX_LABEL: &str = "kube-burner.io/index";
const ITERATION_LABEL: &str = "kube-burner.io/job-iteration";
const REPLICA_LABEL: &str = "kube-burner.io/replica";
const GROUP_LABEL: &str = "kube-burner.io/group";

/// Maximum time to wait for the server to serve a kind after its CustomResourceDefinition was created.
const DEFINITION_NS: u64 = 30_000_000_000;
const LOOK_MS: u64 = 200;

/// Kinds whose pods or VM instances inherit the object's labels, and the path at which the labels are written. As in
/// kube-burner, only a StatefulSet also gets them in its selector.
const LABELS_OF_CHILDREN: [(&str, &[&str]); 6] = [
    ("DaemonSet", &["spec", "template", "metadata", "labels"]),
    ("Deployment", &["spec", "template", "metadata", "labels"]),
    ("ReplicaSet", &["spec", "template", "metadata", "labels"]),
    ("StatefulSet", &["spec", "template", "metadata", "labels"]),
    ("StatefulSet", &["spec", "selector", "matchLabels"]),
    (
        "VirtualMachine",
        &["spec", "template", "metadata", "labels"],
    ),
];

pub(crate) struct Entry<'a> {
    pub(crate) index: usize,
    pub(crate) object: &'a Object,
    template: &'a ObjectTemplate,
    document: usize,
    pub(crate) kind: manifest::Kind,
    /// False while the server does not know the kind. An earlier object of the job may define it.
    pub(crate) is_known: bool,
    pub(crate) has_generated_names: bool,
    pub(crate) is_namespaced: bool,
    /// The namespace set in the manifest; empty if the objects are created in the job's namespaces.
    pub(crate) own_namespace: String,
    /// Tracks the objects until they are ready; `None` if the job does not wait for them.
    pub(crate) group: Option<Group>,
    /// The objects that must all be ready for a wait to finish. They may include objects of other entries and jobs.
    awaited: Option<Awaited>,
    /// Number of creations in the current bulk operation.
    pub(crate) pushed: u64,
}

impl<'a> Entry<'a> {
    /// Renders the first object of each entry, and starts tracking the kinds that the job waits for.
    pub(crate) fn start_all(work: Work<'a>, run_id: &str) -> Result<Vec<Self>, Failure> {
        let mut entries = Vec::new();
        for (object, template) in work.job.objects.iter().zip(work.templates) {
            let Some(template) = template else {
                continue;
            };
            for (document, first) in template.objects(run_id, 0, 1)?.iter().enumerate() {
                let mut entry = Self {
                    index: entries.len(),
                    object,
                    template,
                    document,
                    kind: manifest::Kind::of(first),
                    is_known: false,
                    has_generated_names: first["metadata"]["name"].is_null(),
                    is_namespaced: false,
                    own_namespace: template.own_namespace(document, first),
                    group: None,
                    awaited: None,
                    pushed: 0,
                };
                match entry.start(work, run_id) {
                    Err(failure) if failure.code == "no-such-kind" => {}
                    started => started?,
                }
                entries.push(entry);
            }
        }
        Ok(entries)
    }

    /// Starts an entry whose kind was unknown. The server needs some time before it serves a new CRD.
    pub(crate) fn start_late(
        &mut self,
        work: Work<'_>,
        run_id: &str,
        has_definition: bool,
    ) -> Result<(), Failure> {
        let end_ns = run::now_ns() + if has_definition { DEFINITION_NS } else { 0 };
        loop {
            match self.start(work, run_id) {
                Err(failure) if failure.code == "no-such-kind" && run::now_ns() < end_ns => {
                    workload::meanwhile::sleep(LOOK_MS)?;
                }
                started => return started,
            }
        }
    }

    fn start(&mut self, work: Work<'_>, run_id: &str) -> Result<(), Failure> {
        self.is_namespaced = self.may_have_namespace(work, run_id)?;
        let first = self.manifest(work, run_id, (0, 1), "")?;
        if let Some(wait) = Wait::of(self.object, &first, run_id)? {
            self.follow(work, run_id, wait, &first)?;
        }
        self.is_known = true;
        Ok(())
    }

    fn follow(
        &mut self,
        work: Work<'_>,
        run_id: &str,
        Wait { own, awaited }: Wait,
        first: &Value,
    ) -> Result<(), Failure> {
        self.awaited = Some(awaited);
        // A template may set the job label to another job. The entry's selector then matches none of its objects.
        let is_selected = first["metadata"]["labels"][JOB_LABEL] == *work.job.name;
        if let Some(readiness) = own.filter(|_| is_selected) {
            self.group = Some(Group::start(&GroupOptions {
                name: &format!("{} of {}", self.kind.kind, work.job.name),
                kind: &self.kind,
                readiness: &readiness,
                namespace: "",
                selector: &self.selector(work, run_id),
                labels: &[
                    label("job", &work.job.name),
                    label("kind", &self.kind.kind),
                    label("object", self.index.to_string()),
                ],
                has_generated_names: false,
            })?);
        }
        Ok(())
    }

    /// Returns the objects to wait for after an iteration in `namespace`, or at the end of the job if `namespace` is
    /// `None`.
    pub(crate) fn awaited(&self, work: Work<'_>, namespace: Option<&str>) -> Option<Awaited> {
        let mut awaited = self.awaited.clone()?;
        if self.is_namespaced && self.object.wait_options.kind.is_empty() {
            awaited.namespaces = Some(match (&*self.own_namespace, namespace) {
                ("", None) => namespaces::all_of(work),
                ("", Some(name)) | (name, _) => [name.to_owned()].into(),
            });
        }
        Some(awaited)
    }

    /// Label selector of the objects that this entry creates.
    pub(crate) fn selector(&self, work: Work<'_>, run_id: &str) -> String {
        let (job, index) = (&work.job.name, self.index);
        format!("{UUID_LABEL}={run_id},{JOB_LABEL}={job},{INDEX_LABEL}={index}")
    }

    /// Detects whether the kind is namespaced: the host rejects a namespaced list of a cluster-scoped kind.
    fn may_have_namespace(&self, work: Work<'_>, run_id: &str) -> Result<bool, Failure> {
        let within = Scope::namespace("default").labels(self.selector(work, run_id));
        match cluster::list(&Kind::from(&self.kind), &within) {
            Ok(_) => Ok(true),
            Err(failure) if failure.code == "invalid" => Ok(false),
            // The user may lack the permission to list. Assume that the kind is namespaced.
            Err(failure) if matches!(&*failure.code, "denied" | "forbidden") => Ok(true),
            Err(failure) => Err(failure),
        }
    }

    pub(crate) fn group_id(&self) -> i64 {
        self.object.group.id
    }

    /// `None` matches all groups.
    pub(crate) fn is_of_group(&self, group: Option<i64>) -> bool {
        group.is_none_or(|id| self.group_id() == id)
    }

    /// True if the objects are deleted with the job's namespaces.
    pub(crate) fn is_in_job_namespaces(&self) -> bool {
        self.is_namespaced && self.own_namespace.is_empty()
    }

    /// Renders the object for an iteration and replica, and sets kube-burner's labels and the namespace.
    pub(crate) fn manifest(
        &self,
        work: Work<'_>,
        run_id: &str,
        (iteration, replica): (u64, u64),
        namespace: &str,
    ) -> Result<Value, Failure> {
        let documents = self.template.objects(run_id, iteration, replica)?;
        let Some(mut object) = documents.into_iter().nth(self.document) else {
            let message = format!(
                "job {}: template {} renders fewer YAML documents in iteration {iteration} than in the first iteration",
                work.job.name, self.object.object_template
            );
            return Err(workload::invalid("config", message));
        };
        let numbers = [self.index as u64, iteration, replica].map(|number| number.to_string());
        let group = self.object.group.id.to_string();
        let labels = [
            (UUID_LABEL, run_id),
            (RUN_LABEL, run_id),
            (JOB_LABEL, &*work.job.name),
            (INDEX_LABEL, &*numbers[0]),
            (ITERATION_LABEL, &*numbers[1]),
            (REPLICA_LABEL, &*numbers[2]),
            (GROUP_LABEL, &*group),
        ];
        add_labels(&mut object, &labels);
        manifest::place(&mut object, if self.is_namespaced { namespace } else { "" });
        Ok(object)
    }
}

/// Adds labels to an object without overwriting existing ones, and copies all its labels to its pod or VM template.
fn add_labels(object: &mut Value, labels: &[(&str, &str)]) {
    let Some(own) = manifest::fields_at(object, &["metadata", "labels"]) else {
        return;
    };
    for (key, value) in labels {
        own.entry(*key).or_insert_with(|| Value::from(*value));
    }
    let all = own.clone();
    let kind = manifest::Kind::of(object).kind;
    for (_, path) in LABELS_OF_CHILDREN
        .iter()
        .filter(|(known, _)| *known == kind)
    {
        if let Some(labels) = manifest::fields_at(object, path) {
            labels.extend(all.clone());
        }
    }
    let volumes = object.pointer_mut("/spec/dataVolumeTemplates");
    let volumes = volumes.and_then(Value::as_array_mut);
    for volume in volumes
        .into_iter()
        .flatten()
        .filter(|_| kind == "VirtualMachine")
    {
        if let Some(labels) = manifest::fields_at(volume, &["metadata", "labels"]) {
            labels.extend(all.clone());
        }
    }
}

#[cfg(test)]
mod tests;
