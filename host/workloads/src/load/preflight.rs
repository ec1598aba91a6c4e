//! Preflight check that the resources and objects that a load requests exist.
//!
//! If all requests end in 404, the usual cause is a misspelt name. For a plugin that is run with flags, a missing
//! object is an error. A profile may request missing objects on purpose, so it only gets a warning. Runner groups and
//! searches skip this check.
//!
//! A write that expects 403 tests admission, so it gets a warning if authorization denies it first. That check applies
//! to every load that uses the user's credentials.

use std::{collections::BTreeSet, time::Duration};

use anyhow::anyhow;
use kperf_cluster::{
    access::{
        grant::{RequestClass, Verb},
        rbac_preflight,
    },
    api::{
        Cluster, Code, Resource, Scope, group_version,
        json_accessors::{array_items, string_or_empty},
    },
};
use kperf_engine::{StopSignal, request::ApiPath};
use kperf_generator::SharedInstances;
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::did_you_mean::closest_match,
};
use kperf_run::{output::live_progress::LiveView, target::RunTarget};
use kperf_runtime::OpenContext;

use crate::load::{
    generator_request_source::WeightedGenerator,
    phases::PreparedPhase,
    workflow_sampling::{has_placeholder, request_path},
};

/// Maximum number of request entries to check.
const MAX_ENTRIES: usize = 16;
/// Time limit for the whole check. Later results are not worth the wait.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of existing objects that a message suggests.
const MAX_SUGGESTIONS: u32 = 5;
/// Maximum number of objects to search for a name that a writing generator uses.
const MAX_SEARCHED_OBJECTS: u32 = 1000;

/// Checks the first request of each of the first [`MAX_ENTRIES`] entries that use built-in plugins. An inconclusive
/// check is not an error. Prints the warnings, and returns those that the results would not reveal.
///
/// # Errors
/// Fails if a plugin that is run with flags requests a missing resource or object. The message suggests alternatives.
pub fn check(
    phases: &[PreparedPhase],
    target: &RunTarget,
    stop: &StopSignal,
    live: &LiveView,
) -> Result<Vec<String>, ExitError> {
    let entries = phases.iter().flat_map(|phase| &phase.generators);
    // Skip replays: a log refers to objects that existed when it was recorded.
    let entries =
        entries.filter(|entry| entry.plugin.is_trusted() && !entry.plugin.inspection().arrivals);
    let mut seen = BTreeSet::new();
    let requests: Vec<(&WeightedGenerator, FirstRequest)> = entries
        .take(MAX_ENTRIES)
        .filter_map(|entry| {
            let request = first_request(entry)?;
            seen.insert(request.clone()).then_some((entry, request))
        })
        .collect();
    let runtime = BlockingRuntime::new().or_exit(Exit::Failure)?;
    let cluster = target.cluster(&runtime).or_exit(Exit::Target)?;
    let (mut missing, mut denials) = (Vec::new(), Vec::new());
    let run_checks = async {
        denials = denial_warnings(&cluster, phases).await;
        for (entry, request) in &requests {
            if !request.expects_denial
                && let Some(message) = describe_missing(&cluster, request).await
            {
                missing.push((*entry, message));
            }
        }
    };
    runtime.block_on(async {
        tokio::select! {
            () = run_checks => {}
            () = stop.stopped() => {}
            () = tokio::time::sleep(TIMEOUT) => {}
        }
    });
    // A DNS lookup cannot be cancelled, so drop the runtime on another thread.
    let dropper = std::thread::Builder::new().name("preflight".to_owned());
    dropper.spawn(move || drop(runtime)).ok();
    for (entry, message) in missing {
        if !entry.is_from_file {
            return Err(Exit::Usage.with_error(anyhow!("{}: {message}", entry.location)));
        }
        live.warn(format_args!(
            "{}: {message}; the server will respond with 404",
            entry.location
        ));
    }
    live.warn_all(&denials);
    Ok(denials)
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct FirstRequest {
    method: String,
    path: String,
    objects: RequiredObjects,
    expects_denial: bool,
}

/// The objects that must exist for the requests of a generator to succeed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RequiredObjects {
    /// The names are only known during the run, or the requests create their objects.
    Unknown,
    /// The object in the path.
    Addressed,
    /// Writing generators pick a random name from `<name>-0`, `<name>-1` and so on.
    KeySpace,
}

