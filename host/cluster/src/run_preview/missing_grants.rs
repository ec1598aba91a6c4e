//! Finds the grants that a benchmark needs and lacks. They depend on the cluster, because a run owns only the namespaces
//! that it creates.

use std::collections::BTreeSet;

use super::{Inspector, Intents};
use crate::access::{
    grant::{Grant, Request, Verb},
    policy::{Policy, authorize},
};

const MAX_NAMESPACES: usize = 50;

impl Inspector {
    /// Returns the namespaces of the requests that are known to exist before the run.
    pub async fn existing_namespaces(&self, intents: &Intents) -> BTreeSet<String> {
        let mut existing = BTreeSet::new();
        for name in intents.namespaces().into_iter().take(MAX_NAMESPACES) {
            let path = format!("/api/v1/namespaces/{name}");
            if self.query(self.cluster.get_json(&path)).await.is_ok() {
                existing.insert(name.to_owned());
            }
        }
        existing
    }

    /// Assumes that the run creates all namespaces other than `existing`. Skips the kinds that the server does not serve.
    pub async fn missing_grants(
        &mut self,
        intents: &Intents,
        mut policy: Policy,
        existing: &BTreeSet<String>,
    ) -> BTreeSet<Grant> {
        let mut created = intents.namespaces();
        created.retain(|name| !existing.contains(*name));
        let owned = &mut policy.ownership.get_or_insert_default().namespaces;
        owned.extend(created.into_iter().map(str::to_owned));
        let mut missing = BTreeSet::new();
        for (intent, targets) in &intents.groups {
            let Ok(Some(resource)) = self.resource(intent).await else {
                continue;
            };
            // Only for a namespace does the decision depend on the name, and the names of new objects are unknown.
            let names: Vec<&str> = match intent.verb {
                _ if !resource.is("", "namespaces") => vec![""],
                Verb::List | Verb::Watch => vec![""],
                _ => targets.names.keys().map(String::as_str).collect(),
            };
            missing.extend(names.into_iter().filter_map(|name| {
                let request = Request {
                    verb: intent.verb,
                    group: &resource.group,
                    resource: &resource.plural,
                    subresource: &intent.subresource,
                    namespace: resource.namespaced.then_some(&intent.namespace),
                    name: Some(name),
                };
                Some(*authorize(&policy, &request).err()?.missing?)
            }));
        }
        missing
    }
}
