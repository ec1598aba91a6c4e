//! Preflight check that the resources and objects that a load requests exist.
//!
//! If all requests end in 404, the usual cause is a misspelt name. For a plugin that is run with flags, a missing
//! object is an error. A profile may request missing objects on purpose, so it only gets a warning. Runner groups and
//! searches skip this check.

use std::{collections::BTreeSet, time::Duration};

use anyhow::anyhow;
use kperf_cluster::{
    access::grant::{Asked, Verb},
    api::{Cluster, Code, Resource, Scope},
};
use kperf_load::Stop;
use kperf_runtime::{OpenContext, SharedInstances};

use crate::{
    load::{phases::PhaseSpec, source::Entry, target::RunTarget},
    output::live::Live,
    process::{
        exit::{Exit, Failed, OrExit as _},
        waiter::Waiter,
    },
    terminal::closest::closest,
};

/// Maximum number of request entries to check.
const MOST_KINDS: usize = 16;
/// Time limit for the whole check. Later results are not worth the wait.
const LONGEST: Duration = Duration::from_secs(3);
/// Maximum number of existing objects that a message suggests.
const MOST_NAMES: u32 = 5;
/// Maximum number of objects to search for a name that a writing generator uses.
const MOST_SEARCHED: u32 = 1000;

/// Checks the first request of each of the first [`MAX_ENTRIES`] entries that use built-in plugins. An inconclusive
/// check is not an error.
///
/// # Errors
/// Fails if a plugin that is run with flags requests a missing resource or object. The message suggests alternatives.
pub fn check(
    specs: &[PhaseSpec],
    target: &RunTarget,
    stop: &Stop,
    live: &Live,
) -> Result<(), Failed> {
    let entries = specs.iter().flat_map(|spec| &spec.entries);
    // Skip replays: a log refers to objects that existed when it was recorded.
    let entries = entries.filter(|entry| entry.is_bundled && !entry.plugin.inspection().arrivals);
    let mut known = BTreeSet::new();
    let asked: Vec<(&Entry, String, String)> = entries
        .take(MOST_KINDS)
        .filter_map(|entry| {
            let (method, path) = first_request(entry)?;
            known
                .insert((method.clone(), path.clone()))
                .then_some((entry, method, path))
        })
        .collect();
    let waiter = Waiter::new().or_exit(Exit::Failure)?;
    let cluster = target.cluster(&waiter).or_exit(Exit::Target)?;
    let mut missing = Vec::new();
    let look = async {
        for (entry, method, path) in &asked {
            if let Some(what) = missing_of(&cluster, method, path).await {
                missing.push((*entry, what));
            }
        }
    };
    waiter.wait(async {
        tokio::select! {
            () = look => {}
            () = stop.stopped() => {}
            () = tokio::time::sleep(LONGEST) => {}
        }
    });
    // A DNS lookup cannot be cancelled, so drop the runtime on another thread.
    let end = std::thread::Builder::new().name("preflight".to_owned());
    end.spawn(move || drop(waiter)).ok();
    for (entry, what) in missing {
        if !entry.is_from_file {
            return Err(Exit::Usage.because(anyhow!("{}: {what}", entry.place)));
        }
        live.warn(format_args!(
            "{}: {what}; the server will respond with 404",
            entry.place
        ));
    }
    Ok(())
}

/// The method and path of the generator's first request. `None` if it produces no request; the load reports that later.
fn first_request(entry: &Entry) -> Option<(String, String)> {
    let context = OpenContext {
        shards: 1,
        files: Some(entry.files.clone()),
        ..OpenContext::default()
    };
    let mut source = entry.open(context, &mut SharedInstances::default()).ok()?;
    let batch = source.next(1).ok()?;
    let row = batch.rows().next()?;
    let template = source.templates().get(row.template as usize)?;
    let path = match batch.bytes(&row.path) {
        [] => template.path.as_str().to_owned(),
        own => String::from_utf8(own.to_vec()).ok()?,
    };
    Some((template.method.to_string(), path))
}

