use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde_json::Value;

use crate::{api::Resource, track::stamps::Stamps};

/// Kinds that a run created, and in which namespaces. The objects themselves are found by the run's label, and told by
/// their UIDs from others that have it.
#[derive(Clone, Debug, Default)]
pub struct RunObjects {
    /// A kind is here once, in the version in which the run first created it. There are few.
    kinds: Vec<(Arc<Resource>, BTreeSet<String>)>,
    /// Namespaces that the run asked for, with the UIDs of those that the server has made.
    namespaces: BTreeMap<String, Option<String>>,
    /// How many creations of an object have no answer: the server may still be at work on them.
    unanswered: BTreeMap<Creation, u32>,
    /// Objects that the server has made. `None`: everything with the run's label is the run's.
    created: Option<Arc<Stamps>>,
}

/// Resource, namespace and name of an object that was asked for. The name is empty if the server generates it.
type Creation = (String, String, String);

fn creation(resource: &Resource, namespace: &str, name: &str) -> Creation {
    (resource.to_string(), namespace.to_owned(), name.to_owned())
}

impl RunObjects {
    /// `created` gets a stamp for each object that the server makes.
    pub(crate) fn stamped_by(created: Arc<Stamps>) -> Self {
        Self {
            created: Some(created),
            ..Self::default()
        }
    }

    /// For callers that know the kinds without having recorded them. Kinds without namespaces have none.
    pub fn of_kinds(kinds: impl IntoIterator<Item = (Arc<Resource>, BTreeSet<String>)>) -> Self {
        Self {
            kinds: kinds.into_iter().collect(),
            ..Self::default()
        }
    }

    /// Makes everything with the run's label the run's, whatever its UID; for runs without a plugin. Everywhere the
    /// right to `deletecollection` is then enough.
    #[must_use]
    pub fn by_label(mut self) -> Self {
        self.created = None;
        self
    }

    /// `namespace` is empty for kinds without one.
    pub(crate) fn add(&mut self, resource: &Arc<Resource>, namespace: &str) {
        let known = self
            .kinds
            .iter_mut()
            .find(|(known, _)| known.is(&resource.group, &resource.plural));
        if let Some((_, namespaces)) = known {
            if !namespaces.contains(namespace) {
                namespaces.insert(namespace.to_owned());
            }
        } else {
            let namespaces = BTreeSet::from([namespace.to_owned()]);
            self.kinds.push((Arc::clone(resource), namespaces));
        }
    }

    /// Notes a namespace before the server makes it. An empty name is not known yet.
    pub(crate) fn ask_for_namespace(&mut self, name: &str) {
        if !name.is_empty() {
            self.namespaces.entry(name.to_owned()).or_default();
        }
    }

    /// Notes a namespace that the server has made.
    pub(crate) fn add_namespace(&mut self, name: &str, uid: &str) {
        self.namespaces
            .insert(name.to_owned(), Some(uid.to_owned()));
    }

    /// UID of the last namespace that was made under this name.
    pub(crate) fn namespace_uid(&self, name: &str) -> Option<String> {
        self.namespaces.get(name).cloned().flatten()
    }

    /// Notes that a creation is sent.
    pub(crate) fn ask(&mut self, resource: &Resource, namespace: &str, name: &str) {
        let key = creation(resource, namespace, name);
        *self.unanswered.entry(key).or_default() += 1;
    }

    /// Notes that a creation is answered.
    pub(crate) fn answer(&mut self, resource: &Resource, namespace: &str, name: &str) {
        let key = creation(resource, namespace, name);
        if let Some(count) = self.unanswered.get_mut(&key) {
            *count -= 1;
            if *count == 0 {
                self.unanswered.remove(&key);
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.kinds.is_empty()
    }

    pub fn kinds(&self) -> impl Iterator<Item = (&Arc<Resource>, &BTreeSet<String>)> {
        self.kinds
            .iter()
            .map(|(resource, namespaces)| (resource, namespaces))
    }

    /// Namespaces in which the kind was created, in any version.
    pub(crate) fn namespaces_of(&self, resource: &Resource) -> Vec<String> {
        self.kinds
            .iter()
            .filter(|(known, _)| known.is(&resource.group, &resource.plural))
            .flat_map(|(_, namespaces)| namespaces.iter().cloned())
            .collect()
    }

    /// Namespaces that the run asked for, made or not.
    pub(crate) fn namespaces(&self) -> impl Iterator<Item = &String> {
        self.namespaces.keys()
    }

    pub(crate) fn created_namespace(&self, name: &str) -> bool {
        self.namespaces.get(name).is_some_and(Option::is_some)
    }

    pub(crate) fn has_unanswered(&self) -> bool {
        !self.unanswered.is_empty()
    }

    /// True if everything with the run's label in this namespace is the run's.
    pub(crate) fn owns_all_in(&self, namespace: &str) -> bool {
        self.created.is_none() || self.created_namespace(namespace)
    }

    /// True if the run created an object that has its label.
    pub(crate) fn owns(&self, resource: &Resource, metadata: &Value) -> bool {
        let text = |key: &str| metadata[key].as_str().unwrap_or_default();
        let (namespace, name) = (text("namespace"), text("name"));
        let is_created = self.created.as_ref().is_some_and(|created| {
            let stamp = created.get(resource, namespace, name, text("uid"));
            stamp.is_some()
        });
        let is_asked_for = |name: &str| {
            self.has_unanswered()
                && self
                    .unanswered
                    .contains_key(&creation(resource, namespace, name))
        };
        self.owns_all_in(namespace)
            || is_created
            || is_asked_for(name)
            || (!text("generateName").is_empty() && is_asked_for(""))
    }
}

#[cfg(test)]
mod tests;
