//! Determines from the paths of a watch and a write whether the watch must receive the write's event.

use std::hash::{DefaultHasher, Hash, Hasher};

use http::Method;

/// The parts of a path in the Kubernetes API.
pub(super) struct ApiPath<'a> {
    /// API group and resource.
    pub(super) resource: (&'a str, &'a str),
    namespace: Option<&'a str>,
    name: Option<&'a str>,
    subresource: Option<&'a str>,
}

impl<'a> ApiPath<'a> {
    pub(super) fn parse(path: &'a str) -> Option<Self> {
        let mut parts = path.split('/').filter(|part| !part.is_empty());
        let group = match parts.next()? {
            "api" => "",
            "apis" => parts.next()?,
            _ => return None,
        };
        let _version = parts.next()?;
        let (namespace, resource, name) = match (parts.next()?, parts.next(), parts.clone().next())
        {
            ("namespaces", namespace, Some(resource)) => (namespace, resource, parts.nth(1)),
            (resource, name, _) => (None, resource, name),
        };
        Some(Self {
            resource: (group, resource),
            namespace,
            name,
            subresource: parts.next(),
        })
    }

    fn scope(&self) -> Scope {
        Scope {
            resource: hash(self.resource),
            namespace: self.namespace.map(hash),
        }
    }
}

/// A resource in one namespace or in all of them. Hashes avoid an allocation for each write.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scope {
    resource: u64,
    namespace: Option<u64>,
}

impl Scope {
    /// Returns `None` if the version in the response may not be that of an event, as for the deletion of a collection.
    pub(crate) fn from_write(method: &Method, path: &str) -> Option<Self> {
        let path = ApiPath::parse(path)?;
        let returns_object = (path.name.is_some() || *method == Method::POST)
            && matches!(path.subresource, None | Some("status" | "scale"));
        returns_object.then(|| path.scope())
    }

    /// Returns `None` if the watch selects only some of the objects.
    pub(crate) fn from_watch(path: &str, query: &str) -> Option<Self> {
        let path = ApiPath::parse(path)?;
        let has_selector = query
            .split('&')
            .filter_map(|parameter| parameter.split_once("Selector="))
            .any(|(_, selector)| !selector.is_empty());
        (path.name.is_none() && !has_selector).then(|| path.scope())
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
