//! Declares the changes of an incident in a dry run. The host denies each call, and records it for its preview.

use kperf_sdk::benchmark::prelude::*;

use crate::{
    config::{DisruptionKind, Incident},
    names::code,
    provision_objects,
};

/// The maximum number of deletions that are declared per entry.
const MAX_DELETIONS: u64 = 1000;

/// Must only be called in a dry run.
pub(crate) fn declare(incident: &Incident) {
    let mut operations = Vec::new();
    for disruption in &incident.disruptions {
        match &disruption.kind {
            DisruptionKind::Objects(objects) => {
                operations.push(Operation::create(&objects.manifest));
                // The incident ends with deletions by name, which would also delete pre-existing objects. The
                // incident's own namespace is new, so one deletion there is enough to check the permission.
                let is_in_own_namespace = incident.is_new_namespace
                    && objects.manifest["metadata"]["namespace"] == *incident.namespace;
                let max = if is_in_own_namespace {
                    1
                } else {
                    MAX_DELETIONS
                };
                let count = objects.count(incident.periods.during);
                operations.extend(
                    (0..count.min(max)).map(|index| provision_objects::deletion(objects, index)),
                );
                if !is_in_own_namespace && count > max {
                    let name = &disruption.name;
                    let message =
                        format!("{name}: the dry run covers only {max} of {count} objects");
                    findings::warning(code::PREVIEW_INCOMPLETE, &message);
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
    let bulk = Bulk::new(&BulkOptions::unpaced("dry run", 1));
    for operation in operations {
        bulk.push(&[Action::of(operation)]).ok();
    }
}
