//! Converts a recorded request into one that is valid for another server, or for the same server at a later time.

use serde_json::Value;

use crate::{
    line_parser::{Record, User},
    namespace_mapping::NamespaceRenamer,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) shape: RequestShape,
    /// The name of the recorded user; empty if the log has none.
    pub(crate) user: String,
    /// Path and query.
    pub(crate) uri: String,
    pub(crate) body: Vec<u8>,
    /// True for a watch that starts at the current resource version, which must still be added to its query.
    pub(crate) needs_resource_version: bool,
    /// The recorded status, if it is an error that the request may receive again from a healthy server.
    pub(crate) expected_error: Option<u16>,
}

/// The properties that all requests of one series share.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RequestShape {
    pub(crate) method: &'static str,
    /// `LIST`, `WATCH`, or the method.
    pub(crate) verb: &'static str,
    /// The path, with placeholders for object and namespace names.
    pub(crate) path: String,
    /// Media type of the body; empty if there is no body.
    pub(crate) content_type: &'static str,
    /// The user to impersonate; `None` means the user of the credentials.
    pub(crate) user: Option<User>,
}

impl RequestShape {
    /// The path for shapes that were not known at the start. They are measured together, by verb.
    const FALLBACK_PATH: &str = "/:other";

    pub(crate) fn fallback(&self) -> Self {
        Self {
            path: Self::FALLBACK_PATH.to_owned(),
            ..self.clone()
        }
    }

    pub(crate) fn all_fallbacks(writes: bool) -> Vec<Self> {
        let reads = [
            ("GET", "GET", ""),
            ("GET", "LIST", ""),
            ("GET", "WATCH", ""),
        ];
        let write_shapes = [
            ("POST", "POST", JSON),
            ("PUT", "PUT", JSON),
            ("DELETE", "DELETE", ""),
            ("DELETE", "DELETE", JSON),
            ("PATCH", "PATCH", JSON_PATCH),
            ("PATCH", "PATCH", APPLY_PATCH),
            ("PATCH", "PATCH", STRATEGIC_PATCH),
            ("PATCH", "PATCH", MERGE_PATCH),
        ];
        let write_shapes = write_shapes.into_iter().filter(|_| writes);
        reads
            .into_iter()
            .chain(write_shapes)
            .map(|(method, verb, content_type)| Self {
                method,
                verb,
                path: Self::FALLBACK_PATH.to_owned(),
                content_type,
                user: None,
            })
            .collect()
    }
}

const JSON: &str = "application/json";
const JSON_PATCH: &str = "application/json-patch+json";
const APPLY_PATCH: &str = "application/apply-patch+yaml";
const STRATEGIC_PATCH: &str = "application/strategic-merge-patch+json";
const MERGE_PATCH: &str = "application/merge-patch+json";

/// API groups whose kinds accept updates without a resource version. The core group's name is empty.
const UNCONDITIONAL_UPDATE_GROUPS: [&str; 8] = [
    "",
    "apps",
    "autoscaling",
    "batch",
    "discovery.k8s.io",
    "events.k8s.io",
    "networking.k8s.io",
    "rbac.authorization.k8s.io",
];

/// The remaining built-in API groups. They are listed because the groups of custom resources may also end in `.k8s.io`.
const OTHER_BUILTIN_GROUPS: [&str; 16] = [
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
    "authentication.k8s.io",
    "authorization.k8s.io",
    "certificates.k8s.io",
    "coordination.k8s.io",
    "extensions",
    "flowcontrol.apiserver.k8s.io",
    "internal.apiserver.k8s.io",
    "node.k8s.io",
    "policy",
    "resource.k8s.io",
    "scheduling.k8s.io",
    "storage.k8s.io",
    "storagemigration.k8s.io",
];

/// Fields of `metadata` that refer to objects and versions on the recorded server. The garbage collector deletes
/// objects whose owners do not exist.
const SERVER_SPECIFIC_METADATA: [&str; 3] = ["resourceVersion", "uid", "ownerReferences"];

/// The reason why a record is not replayed.
pub(crate) type SkipReason = &'static str;

pub(crate) const STREAMING: SkipReason = "exec/attach/port-forward/proxy/log-follow request";
pub(crate) const WRITES: SkipReason = "write (set `writes: true` to replay writes)";
pub(crate) const WITHOUT_BODY: SkipReason = "write without a recorded body";
pub(crate) const SECRETS: SkipReason = "write of a secret or token";
pub(crate) const UNSELECTED_USER: SkipReason = "request of a user who is not selected";
pub(crate) const UNKNOWN_METHOD: SkipReason = "request with an unknown method";

