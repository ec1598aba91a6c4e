//! API discovery, with a cache of the kinds that the server serves.

use std::{
    collections::{BTreeSet, HashMap},
    fmt,
    sync::Arc,
};

use parking_lot::RwLock;
use serde_json::Value;

use super::{
    error::{ApiFailure, Code},
    json_accessors::{array_items, string_or_empty},
    request::PreparedRequest,
    transport::Transport,
};

/// The `Accept` header for aggregated discovery. Older servers ignore it and respond with a list of groups.
const ACCEPT_AGGREGATED: &str = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json;g=apidiscovery.k8s.io;v=v2beta1;as=APIGroupDiscoveryList,application/json";
/// Maximum number of alternatives listed in the error for an unknown kind.
const MAX_SUGGESTIONS: usize = 8;

/// An API resource, as reported by discovery.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Resource {
    /// Empty for the core group.
    pub group: String,
    /// For example `v1`.
    pub version: String,
    /// As in paths: `pods`.
    pub plural: String,
    /// As in manifests: `Pod`. Empty if the group serves only subresources, as `subresources.kubevirt.io` does for
    /// `virtualmachines`.
    pub kind: String,
    pub namespaced: bool,
    /// For example `deletecollection`.
    pub verbs: Vec<String>,
    /// For example `status`.
    pub subresources: Vec<String>,
}

/// The result of a discovery of all API groups.
#[derive(Clone, Debug, Default)]
pub struct DiscoveredApis {
    /// One entry per group and plural name, in its preferred version.
    pub resources: Vec<Resource>,
    /// The aggregated APIs whose server is down, by the name of their APIService: `v1beta1.metrics.k8s.io`.
    pub unavailable: BTreeSet<String>,
}

/// Returns the group of an APIService, whose name is `VERSION.GROUP`.
pub(crate) fn api_group_of(api_service: &str) -> &str {
    api_service.split_once('.').map_or("", |(_, group)| group)
}

impl Resource {
    /// For a resource of which only the name is known.
    pub fn unresolved(group: &str, plural: &str) -> Self {
        Self {
            group: group.to_owned(),
            plural: plural.to_owned(),
            ..Self::default()
        }
    }

    /// Returns the resource from which the objects can be read. A group that serves only subresources has no objects of its
    /// own: `subresources.kubevirt.io` acts on those of `kubevirt.io`. Returns `None` if that other group is unknown.
    pub(crate) fn to_readable(&self) -> Option<Self> {
        let group = match self.kind.as_str() {
            "" => self.group.strip_prefix("subresources.")?,
            _ => &self.group,
        };
        Some(Self {
            group: group.to_owned(),
            ..self.clone()
        })
    }

    pub(crate) fn api_service_name(&self) -> String {
        format!("{}.{}", self.version, self.group)
    }

    /// `v1` or `apps/v1`.
    pub fn api_version(&self) -> String {
        group_version(&self.group, &self.version)
    }

    pub fn api_resource(&self) -> kube::core::ApiResource {
        kube::core::ApiResource {
            group: self.group.clone(),
            version: self.version.clone(),
            api_version: self.api_version(),
            kind: self.kind.clone(),
            plural: self.plural.clone(),
        }
    }

    pub fn supports(&self, verb: &str) -> bool {
        self.verbs.iter().any(|supported| supported == verb)
    }

    /// Ignores the version.
    pub fn is(&self, group: &str, plural: &str) -> bool {
        self.group == group && self.plural == plural
    }

    /// `/apis/apps/v1`.
    pub(crate) fn root(&self) -> String {
        root(&self.group, &self.version)
    }
}

/// `pods` or `deployments.apps`.
impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.plural)?;
        if !self.group.is_empty() {
            write!(f, ".{}", self.group)?;
        }
        Ok(())
    }
}

/// `v1` or `apps/v1`.
pub fn group_version(group: &str, version: &str) -> String {
    if group.is_empty() {
        version.to_owned()
    } else {
        format!("{group}/{version}")
    }
}

pub(crate) fn root(group: &str, version: &str) -> String {
    if group.is_empty() {
        format!("/api/{version}")
    } else {
        format!("/apis/{group}/{version}")
    }
}

/// Resources by group version, then by kind (`Pod`) and also by plural name (`pods`).
type ResourceCache = HashMap<String, HashMap<String, Arc<Resource>>>;

#[derive(Debug, Default)]
pub(crate) struct Discovery {
    cache: RwLock<ResourceCache>,
}

