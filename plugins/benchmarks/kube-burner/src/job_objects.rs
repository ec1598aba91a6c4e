//! The objects that a job creates. As in kube-burner, each YAML document of each template is a separate entry with its
//! own index.

use kperf_sdk::benchmark::prelude::*;
use workload::{Group, GroupOptions, label, manifest, planned_objects::PlannedObjects};

use crate::{
    config_file::Object,
    execute::{JOB_LABEL, JobPlan, RUN_LABEL, UUID_LABEL},
    namespaces,
    object_template::ObjectTemplate,
    readiness_wait::{WaitSpec, WaitTarget},
    watch_scope,
};

const INDEX_LABEL: &str = "kube-burner.io/index";
const ITERATION_LABEL: &str = "kube-burner.io/job-iteration";
const REPLICA_LABEL: &str = "kube-burner.io/replica";
const GROUP_LABEL: &str = "kube-burner.io/group";

/// Maximum time to wait for the server to serve a kind after its CustomResourceDefinition was created.
const CRD_TIMEOUT_NS: u64 = 30_000_000_000;
const POLL_INTERVAL_MS: u64 = 200;

/// Iterations count from 0, and replicas from 1.
const FIRST_ITERATION: u64 = 0;
const FIRST_REPLICA: u64 = 1;

/// Kinds whose pods or VM instances inherit the object's labels, and the path at which the labels are written. As in
/// kube-burner, only a StatefulSet also gets them in its selector.
const CHILD_LABEL_PATHS: [(&str, &[&str]); 6] = [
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

pub(crate) struct ObjectEntry<'a> {
    pub(crate) index: usize,
    pub(crate) object: &'a Object,
    template: &'a ObjectTemplate,
    document: usize,
    pub(crate) kind: manifest::Kind,
    /// False while the server does not know the kind. An earlier object of the job may define it.
    pub(crate) is_kind_known: bool,
    pub(crate) has_generated_names: bool,
    pub(crate) is_namespaced: bool,
    /// The namespace set in the manifest; empty if the objects are created in the job's namespaces.
    pub(crate) explicit_namespace: String,
    /// Tracks the objects until they are ready; `None` if the job does not wait for them. Unrelated to
    /// [`Self::group_id`].
    pub(crate) group: Option<Group>,
    /// The objects that must all be ready for a wait to finish. They may include objects of other entries and jobs.
    wait_target: Option<WaitTarget>,
    /// Number of creations in the current bulk operation.
    pub(crate) pushed: u64,
    /// The measured pods and VMIs that those creations lead to.
    pub(crate) planned: PlannedObjects,
    /// Number of iterations whose objects have been queued.
    pub(crate) iterations: u64,
}

impl<'a> ObjectEntry<'a> {
    /// Renders the first object of each entry, and starts tracking the kinds that the job waits for.
    pub(crate) fn start_all(plan: JobPlan<'a>, run_id: &str) -> Result<Vec<Self>, Failure> {
        let mut entries = Vec::new();
        for (object, template) in plan.job.objects.iter().zip(plan.templates) {
            let Some(template) = template else {
                continue;
            };
            for (document, first) in template
                .objects(run_id, FIRST_ITERATION, FIRST_REPLICA)?
                .iter()
                .enumerate()
            {
                let mut entry = Self {
                    index: entries.len(),
                    object,
                    template,
                    document,
                    kind: manifest::Kind::from_manifest(first),
                    is_kind_known: false,
                    has_generated_names: first["metadata"]["name"].is_null(),
                    is_namespaced: false,
                    explicit_namespace: template.explicit_namespace(document, first),
                    group: None,
                    wait_target: None,
                    pushed: 0,
                    planned: PlannedObjects::default(),
                    iterations: 0,
                };
                match entry.start(plan, run_id) {
                    Err(failure) if failure.code == "no-such-kind" => {}
                    result => result?,
                }
                entries.push(entry);
            }
        }
        Ok(entries)
    }

    /// Starts an entry whose kind was unknown. The server needs some time before it serves a new CRD.
    pub(crate) fn start_deferred(
        &mut self,
        plan: JobPlan<'_>,
        run_id: &str,
        has_crd: bool,
    ) -> Result<(), Failure> {
        let deadline_ns = run::now_ns() + if has_crd { CRD_TIMEOUT_NS } else { 0 };
        loop {
            match self.start(plan, run_id) {
                Err(failure) if failure.code == "no-such-kind" && run::now_ns() < deadline_ns => {
                    workload::background_task::sleep(POLL_INTERVAL_MS)?;
                }
                result => return result,
            }
        }
    }

    fn start(&mut self, plan: JobPlan<'_>, run_id: &str) -> Result<(), Failure> {
        self.is_namespaced = cluster::discover(&Kind::from(&self.kind))?.namespaced;
        let first = self.manifest(plan, run_id, (FIRST_ITERATION, FIRST_REPLICA), "")?;
        if let Some(wait) = WaitSpec::for_object(self.object, &first, run_id)? {
            self.start_tracking(plan, run_id, wait, &first)?;
        }
        self.is_kind_known = true;
        Ok(())
    }

