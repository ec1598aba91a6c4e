//! Determines from the paths of a watch and a write whether the watch must receive the write's event.

use std::hash::{DefaultHasher, Hash, Hasher};

use http::Method;

use crate::request::ApiPath;

/// A resource in one namespace or in all of them. Hashes avoid an allocation for each write.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope {
    resource: u64,
    namespace: Option<u64>,
}

impl Scope {
    fn from_path(path: &ApiPath<'_>) -> Self {
        Self {
            resource: hash((path.group, path.resource)),
            namespace: path.namespace.map(hash),
        }
    }

    /// Returns `None` if the version in the response may not be that of an event, as for the deletion of a collection.
    pub(crate) fn from_write(method: &Method, path: &str) -> Option<Self> {
        let path = ApiPath::parse(path)?;
        let returns_object = (path.name.is_some() || *method == Method::POST)
            && matches!(path.subresource, "" | "status" | "scale");
        returns_object.then(|| Self::from_path(&path))
    }

    /// Returns `None` if the watch selects only some of the objects.
    pub(crate) fn from_watch(path: &str, query: &str) -> Option<Self> {
        let path = ApiPath::parse(path)?;
        let has_selector = query
            .split('&')
            .filter_map(|parameter| parameter.split_once("Selector="))
            .any(|(_, selector)| !selector.is_empty());
        (path.name.is_none() && !has_selector).then(|| Self::from_path(&path))
    }

    pub(super) fn contains(self, other: Self) -> bool {
        self.resource == other.resource
            && (self.namespace.is_none() || self.namespace == other.namespace)
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