/// Describes the missing resource or object of a request, with alternatives. `None` if nothing is known to be missing.
async fn missing_of(cluster: &Cluster, method: &str, path: &str) -> Option<String> {
    let Asked::Resource(request) = Asked::of(method, path) else {
        return None;
    };
    let version = match path.split('/').skip(1).collect::<Vec<_>>().as_slice() {
        ["api", version, ..] => (*version).to_owned(),
        ["apis", group, version, ..] => format!("{group}/{version}"),
        _ => return None,
    };
    let resource = match cluster.kind(&version, request.resource).await {
        // The lookup also matches kind names, which are not valid in a path.
        Ok(found) if found.plural == request.resource => found,
        Ok(_) => return no_resource(cluster, &version, request.resource).await,
        Err(failure) if failure.code == Code::NoSuchKind => {
            return no_resource(cluster, &version, request.resource).await;
        }
        Err(_) => return None,
    };
    let plural = &resource.plural;
    let is_about_one = request.name.is_some() || request.verb == Verb::Create;
    match request.namespace {
        Some(_) if !resource.namespaced => {
            return Some(format!("{plural} are cluster-scoped; remove `namespace`"));
        }
        None if resource.namespaced && is_about_one => {
            return Some(format!("{plural} are namespaced; set `namespace`"));
        }
        _ => {}
    }
    let namespace = request.namespace.unwrap_or_default();
    match (request.verb, request.name) {
        (Verb::Create, _) if !namespace.is_empty() => {
            let namespaces = cluster.kind("v1", "Namespace").await.ok()?;
            no_object(cluster, &namespaces, "", namespace).await
        }
        (Verb::Get, Some(name)) => no_object(cluster, &resource, namespace, name).await,
        (Verb::Update | Verb::Patch, Some(name)) => {
            // Writing generators pick a random name from `<name>-0`, `<name>-1` and so on.
            let Some((prefix, _)) = name.rsplit_once('-') else {
                return no_object(cluster, &resource, namespace, name).await;
            };
            let missing = no_object(cluster, &resource, namespace, &format!("{prefix}-0")).await?;
            let has_others = has_any(cluster, &resource, namespace, &format!("{prefix}-")).await?;
            (!has_others).then_some(missing)
        }
        _ => None,
    }
}

/// Describes a missing object, with the names of some existing objects. `None` if the object exists or the check is
/// inconclusive.
async fn no_object(
    cluster: &Cluster,
    resource: &Resource,
    namespace: &str,
    name: &str,
) -> Option<String> {
    match cluster.get(resource, namespace, name).await {
        Err(failure) if failure.code == Code::NotFound => {}
        _ => return None,
    }
    let within = match namespace {
        "" => String::new(),
        namespace => format!(" in namespace {namespace}"),
    };
    let there = names(cluster, resource, namespace).await;
    let kind = &resource.kind;
    Some(format!("{kind} `{name}` not found{within}; {there}"))
}

/// Returns whether the name of any object starts with `prefix`. `None` if there are too many objects to search.
async fn has_any(
    cluster: &Cluster,
    resource: &Resource,
    namespace: &str,
    prefix: &str,
) -> Option<bool> {
    let scope = Scope::namespace(namespace);
    let found = cluster.first_names(resource, &scope, MOST_SEARCHED).await;
    let found = found.ok()?;
    let has_any = found.iter().any(|(_, name)| name.starts_with(prefix));
    (has_any || found.len() < MOST_SEARCHED as usize).then_some(has_any)
}

/// Describes a missing resource, with alternatives. `None` if discovery fails.
async fn no_resource(cluster: &Cluster, version: &str, name: &str) -> Option<String> {
    let of_version = plurals(cluster, version).await?;
    let all = cluster.resources().await.ok()?;
    let mut others = all.iter().filter(|known| known.plural == name);
    let instead = if let Some(meant) = closest(name, of_version.iter().map(|known| &**known)) {
        format!("did you mean `{meant}`?")
    } else if let Some(other) = others.next() {
        let (group, version) = (&other.group, &other.version);
        format!("it exists in group `{group}`, version `{version}`")
    } else {
        match of_version.as_slice() {
            [] if all.is_empty() => return None,
            [] => "the server does not serve that API version".to_owned(),
            known => format!("available resources: {}", known.join(", ")),
        }
    };
    Some(format!(
        "resource `{name}` not found in {version}; {instead}"
    ))
}

/// Lists the resources of an API version, preferred or not. Empty if the server does not serve the version; `None` if
/// discovery fails.
async fn plurals(cluster: &Cluster, version: &str) -> Option<Vec<String>> {
    let client = cluster.client();
    let list = if version.contains('/') {
        client.list_api_group_resources(version).await
    } else {
        client.list_core_api_resources(version).await
    };
    let resources = match list {
        Ok(list) => list.resources,
        Err(kube::Error::Api(status)) if status.code == 404 => Vec::new(),
        Err(_) => return None,
    };
    let names = resources.into_iter().map(|resource| resource.name);
    // Names with a slash are subresources.
    Some(names.filter(|name| !name.contains('/')).collect())
}

/// Lists the first objects in the namespace, or in all namespaces if this one has none.
async fn names(cluster: &Cluster, resource: &Resource, namespace: &str) -> String {
    for namespace in [namespace, ""] {
        let scope = Scope::namespace(namespace);
        let found = cluster.first_names(resource, &scope, MOST_NAMES).await;
        let found: Vec<String> = found
            .unwrap_or_default()
            .into_iter()
            .map(|(place, name)| match (namespace, &*place) {
                ("", place) if !place.is_empty() => format!("{name} in {place}"),
                _ => name,
            })
            .collect();
        if !found.is_empty() {
            return format!("existing objects include {}", found.join(", "));
        }
    }
    format!("no {} exist", resource.plural)
}

#[cfg(test)]
mod tests;
