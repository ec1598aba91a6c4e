//! The cluster of a scenario, and the controller of its finalizers.

use std::{collections::BTreeSet, time::Duration};

use kperf_cluster::{
    RUN_LABEL, SETUP_LABEL,
    access::load_objects::LoadObjects,
    api::{Cluster, Code, PatchType, Resource, Scope},
    session::cleanup::RunObjects,
};
use kperf_splitmix::SplitMix64;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::scenario::{Creator, EXISTING_NAMESPACE, Fault, Group, RUN_NAMESPACE, Scenario};
use crate::{
    cleanup_fixture::{create, created_by, labelled, via_proxy},
    fault_proxy::ProxyAction,
    harness::{TestCluster, widget_crd},
};

const GRANTS: &str =
    "create:*.* create:secrets create:customresourcedefinitions.apiextensions.k8s.io";
const RECONCILE_INTERVAL: Duration = Duration::from_millis(400);
/// The names of the run's objects start with this.
const PREFIX: &str = "own-";

pub(super) struct World<'a> {
    scenario: &'a Scenario,
    test: TestCluster,
    pub(super) record: RunObjects,
    /// The index of a group, and the name of an object of its kind that the run did not create.
    foreign: Vec<(usize, &'static str)>,
}

impl<'a> World<'a> {
    pub(super) async fn create(scenario: &'a Scenario) -> Self {
        let test = TestCluster::start_plain().await;
        let session = test.session("r1", GRANTS);
        session.create_namespace(RUN_NAMESPACE, &[]).await.unwrap();
        let mut foreign = Vec::new();
        for (index, group) in scenario.groups.iter().enumerate() {
            if group.is_crd_of_run {
                session
                    .create(&definition(group).to_string())
                    .await
                    .unwrap();
                if scenario.shared_crd == Some(index) {
                    create(&test, &manifest(group, EXISTING_NAMESPACE, "unlabelled")).await;
                    foreign.push((index, "unlabelled"));
                }
                continue;
            }
            if !group.is_support() {
                create(&test, &definition(group)).await;
            }
            let copy = labelled(manifest(group, EXISTING_NAMESPACE, "managed-copy"));
            create(&test, &created_by("kubectl-create", copy)).await;
            foreign.push((index, "managed-copy"));
            // Without `managedFields`, only a record distinguishes a copied label from the run's own.
            let copied_label = scenario.has_record.then_some(("copy", "r1"));
            for (name, run) in [("other-run", "r2")].into_iter().chain(copied_label) {
                let mut object = manifest(group, EXISTING_NAMESPACE, name);
                object["metadata"]["labels"] = json!({RUN_LABEL: run});
                create(&test, &object).await;
                foreign.push((index, name));
            }
        }
        for (position, group) in scenario.groups.iter().enumerate() {
            for index in 0..group.count {
                let mut object = manifest(group, group.namespace, &format!("{PREFIX}{index}"));
                if group.finalizer.is_some() {
                    object["metadata"]["finalizers"] = json!(["example.io/release"]);
                }
                if group.creator == Creator::Setup {
                    object["metadata"]["labels"] = json!({SETUP_LABEL: position.to_string()});
                }
                match group.creator {
                    Creator::Load => drop(create(&test, &object).await),
                    _ => drop(session.create(&object.to_string()).await.unwrap()),
                }
            }
        }
        let loads = LoadObjects {
            may_create: true,
            ..LoadObjects::default()
        };
        let record = session.objects().with_loads(loads);
        Self {
            scenario,
            test,
            record,
            foreign,
        }
    }

    /// Returns the client for the cleanup.
    pub(super) async fn cluster_with_fault(&self) -> Cluster {
        let (method, index) = match self.scenario.fault {
            Fault::None | Fault::DeadController => return self.test.cluster.clone(),
            Fault::ForbiddenList(index) => ("GET", index),
            Fault::ForbiddenDeletion(index) => ("DELETE", index),
            Fault::TransientErrors => {
                let random = Mutex::new(SplitMix64::new(self.scenario.seed));
                let rule = move |_: &str| match random.lock().below(20) {
                    0 => ProxyAction::DropConnection,
                    1 => ProxyAction::Throttle(0),
                    _ => ProxyAction::Forward,
                };
                return via_proxy(&self.test, rule).await;
            }
        };
        let plural = self.scenario.groups[index].plural();
        let rule = move |request: &str| {
            let is_of_kind = request.split(['/', '?']).any(|segment| segment == plural);
            match request.starts_with(method) && is_of_kind {
                true => ProxyAction::Forbid,
                false => ProxyAction::Forward,
            }
        };
        via_proxy(&self.test, rule).await
    }

