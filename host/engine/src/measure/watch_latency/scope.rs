//! Determines from the paths of a watch and a write whether the watch must receive the write's event.

use std::hash::{DefaultHasher, Hash, Hasher};

use http::Method;

use super::RunLabel;
use crate::request::ApiPath;

/// A resource in one namespace or in all of them. Hashes avoid an allocation for each write.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scope {
    resource: u64,
    namespace: Option<u64>,
    /// For a write, its object, or the collection in which it creates one. For a watch, its selectors, if it has any.
    pub(super) subset: Option<u64>,
    /// For a write, the run label of its object. For a watch, the run label if it is the only selector.
    pub(super) run: Option<RunLabel>,
}

impl Scope {
    fn new(path: &ApiPath<'_>, subset: Option<u64>) -> Self {
        Self {
            resource: hash((path.group, path.resource)),
            namespace: path.namespace.map(hash),
            subset,
            run: None,
        }
    }

    /// Returns `None` if the version in the response may not be that of an event, as for the deletion of a collection.
    pub(super) fn from_write(method: &Method, path: &str) -> Option<Self> {
        let path = ApiPath::parse(path)?;
        let returns_object = (path.name.is_some() || *method == Method::POST)
            && matches!(path.subresource, "" | "status" | "scale");
        let target = (path.group, path.resource, path.namespace, path.name);
        returns_object.then(|| Self::new(&path, Some(hash(target))))
    }

    pub(super) fn from_watch(path: &str, query: &str) -> Option<Self> {
        let parsed = ApiPath::parse(path)?;
        let selectors =
            ["labelSelector", "fieldSelector", "shardSelector"].map(|name| parameter(query, name));
        let selects = parsed.name.is_some() || selectors.iter().any(Option::is_some);
        let run = match (parsed.name, selectors) {
            (None, [Some(labels), None, None]) => RunLabel::from_selector(labels),
            _ => None,
        };
        Some(Self {
            run,
            ..Self::new(&parsed, selects.then(|| hash((path, selectors))))
        })
    }

    /// True if a watch with this scope is known to receive the write's event. Other writes may match its selector too.
    pub(super) fn selects(self, write: Self) -> bool {
        self.contains(write)
            && (self.subset.is_none() || self.run.is_some() && self.run == write.run)
    }

    pub(super) fn contains(self, other: Self) -> bool {
        self.resource == other.resource
            && (self.namespace.is_none() || self.namespace == other.namespace)
    }
}

/// Returns the value of a query parameter, unless it is empty.
pub(super) fn parameter<'a>(query: &'a str, name: &str) -> Option<&'a str> {
    let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let (_, value) = pairs.find(|(key, value)| *key == name && !value.is_empty())?;
    Some(value)
}

pub(super) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