    fn start_tracking(
        &mut self,
        plan: JobPlan<'_>,
        run_id: &str,
        WaitSpec {
            object_readiness,
            target,
        }: WaitSpec,
        first: &Value,
    ) -> Result<(), Failure> {
        self.wait_target = Some(target);
        // A template may set the job label to another job. The entry's selector then matches none of its objects.
        let is_selected = first["metadata"]["labels"][JOB_LABEL] == *plan.job.name;
        if let Some(readiness) = object_readiness.filter(|_| is_selected) {
            self.group = Some(Group::start(&GroupOptions {
                name: &format!("{} of {}", self.kind.kind, plan.job.name),
                kind: &self.kind,
                readiness: &readiness,
                namespace: watch_scope::namespace(&Kind::from(&self.kind)),
                selector: &self.selector(plan, run_id),
                labels: &[
                    label("job", &plan.job.name),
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
    pub(crate) fn wait_target(
        &self,
        plan: JobPlan<'_>,
        namespace: Option<&str>,
    ) -> Option<WaitTarget> {
        let mut target = self.wait_target.clone()?;
        if self.is_namespaced && self.object.wait_options.kind.is_empty() {
            target.namespaces = Some(match (&*self.explicit_namespace, namespace) {
                ("", None) => namespaces::names_for_job(plan),
                ("", Some(name)) | (name, _) => [name.to_owned()].into(),
            });
        }
        Some(target)
    }

    /// Label selector of the objects that this entry creates.
    pub(crate) fn selector(&self, plan: JobPlan<'_>, run_id: &str) -> String {
        let (job, index) = (&plan.job.name, self.index);
        format!("{UUID_LABEL}={run_id},{JOB_LABEL}={job},{INDEX_LABEL}={index}")
    }

    /// Counts the objects of this entry that exist.
    pub(crate) fn count_present(&self, plan: JobPlan<'_>, run_id: &str) -> Result<u64, Failure> {
        let name = format!("existing {}s of {}", self.kind.kind, plan.job.name);
        let kind = Kind::from(&self.kind);
        let scope = watch_scope::for_kind(&kind).labels(self.selector(plan, run_id));
        let options = TrackerOptions::new(name, kind, scope);
        let objects = Tracker::start(&options.milestone(Milestone::new("created")))?;
        Ok(objects.counts().present)
    }

    /// Counts the queued objects that do not exist, or that cannot be listed.
    pub(crate) fn count_absent(&self, plan: JobPlan<'_>, run_id: &str) -> u64 {
        let expected = self.object.count(&Vec::from_iter(0..self.iterations));
        expected.saturating_sub(self.count_present(plan, run_id).unwrap_or(0))
    }

    /// The `group.id` in the file. Groups are created in ascending order.
    pub(crate) fn group_id(&self) -> i64 {
        self.object.group.id
    }

    /// `None` matches all groups.
    pub(crate) fn is_in_group(&self, group: Option<i64>) -> bool {
        group.is_none_or(|id| self.group_id() == id)
    }

    /// True if the objects are deleted with the job's namespaces.
    pub(crate) fn is_in_job_namespaces(&self) -> bool {
        self.is_namespaced && self.explicit_namespace.is_empty()
    }

    /// Renders the object for an iteration and replica, and sets kube-burner's labels and the namespace.
    pub(crate) fn manifest(
        &self,
        plan: JobPlan<'_>,
        run_id: &str,
        (iteration, replica): (u64, u64),
        namespace: &str,
    ) -> Result<Value, Failure> {
        let documents = self.template.objects(run_id, iteration, replica)?;
        let Some(mut object) = documents.into_iter().nth(self.document) else {
            let message = format!(
                "job {}: template {} renders fewer YAML documents in iteration {iteration} than in the first iteration",
                plan.job.name, self.object.object_template
            );
            return Err(workload::invalid("config", message));
        };
        let [index_text, iteration_text, replica_text] =
            [self.index as u64, iteration, replica].map(|number| number.to_string());
        let group = self.object.group.id.to_string();
        let labels = [
            (UUID_LABEL, run_id),
            (RUN_LABEL, run_id),
            (JOB_LABEL, &*plan.job.name),
            (INDEX_LABEL, &*index_text),
            (ITERATION_LABEL, &*iteration_text),
            (REPLICA_LABEL, &*replica_text),
            (GROUP_LABEL, &*group),
        ];
        add_labels(&mut object, &labels);
        manifest::default_namespace(&mut object, if self.is_namespaced { namespace } else { "" });
        Ok(object)
    }
}

/// Adds labels to an object without overwriting existing ones, and copies all its labels to its pod or VM template.
fn add_labels(object: &mut Value, labels: &[(&str, &str)]) {
    let Some(object_labels) = manifest::map_at_path(object, &["metadata", "labels"]) else {
        return;
    };
    for (key, value) in labels {
        object_labels
            .entry(*key)
            .or_insert_with(|| Value::from(*value));
    }
    let all_labels = object_labels.clone();
    let kind = manifest::Kind::from_manifest(object).kind;
    for (_, path) in CHILD_LABEL_PATHS
        .iter()
        .filter(|(parent_kind, _)| *parent_kind == kind)
    {
        if let Some(labels) = manifest::map_at_path(object, path) {
            labels.extend(all_labels.clone());
        }
    }
    let volumes = object.pointer_mut("/spec/dataVolumeTemplates");
    let volumes = volumes.and_then(Value::as_array_mut);
    for volume in volumes
        .into_iter()
        .flatten()
        .filter(|_| kind == "VirtualMachine")
    {
        if let Some(labels) = manifest::map_at_path(volume, &["metadata", "labels"]) {
            labels.extend(all_labels.clone());
        }
    }
}

#[cfg(test)]
mod tests;