/// The generator's first request. `None` if its object may be missing, or if the generator produces no request; the load
/// reports that later.
fn first_request(entry: &WeightedGenerator) -> Option<FirstRequest> {
    let context = OpenContext {
        shards: 1,
        files: Some(entry.files.clone()),
        ..OpenContext::default()
    };
    let mut source = entry.open(context, &mut SharedInstances::default()).ok()?;
    let batch = source.next(1).ok()?;
    let row = batch.rows().next()?;
    let template = source.templates().get(row.template as usize)?;
    let expects = |status| {
        template
            .expect
            .iter()
            .any(|expected| expected.contains(status))
    };
    if expects(404) && !expects(403) {
        return None;
    }
    let content_type = template.headers.get(http::header::CONTENT_TYPE);
    let is_apply =
        content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/apply-patch"));
    let objects = if is_apply || has_placeholder(template.path.as_str()) {
        RequiredObjects::Unknown
    } else if row.path.is_empty() {
        RequiredObjects::Addressed
    } else {
        RequiredObjects::KeySpace
    };
    Some(FirstRequest {
        method: template.method.to_string(),
        path: request_path(&batch, &row, template).into_owned(),
        objects,
        expects_denial: expects(403),
    })
}

/// Returns a warning for each kind of write whose expected 403 comes from authorization.
pub async fn denial_warnings(cluster: &Cluster, phases: &[PreparedPhase]) -> Vec<String> {
    let writes: BTreeSet<FirstRequest> = phases
        .iter()
        .flat_map(|phase| &phase.generators)
        .filter(|entry| entry.plugin.is_trusted() && entry.expects_denial)
        .take(MAX_ENTRIES)
        .filter_map(first_request)
        .filter(|first| first.expects_denial && first.method != "GET")
        .collect();
    let mut warnings = BTreeSet::new();
    let review = async {
        for FirstRequest { method, path, .. } in &writes {
            let RequestClass::Resource(request) = RequestClass::parse(method, path) else {
                continue;
            };
            let resource = request.resource;
            if let Ok(false) = rbac_preflight::review_request(cluster, request).await {
                warnings.insert(format!(
                    "{method} {resource}: you lack the RBAC permission for this request, so its expected 403 does not come \
                     from admission; to test admission, check the namespace and your roles"
                ));
            }
        }
    };
    tokio::time::timeout(TIMEOUT, review).await.ok();
    Vec::from_iter(warnings)
}

/// Describes the missing resource or object of a request, with alternatives. `None` if nothing is known to be missing.
async fn describe_missing(cluster: &Cluster, first: &FirstRequest) -> Option<String> {
    let FirstRequest {
        method,
        path,
        objects,
        ..
    } = first;
    let RequestClass::Resource(request) = RequestClass::parse(method, path) else {
        return None;
    };
    let version = group_version(request.group, ApiPath::parse(path)?.version);
    let resource = match cluster.resolve_kind(&version, request.resource).await {
        // The lookup also matches kind names, which are not valid in a path.
        Ok(found) if found.plural == request.resource => found,
        Ok(_) => return describe_missing_resource(cluster, &version, request.resource).await,
        Err(failure) if failure.code == Code::NoSuchKind => {
            return describe_missing_resource(cluster, &version, request.resource).await;
        }
        Err(_) => return None,
    };
    let plural = &resource.plural;
    let targets_single_object = request.name.is_some() || request.verb == Verb::Create;
    match request.namespace {
        Some(_) if !resource.namespaced => {
            return Some(format!("{plural} are cluster-scoped; remove `namespace`"));
        }
        None if resource.namespaced && targets_single_object => {
            return Some(format!("{plural} are namespaced; set `namespace`"));
        }
        _ => {}
    }
    let namespace = request.namespace.unwrap_or_default();
    match (request.verb, request.name) {
        _ if *objects == RequiredObjects::Unknown => None,
        (Verb::Create, _) if !namespace.is_empty() => {
            let namespaces = cluster.resolve_kind("v1", "Namespace").await.ok()?;
            describe_missing_object(cluster, &namespaces, "", namespace).await
        }
        (Verb::Get, Some(name)) => {
            describe_missing_object(cluster, &resource, namespace, name).await
        }
        (Verb::Update | Verb::Patch, Some(name)) => {
            let Some((prefix, _)) = name
                .rsplit_once('-')
                .filter(|_| *objects == RequiredObjects::KeySpace)
            else {
                return describe_missing_object(cluster, &resource, namespace, name).await;
            };
            // The name is random, so report the first of the key space, and only if no other exists either.
            let missing =
                describe_missing_object(cluster, &resource, namespace, &format!("{prefix}-0"))
                    .await?;
            let has_others =
                has_name_with_prefix(cluster, &resource, namespace, &format!("{prefix}-")).await?;
            (!has_others).then_some(missing)
        }
        _ => None,
    }
}

