//! Splits the path of a Kubernetes resource request into its parts.

/// The parts of `/apis/GROUP/VERSION/namespaces/NAMESPACE/RESOURCE/NAME/SUBRESOURCE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApiPath<'a> {
    /// Empty for the core group.
    pub group: &'a str,
    pub version: &'a str,
    pub namespace: Option<&'a str>,
    pub resource: &'a str,
    /// `None` for a collection.
    pub name: Option<&'a str>,
    /// Empty for the resource itself.
    pub subresource: &'a str,
}

impl<'a> ApiPath<'a> {
    /// Returns `None` for a non-resource path. Ignores the query and empty segments, and decodes no escapes, so an
    /// authorization check must reject ambiguous paths first.
    #[must_use]
    pub fn parse(path_and_query: &'a str) -> Option<Self> {
        let path = path_and_query.split('?').next()?;
        let mut segments = path.split('/').filter(|segment| !segment.is_empty());
        let group = match segments.next()? {
            "api" => "",
            "apis" => segments.next()?,
            _ => return None,
        };
        let version = segments.next()?;
        let mut rest = [(); 5].map(|()| segments.next());
        let namespace = match rest {
            // The Namespace object and its subresources are cluster-scoped.
            [_, _, None | Some("status" | "finalize"), None, _] => None,
            [Some("namespaces"), namespace, ..] => namespace,
            _ => None,
        };
        if namespace.is_some() {
            rest.rotate_left(2);
        }
        let [resource, name, subresource, ..] = rest;
        Some(Self {
            group,
            version,
            namespace,
            resource: resource?,
            name,
            subresource: subresource.unwrap_or_default(),
        })
    }
}

#[cfg(test)]
mod tests;
