//! Finds the existing objects that a run would modify or delete.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::{
    Inspector, Intents,
    intent::{Intent, qualified_name},
    planned_requests::TargetObjects,
};
use crate::{
    access::test_data::{DataKind, is_test_data},
    api::{ApiFailure, Code, Resource, Scope, json_accessors::string_or_empty},
};

/// Up to this many objects are fetched individually, which is cheaper for the server than a list of unknown size.
pub(super) const PREFERRED_GETS: usize = 16;
/// Maximum number of individual GET requests if the user has no permission to list.
const MAX_GETS: usize = 500;
/// With more namespaces than this, one cluster-wide list replaces the per-namespace lists.
const MAX_NAMESPACE_LISTS: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    Delete,
    Modify,
}

/// The reason why an object is reported, ordered from the strongest evidence to the weakest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Evidence {
    /// A request addresses the object, and the object exists.
    Addressed,
    /// The server deletes the object together with its CRD or its owners.
    Dependent,
    /// The object exists, and its name differs from a name in the sampled requests only in its numeric suffix.
    SimilarName,
    /// A request addresses the object, but its existence could not be checked. Holds the reason.
    Unverified(String),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AffectedObject {
    pub evidence: Evidence,
    pub effect: Effect,
    /// For example `deployments.apps`.
    pub resource: String,
    /// Empty for cluster-scoped objects.
    pub namespace: String,
    /// `*` if the objects that match a selector are unknown.
    pub name: String,
}

/// Object names by namespace.
type Listing = BTreeMap<String, BTreeSet<String>>;
/// Namespace, name and evidence.
type Match = (String, String, Evidence);

impl Inspector {
    /// Returns each affected object once, sorted by evidence and with deletions first.
    pub async fn affected_objects(&mut self, intents: &Intents) -> Vec<AffectedObject> {
        let addressed = self.addressed_objects(intents).await;
        self.with_dependents(addressed).await
    }

    /// Like [`Self::affected_objects`], but without test data, which every run may change.
    pub async fn foreign_objects(&mut self, intents: &Intents) -> Vec<AffectedObject> {
        let mut foreign = Vec::new();
        for object in self.addressed_objects(intents).await {
            if !self.is_test_data(&object).await {
                foreign.push(object);
            }
        }
        self.with_dependents(foreign).await
    }

    async fn is_test_data(&self, object: &AffectedObject) -> bool {
        let (namespace, name) = (&object.namespace, &object.name);
        let mut metadata = json!({"name": name});
        // Only a label shows that a DaemonSet is test data.
        if DataKind::from_resource(&object.resource) == Some(DataKind::DaemonSet) {
            let path = format!("/apis/apps/v1/namespaces/{namespace}/daemonsets/{name}");
            metadata = self.get_json(&path).await.unwrap_or_default()["metadata"].clone();
        }
        is_test_data(&object.resource, &metadata)
    }

    async fn addressed_objects(&mut self, intents: &Intents) -> Vec<AffectedObject> {
        let mut by_kind: BTreeMap<_, Vec<(&Intent, &TargetObjects, Effect)>> = BTreeMap::new();
        for (intent, targets) in &intents.groups {
            let is_addressed = !targets.names.is_empty() || !targets.selectors.is_empty();
            if let Some(effect) = intent.effect().filter(|_| is_addressed) {
                let groups = by_kind.entry((&intent.api_version, &intent.kind));
                groups.or_default().push((intent, targets, effect));
            }
        }
        let mut affected = self.adopted_objects(&intents.workloads).await;
        for groups in by_kind.into_values() {
            affected.extend(self.affected_of_kind(&groups).await);
        }
        affected
    }

    async fn with_dependents(&self, mut affected: Vec<AffectedObject>) -> Vec<AffectedObject> {
        affected.extend(self.dependents(&affected).await);
        affected.sort_unstable();
        let mut seen = BTreeSet::new();
        affected.retain(|object| {
            let (resource, namespace) = (object.resource.clone(), object.namespace.clone());
            seen.insert((resource, namespace, object.name.clone()))
        });
        affected
    }

    async fn affected_of_kind(
        &mut self,
        groups: &[(&Intent, &TargetObjects, Effect)],
    ) -> Vec<AffectedObject> {
        let Some(&(first, ..)) = groups.first() else {
            return Vec::new();
        };
        let Some(resource) = self.resource(first).await.transpose() else {
            return Vec::new();
        };
        let cluster_wide = match &resource {
            Ok(resource) if groups.len() > MAX_NAMESPACE_LISTS => {
                self.list(resource, &Scope::default()).await.ok()
            }
            _ => None,
        };
        let label = match &resource {
            Ok(resource) => resource.to_string(),
            Err(_) => qualified_name(&first.kind, "", first.group()),
        };
        let mut affected = Vec::new();
        for &(intent, targets, effect) in groups {
            let namespace = &intent.namespace;
            let matches = match &resource {
                Ok(resource) => {
                    let listing = cluster_wide.as_ref();
                    let mut matches = self
                        .match_by_name(resource, namespace, targets, listing)
                        .await;
                    matches.extend(self.match_by_selector(resource, namespace, targets).await);
                    matches
                }
                Err(failure) => {
                    let selected = targets.selectors.first().map(|_| "*");
                    let names = targets.names.keys().map(String::as_str);
                    unverified(namespace, names.chain(selected), failure)
                }
            };
            let objects = matches.into_iter();
            affected.extend(objects.map(|(namespace, name, evidence)| AffectedObject {
                evidence,
                effect,
                resource: label.clone(),
                namespace,
                name,
            }));
        }
        affected
    }