impl Discovery {
    /// Resolves a kind to its resource. Unknown kinds are queried again on every call, because CRDs can be added and
    /// removed.
    pub(crate) async fn resolve_kind(
        &self,
        transport: &Transport,
        api_version: &str,
        kind: &str,
    ) -> Result<Arc<Resource>, ApiFailure> {
        if let Some(resource) = self.cached(api_version, kind) {
            return Ok(resource);
        }
        let (group, version) = split_api_version(api_version)?;
        if kind.is_empty() {
            return Err(ApiFailure::invalid(
                "the kind is empty; specify it as in a manifest, for example Pod",
            ));
        }
        match discover_group_version(transport, group, version).await {
            Ok(resources) => self.store(api_version, resources),
            Err(failure) if failure.code == Code::NotFound => {
                self.cache.write().remove(api_version);
            }
            Err(failure) => return Err(failure),
        }
        match self.cached(api_version, kind) {
            Some(resource) => Ok(resource),
            None => Err(self.unknown_kind_error(transport, api_version, kind).await),
        }
    }

    fn cached(&self, api_version: &str, kind: &str) -> Option<Arc<Resource>> {
        self.cache.read().get(api_version)?.get(kind).cloned()
    }

    fn store(&self, api_version: &str, resources: Vec<Resource>) {
        let mut kinds = HashMap::new();
        for resource in resources {
            let (kind, plural) = (resource.kind.clone(), resource.plural.clone());
            let resource = Arc::new(resource);
            kinds.entry(plural).or_insert_with(|| Arc::clone(&resource));
            // The first resource of a kind is the one that stores its objects.
            if !kind.is_empty() {
                kinds.entry(kind).or_insert(resource);
            }
        }
        self.cache.write().insert(api_version.to_owned(), kinds);
    }

    /// Builds the error for an unknown kind, with suggestions from the kinds that the server serves.
    async fn unknown_kind_error(
        &self,
        transport: &Transport,
        api_version: &str,
        kind: &str,
    ) -> ApiFailure {
        let resources = discover_all(transport).await.unwrap_or_default().resources;
        let other_versions: Vec<String> = resources
            .iter()
            .filter(|resource| resource.kind == kind)
            .map(Resource::api_version)
            .collect();
        let mut served_kinds: Vec<&str> = resources
            .iter()
            .filter(|resource| resource.api_version() == api_version)
            .map(|resource| match &*resource.kind {
                "" => resource.plural.as_str(),
                kind => kind,
            })
            .collect();
        served_kinds.sort_unstable();
        served_kinds.dedup();
        let hint = if !other_versions.is_empty() {
            format!("{kind} is served in {}", join_suggestions(&other_versions))
        } else if let Some(spelling) = served_kinds
            .iter()
            .find(|served| served.eq_ignore_ascii_case(kind))
        {
            format!("did you mean {spelling}?")
        } else if served_kinds.is_empty() {
            let group = api_version.split_once('/').map_or("", |(group, _)| group);
            let note = match is_extension_group(group) {
                true => "",
                false => {
                    "; the simulator lacks some built-in kinds, such as webhook configurations (see `kperf-host sim --help`)"
                }
            };
            format!(
                "the server does not serve {api_version}; it may be too old, or the CustomResourceDefinition is not installed{note}"
            )
        } else {
            format!("{api_version} serves {}", join_suggestions(&served_kinds))
        };
        ApiFailure::new(
            Code::NoSuchKind,
            format!("unknown kind {kind:?} in {api_version:?}: {hint}"),
        )
    }
}

/// The API groups under `k8s.io` that kube-apiserver serves itself. Others, such as `gateway.networking`, are extensions.
const BUILT_IN_GROUPS: &str = "admissionregistration apiextensions apiregistration authentication authorization \
    certificates coordination discovery events flowcontrol.apiserver internal.apiserver networking node \
    rbac.authorization resource scheduling storage storagemigration";

/// Returns true for an API group of custom resources or of an aggregated API.
pub fn is_extension_group(group: &str) -> bool {
    match group.strip_suffix(".k8s.io") {
        Some(prefix) => BUILT_IN_GROUPS
            .split(' ')
            .all(|built_in| built_in != prefix),
        None => group.contains('.'),
    }
}

fn join_suggestions<T: AsRef<str>>(names: &[T]) -> String {
    let listed: Vec<&str> = names
        .iter()
        .take(MAX_SUGGESTIONS)
        .map(AsRef::as_ref)
        .collect();
    let omitted = names.len().saturating_sub(listed.len());
    let mut text = listed.join(", ");
    if omitted > 0 {
        text.push_str(&format!(" and {omitted} more"));
    }
    text
}

/// Splits an `apiVersion` into group and version, and validates both because they become path segments.
fn split_api_version(api_version: &str) -> Result<(&str, &str), ApiFailure> {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let is_name = |text: &str| {
        !text.is_empty()
            && text
                .bytes()
                .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || matches!(b, b'.' | b'-'))
            && !text.starts_with('.')
    };
    let is_valid_group = if api_version.contains('/') {
        is_name(group)
    } else {
        group.is_empty()
    };
    if is_valid_group && is_name(version) {
        Ok((group, version))
    } else {
        Err(ApiFailure::invalid(format!(
            "invalid API version {api_version:?}: expected a value such as v1 or apps/v1"
        )))
    }
}