impl Request {
    pub(crate) fn from_record(
        record: &Record<'_>,
        rename: &NamespaceRenamer,
        writes: bool,
    ) -> Result<Self, SkipReason> {
        let (path, query) = record.uri.split_once('?').unwrap_or((&record.uri, ""));
        let info = PathInfo::parse(path);
        if is_streaming(&info, query) {
            return Err(STREAMING);
        }
        let (method, verb) = match &*record.verb {
            "get" if info.is_collection => ("GET", "LIST"),
            "get" => ("GET", "GET"),
            "list" => ("GET", "LIST"),
            "watch" => ("GET", "WATCH"),
            "create" | "post" => ("POST", "POST"),
            "update" | "put" => ("PUT", "PUT"),
            "patch" => ("PATCH", "PATCH"),
            "delete" | "deletecollection" => ("DELETE", "DELETE"),
            _ => return Err(UNKNOWN_METHOD),
        };
        let mut request = Self {
            shape: RequestShape {
                method,
                verb,
                path: info.masked(),
                content_type: "",
                user: None,
            },
            user: record.user_name.to_string(),
            uri: rename.path(path),
            body: Vec::new(),
            needs_resource_version: false,
            expected_error: Some(record.status).filter(|status| is_expected_error(*status)),
        };
        if method == "GET" {
            request.needs_resource_version =
                append_read_query(&mut request.uri, query, verb == "WATCH");
            return Ok(request);
        }
        if !writes {
            return Err(WRITES);
        }
        if matches!(info.resource, "secrets" | "tokenreviews") || info.subresource == "token" {
            return Err(SECRETS);
        }
        if !query.is_empty() {
            request.uri.push('?');
            request.uri.push_str(query);
        }
        request.body = match record.body.as_deref() {
            Some(body) => sanitise_body(body, info.resource == "namespaces", rename),
            None if method == "DELETE" => Vec::new(),
            None => return Err(WITHOUT_BODY),
        };
        if !request.body.is_empty() {
            let is_array = request.body.starts_with(b"[");
            request.shape.content_type = match method {
                "PATCH" if is_array => JSON_PATCH,
                "PATCH" if query.contains("force=") => APPLY_PATCH,
                // The log does not record the patch type. Built-in kinds accept strategic and merge patches; all other
                // kinds accept only merge patches.
                "PATCH" if is_builtin(info.group) => STRATEGIC_PATCH,
                "PATCH" => MERGE_PATCH,
                "PUT" if !UNCONDITIONAL_UPDATE_GROUPS.contains(&info.group) => {
                    // The server rejects an update without the current resource version, but accepts a patch.
                    request.shape.method = "PATCH";
                    request.shape.verb = "PATCH";
                    MERGE_PATCH
                }
                _ => JSON,
            };
        }
        Ok(request)
    }
}

#[derive(Default)]
pub struct PathInfo<'a> {
    /// API group; empty for the core group.
    pub group: &'a str,
    pub resource: &'a str,
    pub subresource: &'a str,
    /// True if the path has no object name after the resource.
    pub is_collection: bool,
    pub is_namespaced: bool,
    version: &'a str,
    path: &'a str,
}

impl<'a> PathInfo<'a> {
    pub fn parse(path: &'a str) -> Self {
        let non_resource = Self {
            path,
            ..Self::default()
        };
        let parts = segments(path);
        let (group, version, rest) = match parts.as_slice() {
            ["api", version, rest @ ..] => ("", version, rest),
            ["apis", group, version, rest @ ..] => (*group, version, rest),
            _ => return non_resource,
        };
        let (is_namespaced, resource, rest) = match rest {
            ["namespaces", _, resource, rest @ ..]
                if !matches!(*resource, "status" | "finalize") =>
            {
                (true, resource, rest)
            }
            [resource, rest @ ..] => (false, resource, rest),
            [] => return non_resource,
        };
        Self {
            group,
            resource,
            subresource: rest.get(1).copied().unwrap_or_default(),
            is_collection: rest.is_empty(),
            is_namespaced,
            version,
            path,
        }
    }

