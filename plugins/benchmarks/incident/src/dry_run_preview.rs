//! Declares the changes of an incident, for the preview of a dry run and for the check of its grants.

use kperf_sdk::benchmark::prelude::*;
use workload::dry_run_preview::declare_creations;

use crate::{
    config::{DisruptionKind, Incident},
    names::code,
    provision_objects,
};

/// The maximum number of deletions that are declared per entry.
const MAX_DELETIONS: u64 = 1000;

pub(crate) fn declare(incident: &Incident, is_dry_run: bool) {
    let mut operations = Vec::new();
    for disruption in &incident.disruptions {
        match &disruption.kind {
            DisruptionKind::Objects(objects) => {
                let count = objects.count(incident.periods.during);
                let namespace = objects.manifest["metadata"]["namespace"].as_str();
                declare_creations(&objects.manifest, namespace.unwrap_or_default(), count);
                // The incident ends with deletions by name, which would also delete pre-existing objects. The
                // incident's own namespace is new, so one deletion there is enough to check the permission.
                let is_in_own_namespace = incident.is_new_namespace
                    && objects.manifest["metadata"]["namespace"] == *incident.namespace;
                let lists_objects = is_dry_run && !is_in_own_namespace;
                let max = if lists_objects { MAX_DELETIONS } else { 1 };
                operations.extend(
                    (0..count.min(max)).map(|index| provision_objects::deletion(objects, index)),
                );
                if lists_objects && count > max {
                    let name = &disruption.name;
                    let message =
                        format!("{name}: the dry run covers only {max} of {count} objects");
                    // The host denies the deletion of any other existing object, so the run needs no consent.
                    findings::info(code::DRY_RUN, &message);
                }
            }
            DisruptionKind::Webhook(webhook) => {
                operations.push(Operation::create(&json!({
                    "apiVersion": "admissionregistration.k8s.io/v1",
                    "kind": "ValidatingWebhookConfiguration",
                    "metadata": {"name": disruption.name},
                })));
                operations.extend(webhook.converts.iter().map(|definition| {
                    let kind = Kind::new("apiextensions.k8s.io/v1", "CustomResourceDefinition");
                    Operation::merge_patch(kind, "", definition, &json!({}))
                }));
            }
            DisruptionKind::Load(_) | DisruptionKind::Command(_) => {}
        }
    }
    workload::dry_run_preview::declare(operations);
}