async fn discover_group_version(
    transport: &Transport,
    group: &str,
    version: &str,
) -> Result<Vec<Resource>, ApiFailure> {
    let list = transport
        .json(&PreparedRequest::for_path(&root(group, version)))
        .await?;
    Ok(parse_resource_list(&list, group, version))
}

pub(crate) async fn discover_all(transport: &Transport) -> Result<DiscoveredApis, ApiFailure> {
    let mut apis = DiscoveredApis::default();
    for path in ["/api", "/apis"] {
        let request = PreparedRequest::for_path(path).with_accept(ACCEPT_AGGREGATED);
        let response = transport.json(&request).await?;
        if response["kind"] == "APIGroupDiscoveryList" {
            parse_aggregated(&response, &mut apis);
        } else {
            discover_unaggregated(transport, &response, &mut apis).await?;
        }
    }
    let mut seen = std::collections::HashSet::new();
    apis.resources
        .retain(|resource| seen.insert((resource.group.clone(), resource.plural.clone())));
    Ok(apis)
}

/// Queries each group separately, for servers older than 1.30.
async fn discover_unaggregated(
    transport: &Transport,
    response: &Value,
    discovered: &mut DiscoveredApis,
) -> Result<(), ApiFailure> {
    let core = response["versions"]
        .as_array()
        .filter(|_| response["kind"] == "APIVersions");
    let mut versions: Vec<(String, String)> = core
        .into_iter()
        .flatten()
        .filter_map(|version| Some((String::new(), version.as_str()?.to_owned())))
        .collect();
    for group in response["groups"].as_array().into_iter().flatten() {
        let name = group["name"].as_str().unwrap_or_default();
        let preferred = group["preferredVersion"]["version"].as_str();
        let others = group["versions"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|version| version["version"].as_str());
        for version in preferred
            .into_iter()
            .chain(others.filter(|version| Some(*version) != preferred))
        {
            versions.push((name.to_owned(), version.to_owned()));
        }
    }
    for (group, version) in versions {
        match discover_group_version(transport, &group, &version).await {
            Ok(resources) => discovered.resources.extend(resources),
            // An aggregated API whose server is down responds with 503. Continue with the other APIs.
            Err(failure) if failure.status != 0 => {
                tracing::warn!(%group, %version, %failure, "skipping API group version in discovery");
                if failure.status >= 500 {
                    discovered.unavailable.insert(format!("{version}.{group}"));
                }
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(())
}

fn string_list(value: &Value) -> Vec<String> {
    array_items(value).map(string_or_empty).collect()
}

fn parse_resource_list(list: &Value, group: &str, version: &str) -> Vec<Resource> {
    let mut resources: Vec<Resource> = Vec::new();
    let mut subresources = Vec::new();
    let resource = |entry: &Value, plural: &str| Resource {
        group: group.to_owned(),
        version: version.to_owned(),
        plural: plural.to_owned(),
        namespaced: entry["namespaced"] == true,
        ..Resource::default()
    };
    for entry in list["resources"].as_array().into_iter().flatten() {
        let name = entry["name"].as_str().unwrap_or_default();
        match name.split_once('/') {
            Some((parent, sub)) => subresources.push((entry, parent, sub)),
            None => resources.push(Resource {
                kind: string_or_empty(&entry["kind"]),
                verbs: string_list(&entry["verbs"]),
                ..resource(entry, name)
            }),
        }
    }
    for (entry, parent, sub) in subresources {
        let existing = resources
            .iter()
            .position(|candidate| candidate.plural == parent);
        let index = existing.unwrap_or_else(|| {
            resources.push(resource(entry, parent));
            resources.len() - 1
        });
        if let Some(resource) = resources.get_mut(index) {
            resource.subresources.push(sub.to_owned());
        }
    }
    resources
}

fn parse_aggregated(list: &Value, discovered: &mut DiscoveredApis) {
    for group in list["items"].as_array().into_iter().flatten() {
        let group_name = string_or_empty(&group["metadata"]["name"]);
        for version in group["versions"].as_array().into_iter().flatten() {
            if version["freshness"] == "Stale" {
                discovered.unavailable.insert(format!(
                    "{}.{group_name}",
                    string_or_empty(&version["version"])
                ));
            }
            for entry in version["resources"].as_array().into_iter().flatten() {
                let subresources =
                    array_items(&entry["subresources"]).map(|sub| &sub["subresource"]);
                discovered.resources.push(Resource {
                    group: group_name.clone(),
                    version: string_or_empty(&version["version"]),
                    plural: string_or_empty(&entry["resource"]),
                    kind: string_or_empty(&entry["responseKind"]["kind"]),
                    namespaced: entry["scope"] == "Namespaced",
                    verbs: string_list(&entry["verbs"]),
                    subresources: subresources.map(string_or_empty).collect(),
                });
            }
        }
    }
}

#[cfg(test)]
mod tests;