    /// Finds the named objects that exist. Uses `cluster_wide` if there is one. Otherwise GETs and a list are each the
    /// fallback for the other, because the user may have only one of the two permissions.
    async fn match_by_name(
        &self,
        resource: &Resource,
        namespace: &str,
        targets: &TargetObjects,
        cluster_wide: Option<&Listing>,
    ) -> Vec<Match> {
        let names = targets.names.keys().map(String::as_str);
        // The server rejects a request whose scope does not match that of its resource.
        let has_wrong_scope = resource.namespaced == namespace.is_empty();
        if targets.names.is_empty() || has_wrong_scope {
            return Vec::new();
        }
        // The objects cannot be read, so all of them are assumed to exist.
        let Some(resource) = &resource.to_readable() else {
            let to_match = |name: &str| (namespace.into(), name.into(), Evidence::Addressed);
            return names.map(to_match).collect();
        };
        if let Some(listing) = cluster_wide {
            return match_in_listing(listing, namespace, targets);
        }
        let prefers_gets = targets.names.len() <= PREFERRED_GETS && !targets.is_partial;
        if prefers_gets && let Ok(matches) = self.get_each(resource, namespace, targets).await {
            return matches;
        }
        let failure = match self.list(resource, &Scope::namespace(namespace)).await {
            Ok(listing) => return match_in_listing(&listing, namespace, targets),
            Err(failure) => failure,
        };
        if !prefers_gets
            && targets.names.len() <= MAX_GETS
            && let Ok(matches) = self.get_each(resource, namespace, targets).await
        {
            return matches;
        }
        unverified(namespace, names, &failure)
    }

    async fn match_by_selector(
        &self,
        resource: &Resource,
        namespace: &str,
        targets: &TargetObjects,
    ) -> Vec<Match> {
        let mut matches = Vec::new();
        for (labels, fields) in &targets.selectors {
            let scope = Scope::namespace(namespace).labels(labels).fields(fields);
            match self.list(resource, &scope).await {
                Ok(listing) => {
                    for (namespace, names) in listing {
                        let to_match = |name| (namespace.clone(), name, Evidence::Addressed);
                        matches.extend(names.into_iter().map(to_match));
                    }
                }
                // The server rejects the deletion as well.
                Err(failure) if failure.code == Code::Invalid => {}
                Err(failure) => matches.extend(unverified(namespace, ["*"], &failure)),
            }
        }
        matches
    }

    async fn get_each(
        &self,
        resource: &Resource,
        namespace: &str,
        targets: &TargetObjects,
    ) -> Result<Vec<Match>, ApiFailure> {
        let mut matches = Vec::new();
        for name in targets.names.keys() {
            let object = self.cluster.get(resource, namespace, name);
            match self.query(object).await {
                Ok(object) if self.is_own(&object["metadata"]) => {}
                Ok(_) => matches.push((namespace.to_owned(), name.clone(), Evidence::Addressed)),
                Err(failure) if failure.code == Code::NotFound => {}
                Err(failure) => return Err(failure),
            }
        }
        Ok(matches)
    }

    async fn list(&self, resource: &Resource, scope: &Scope) -> Result<Listing, ApiFailure> {
        let mut listing = Listing::new();
        for metadata in self
            .query(self.cluster.list_metadata(resource, scope))
            .await?
        {
            if self.is_own(&metadata) {
                continue;
            }
            let names = listing
                .entry(string_or_empty(&metadata["namespace"]))
                .or_default();
            names.insert(string_or_empty(&metadata["name"]));
        }
        Ok(listing)
    }
}

/// Returns the listed objects that `targets` names. If the names are only a sample, `web-7` also matches the sampled `web-3`.
fn match_in_listing(listing: &Listing, namespace: &str, targets: &TargetObjects) -> Vec<Match> {
    let sampled = targets.names.keys().filter(|_| targets.is_partial);
    let stems: BTreeSet<&str> = sampled.filter_map(|name| stem(name)).collect();
    let existing = listing.get(namespace).into_iter().flatten();
    existing
        .filter_map(|name| {
            let evidence = if targets.names.contains_key(name) {
                Evidence::Addressed
            } else if stems.contains(stem(name)?) {
                Evidence::SimilarName
            } else {
                return None;
            };
            Some((namespace.to_owned(), name.clone(), evidence))
        })
        .collect()
}

/// Returns the name without its numeric suffix, or `None` if it has no such suffix.
fn stem(name: &str) -> Option<&str> {
    let stem = name.trim_end_matches(|c: char| c.is_ascii_digit());
    (stem.len() < name.len()).then_some(stem)
}

fn unverified<'a>(
    namespace: &str,
    names: impl IntoIterator<Item = &'a str>,
    failure: &ApiFailure,
) -> Vec<Match> {
    let evidence = Evidence::Unverified(failure.code.to_string());
    let to_match = |name: &str| (namespace.to_owned(), name.to_owned(), evidence.clone());
    names.into_iter().map(to_match).collect()
}
