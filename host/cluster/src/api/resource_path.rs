//! Builds request paths. Names are validated, so that a name cannot redirect a request to a path that its grants do not
//! cover.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::{discovery::Resource, error::ApiFailure};

/// Percent-encodes all characters except RFC 3986's unreserved ones and the colon, which occurs in RBAC names.
const PATH_SEGMENT: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b':');

/// A request path, and its series: the path with placeholders instead of names.
pub(super) struct ResourcePath {
    pub(super) path: String,
    pub(super) series: String,
}

impl ResourcePath {
    pub(super) fn literal(path: String) -> Self {
        let series = path.clone();
        Self { path, series }
    }
    pub(super) fn collection(resource: &Resource, namespace: &str) -> Result<Self, ApiFailure> {
        let root = resource.root();
        if namespace.is_empty() {
            return Ok(Self::literal(format!("{root}/{}", resource.plural)));
        }
        if !resource.namespaced {
            return Err(ApiFailure::invalid(format!(
                "{} is cluster-scoped, but namespace {namespace:?} was specified; remove metadata.namespace",
                resource.kind
            )));
        }
        if !is_namespace_name(namespace) {
            return Err(ApiFailure::invalid(format!(
                "invalid namespace {namespace:?}: use at most 63 lower-case letters, digits and '-', starting and ending with a letter or digit"
            )));
        }
        Ok(Self {
            path: format!("{root}/namespaces/{namespace}/{}", resource.plural),
            series: format!("{root}/namespaces/:namespace/{}", resource.plural),
        })
    }

    pub(super) fn object(
        resource: &Resource,
        namespace: &str,
        name: &str,
        subresource: &str,
    ) -> Result<Self, ApiFailure> {
        if resource.namespaced && namespace.is_empty() {
            return Err(missing_namespace_error(resource));
        }
        let mut target = Self::collection(resource, namespace)?;
        if !is_object_name(name) {
            return Err(ApiFailure::invalid(format!(
                "invalid object name {name:?}: a name must not be empty, '.' or '..', or contain '/' or '%'"
            )));
        }
        target.path.push('/');
        target.path.extend(utf8_percent_encode(name, PATH_SEGMENT));
        target.series.push_str("/:name");
        if !subresource.is_empty() {
            if !is_resource_name(subresource) {
                return Err(ApiFailure::invalid(format!(
                    "invalid subresource {subresource:?}: expected a name such as status or scale"
                )));
            }
            for text in [&mut target.path, &mut target.series] {
                text.push('/');
                text.push_str(subresource);
            }
        }
        Ok(target)
    }
}

/// Returns the path of a namespaced object of the core group, without discovery.
pub(crate) fn core_object_path(
    plural: &str,
    namespace: &str,
    name: &str,
) -> Result<String, ApiFailure> {
    let resource = Resource {
        version: "v1".to_owned(),
        plural: plural.to_owned(),
        namespaced: true,
        ..Resource::default()
    };
    Ok(ResourcePath::object(&resource, namespace, name, "")?.path)
}

pub(super) fn missing_namespace_error(resource: &Resource) -> ApiFailure {
    ApiFailure::invalid(format!(
        "{} is namespaced, but no namespace was specified; set metadata.namespace",
        resource.kind
    ))
}

/// Returns whether `text` is an RFC 1123 label.
pub fn is_namespace_name(text: &str) -> bool {
    is_resource_name(text) && is_label_value(text)
}

/// Returns whether `text` is non-empty and consists of lower-case letters, digits and `-`, like a resource name.
pub(crate) fn is_resource_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    !text.is_empty() && text.chars().all(is_allowed)
}

/// Returns whether `text` is a valid, non-empty label value.
pub fn is_label_value(text: &str) -> bool {
    let is_alphanumeric = |c: char| c.is_ascii_alphanumeric();
    text.len() <= 63
        && text.starts_with(is_alphanumeric)
        && text.ends_with(is_alphanumeric)
        && text
            .chars()
            .all(|c| is_alphanumeric(c) || "-_.".contains(c))
}

/// Returns whether the server accepts `text` as a path segment.
fn is_object_name(text: &str) -> bool {
    !matches!(text, "" | "." | "..") && text.len() <= 253 && !text.contains(['/', '%', '\0'])
}