    /// Returns the path with placeholders for object and namespace names.
    pub fn masked(&self) -> String {
        if self.resource.is_empty() {
            // Non-resource paths: `/readyz/etcd`, `/openapi/v3/…`, `/apis/apps/v1`.
            return match segments(self.path).as_slice() {
                ["api" | "apis", ..] => self.path.trim_end_matches('/').to_owned(),
                [first, _, ..] => format!("/{first}/:path"),
                _ => self.path.to_owned(),
            };
        }
        let mut parts = vec![
            if self.group.is_empty() {
                "/api"
            } else {
                "/apis"
            },
            self.group,
            self.version,
            if self.is_namespaced {
                "namespaces/:namespace"
            } else {
                ""
            },
            self.resource,
            if self.is_collection { "" } else { ":name" },
            self.subresource,
        ];
        parts.retain(|part| !part.is_empty());
        parts.join("/")
    }
}

fn segments(path: &str) -> Vec<&str> {
    let mut segments = Vec::with_capacity(8);
    segments.extend(path.split('/').filter(|segment| !segment.is_empty()));
    segments
}

/// True for a client error, unless it depends on the credentials or on the server's load.
fn is_expected_error(status: u16) -> bool {
    (400..500).contains(&status) && !matches!(status, 401 | 403 | 408 | 429)
}

fn is_builtin(group: &str) -> bool {
    UNCONDITIONAL_UPDATE_GROUPS.contains(&group) || OTHER_BUILTIN_GROUPS.contains(&group)
}

fn is_streaming(info: &PathInfo<'_>, query: &str) -> bool {
    match info.subresource {
        "exec" | "attach" | "portforward" | "proxy" => true,
        "log" => query
            .split('&')
            .any(|pair| pair == "follow=true" || pair == "follow=1"),
        _ => false,
    }
}

/// Appends the query of a read request, without continue tokens and resource versions, which are only valid on the
/// recorded server. The server does the same work as for the original: a read from the cache or from etcd, or a watch
/// without initial events. Returns true if the query needs the current resource version.
fn append_read_query(uri: &mut String, query: &str, is_watch: bool) -> bool {
    let value = |key: &str| {
        let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        pairs.find(|(name, _)| *name == key).map(|(_, value)| value)
    };
    let has_recorded_version =
        value("resourceVersion").is_some_and(|version| !matches!(version, "" | "0"));
    let has_initial_events = value("sendInitialEvents").is_some();
    // Pages and exact versions are read from etcd. A request for any version not older than a past one is served from
    // the cache.
    let from_cache = has_recorded_version
        && !is_watch
        && value("limit").is_none()
        && value("resourceVersionMatch") != Some("Exact");
    let should_keep = |pair: &&str| {
        let (key, _) = pair.split_once('=').unwrap_or((pair, ""));
        match key {
            "" | "continue" => false,
            "resourceVersion" => !has_recorded_version,
            "resourceVersionMatch" => !has_recorded_version || has_initial_events,
            // The replay ends a watch when the recorded watch ended, not through this parameter.
            "timeoutSeconds" => !is_watch,
            _ => true,
        }
    };
    let mut separator = '?';
    let added = from_cache.then_some("resourceVersion=0");
    for pair in query.split('&').filter(should_keep).chain(added) {
        uri.push(separator);
        uri.push_str(pair);
        separator = '&';
    }
    is_watch && has_recorded_version && !has_initial_events
}

/// Removes the fields that were only valid at recording time from a body, and applies namespace renames. The body may
/// be an object, a patch or delete options.
fn sanitise_body(body: &str, is_namespace: bool, rename: &NamespaceRenamer) -> Vec<u8> {
    let Ok(mut object) = serde_json::from_str::<Value>(body) else {
        return body.into();
    };
    if let Some(fields) = object.as_object_mut() {
        fields.remove("preconditions");
        // GKE adds the type of the body.
        fields.remove("@type");
    }
    if let Some(operations) = object.as_array_mut() {
        operations.retain(|operation| {
            let path = operation.get("path").and_then(Value::as_str);
            let field = path.and_then(|path| path.strip_prefix("/metadata/"));
            let field = field.and_then(|field| field.split('/').next());
            !field.is_some_and(|field| SERVER_SPECIFIC_METADATA.contains(&field))
        });
    }
    if let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) {
        for field in SERVER_SPECIFIC_METADATA {
            metadata.remove(field);
        }
        let key = if is_namespace { "name" } else { "namespace" };
        if let Some(Value::String(namespace)) = metadata.get_mut(key) {
            *namespace = rename.namespace(namespace).into_owned();
        }
    }
    object.to_string().into()
}

#[cfg(test)]
mod tests;