    /// Completes the finalizers. Returns only to report a violation.
    pub(super) async fn run_controller(&self) -> String {
        loop {
            if let Some(violation) = self.check_support_objects().await {
                return violation;
            }
            if self.scenario.fault != Fault::DeadController {
                self.reconcile().await;
            }
            tokio::time::sleep(RECONCILE_INTERVAL).await;
        }
    }

    async fn reconcile(&self) {
        let remaining = self.remaining_groups().await;
        for group in remaining.iter().map(|&index| &self.scenario.groups[index]) {
            let is_complete = group.finalizer.as_ref().is_some_and(|finalizer| {
                finalizer
                    .needs
                    .iter()
                    .all(|index| remaining.contains(index))
                    && !finalizer
                        .waits_for
                        .iter()
                        .any(|index| remaining.contains(index))
            });
            if !is_complete {
                continue;
            }
            for object in self.own_objects(group).await {
                if !object["metadata"]["deletionTimestamp"].is_null() {
                    let (resource, release) =
                        (resource(group), r#"{"metadata": {"finalizers": null}}"#);
                    let patch = (self.test.cluster).patch(
                        &resource,
                        group.namespace,
                        name(&object),
                        "",
                        PatchType::Merge,
                        release,
                    );
                    patch.await.ok();
                }
            }
        }
    }

    /// Reports a support object that is gone although an object with a finalizer still exists.
    pub(super) async fn check_support_objects(&self) -> Option<String> {
        let groups = &self.scenario.groups;
        for support in groups.iter().filter(|group| group.is_support()) {
            if self.own_objects(support).await.len() as u64 == support.count {
                continue;
            }
            for (index, group) in groups.iter().enumerate() {
                // Only the deletion of their common namespace can start such a finalizer.
                let goes_together = self.scenario.is_inaccessible(index)
                    && [group.namespace, support.namespace] == [RUN_NAMESPACE; 2];
                // A ConfigMap alone is no controller, so it does not wait for finalizers that cannot be seen.
                let is_unseen = self.scenario.fault == Fault::ForbiddenList(index)
                    && support.kind == "ConfigMap";
                let is_exempt = goes_together || is_unseen || self.scenario.is_undetectable(index);
                if group.finalizer.is_some()
                    && !is_exempt
                    && !self.own_objects(group).await.is_empty()
                {
                    return Some(format!(
                        "a {} was deleted before the finalizer of a {}",
                        support.kind, group.kind
                    ));
                }
            }
        }
        None
    }

    pub(super) async fn remaining_groups(&self) -> BTreeSet<usize> {
        let mut remaining = BTreeSet::new();
        for (index, group) in self.scenario.groups.iter().enumerate() {
            if !self.own_objects(group).await.is_empty() {
                remaining.insert(index);
            }
        }
        remaining
    }

    /// Returns whether the run's namespace or one of its CRDs still exists.
    pub(super) async fn has_containers(&self) -> bool {
        let definitions = self
            .test
            .names("apiextensions.k8s.io/v1", "CustomResourceDefinition")
            .await;
        let mut of_run = self
            .scenario
            .groups
            .iter()
            .filter(|group| group.is_crd_of_run);
        of_run.any(|group| definitions.contains(&resource(group).to_string()))
            || self
                .test
                .names("v1", "Namespace")
                .await
                .contains(&RUN_NAMESPACE.to_owned())
    }

    pub(super) async fn missing_foreign_object(&self) -> Option<String> {
        for &(index, name) in &self.foreign {
            let resource = resource(&self.scenario.groups[index]);
            if self
                .test
                .cluster
                .get(&resource, EXISTING_NAMESPACE, name)
                .await
                .is_err()
            {
                return Some(format!("{resource} {name}"));
            }
        }
        None
    }

    async fn own_objects(&self, group: &Group) -> Vec<Value> {
        let (resource, scope) = (resource(group), Scope::namespace(group.namespace));
        let mut objects = match self
            .test
            .cluster
            .list(&resource, &scope, Default::default())
            .await
        {
            Err(failure) if failure.code == Code::NotFound => Vec::new(),
            listed => listed.unwrap(),
        };
        objects.retain(|object| name(object).starts_with(PREFIX));
        objects
    }
}

fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap()
}

fn resource(group: &Group) -> Resource {
    Resource {
        version: "v1".to_owned(),
        kind: group.kind.to_owned(),
        namespaced: true,
        ..Resource::unresolved(
            if group.is_support() { "" } else { "example.io" },
            &group.plural(),
        )
    }
}

fn manifest(group: &Group, namespace: &str, name: &str) -> Value {
    json!({"apiVersion": group.api_version(), "kind": group.kind, "metadata": {"namespace": namespace, "name": name}})
}

fn definition(group: &Group) -> Value {
    let mut definition = widget_crd();
    definition["metadata"]["name"] = resource(group).to_string().into();
    definition["spec"]["names"] = json!({"plural": group.plural(), "kind": group.kind});
    definition
}