/// Describes a missing object, with the names of some existing objects. `None` if the object exists or the check is
/// inconclusive.
async fn describe_missing_object(
    cluster: &Cluster,
    resource: &Resource,
    namespace: &str,
    name: &str,
) -> Option<String> {
    match cluster.get(resource, namespace, name).await {
        Err(failure) if failure.code == Code::NotFound => {}
        _ => return None,
    }
    let in_namespace = match namespace {
        "" => String::new(),
        namespace => format!(" in namespace {namespace}"),
    };
    let suggestions = suggest_objects(cluster, resource, namespace).await;
    let kind = &resource.kind;
    Some(format!(
        "{kind} `{name}` not found{in_namespace}; {suggestions}"
    ))
}

/// Returns whether the name of any object starts with `prefix`. `None` if there are too many objects to search.
async fn has_name_with_prefix(
    cluster: &Cluster,
    resource: &Resource,
    namespace: &str,
    prefix: &str,
) -> Option<bool> {
    let scope = Scope::namespace(namespace);
    let objects = cluster
        .list_names(resource, &scope, MAX_SEARCHED_OBJECTS)
        .await;
    let objects = objects.ok()?;
    let has_match = objects.iter().any(|(_, name)| name.starts_with(prefix));
    (has_match || objects.len() < MAX_SEARCHED_OBJECTS as usize).then_some(has_match)
}

/// Describes a missing resource, with alternatives. `None` if discovery fails.
async fn describe_missing_resource(cluster: &Cluster, version: &str, name: &str) -> Option<String> {
    let in_version = list_resource_names(cluster, version).await?;
    let resources = cluster.resources().await.ok()?;
    let mut others = resources.iter().filter(|resource| resource.plural == name);
    let hint =
        if let Some(suggestion) = closest_match(name, in_version.iter().map(|plural| &**plural)) {
            format!("did you mean `{suggestion}`?")
        } else if let Some(other) = others.next() {
            let (group, version) = (&other.group, &other.version);
            format!("it exists in group `{group}`, version `{version}`")
        } else {
            match in_version.as_slice() {
                [] if resources.is_empty() => return None,
                [] => "the server does not serve that API version".to_owned(),
                available => format!("available resources: {}", available.join(", ")),
            }
        };
    Some(format!("resource `{name}` not found in {version}; {hint}"))
}

/// Lists the resources of an API version, preferred or not. Empty if the server does not serve the version; `None` if
/// discovery fails.
async fn list_resource_names(cluster: &Cluster, version: &str) -> Option<Vec<String>> {
    let root = if version.contains('/') { "apis" } else { "api" };
    let list = match cluster.get_json(&format!("/{root}/{version}")).await {
        Ok(list) => list,
        Err(failure) => return (failure.code == Code::NotFound).then(Vec::new),
    };
    let names = array_items(&list["resources"]).map(|resource| string_or_empty(&resource["name"]));
    // Names with a slash are subresources.
    Some(names.filter(|name| !name.contains('/')).collect())
}

/// Lists the first objects in the namespace, or in all namespaces if this one has none.
async fn suggest_objects(cluster: &Cluster, resource: &Resource, namespace: &str) -> String {
    for namespace in [namespace, ""] {
        let scope = Scope::namespace(namespace);
        let objects = cluster.list_names(resource, &scope, MAX_SUGGESTIONS).await;
        let objects: Vec<String> = objects
            .unwrap_or_default()
            .into_iter()
            .map(
                |(object_namespace, name)| match (namespace, &*object_namespace) {
                    ("", object_namespace) if !object_namespace.is_empty() => {
                        format!("{name} in {object_namespace}")
                    }
                    _ => name,
                },
            )
            .collect();
        if !objects.is_empty() {
            return format!("existing objects include {}", objects.join(", "));
        }
    }
    format!("no {} exist", resource.plural)
}

#[cfg(test)]
mod tests;
