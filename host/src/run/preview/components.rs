//! The preview of `observe`.

use kperf_cluster::{
    access::grant::Grant,
    observe::{
        Address, ComponentSpec, EndpointSpec, ObjectName, PodSelector, Source, Verification,
    },
    run_preview::{Inspector, Intents},
};

use crate::{
    run::setup::Setup,
    terminal::{print_message, warn},
};

/// Prints the observed components, and adds the permissions that they need to `intents`.
pub(super) fn print_components(specs: &[ComponentSpec], intents: &mut Intents) {
    let mut lines = Vec::new();
    for spec in specs {
        let action = match &spec.source {
            Source::Kubelets(PodSelector {
                namespace,
                selector,
            }) => {
                require(intents, &format!("list,watch:pods@{namespace}"));
                require(intents, "get:nodes/proxy");
                format!("read CPU and memory of pods {namespace}/{selector} from the kubelets")
            }
            Source::Endpoint(endpoint) => preview_endpoint(endpoint, intents),
        };
        lines.push(format!("{}: {action}", spec.name));
    }
    if !lines.is_empty() {
        print_message(super::format_list("observe:", lines));
    }
}

/// Warns about service accounts that neither exist nor result from the set-up.
pub(super) async fn check_accounts(specs: &[ComponentSpec], setup: &Setup, inspector: &Inspector) {
    let creates = |name: &str| {
        let mut objects = setup.manifests().map(|(_, manifest)| manifest);
        objects.any(|new| new["kind"] == "ServiceAccount" && new["metadata"]["name"] == name)
    };
    for spec in specs {
        if let Source::Endpoint(endpoint) = &spec.source
            && let Some(ObjectName { namespace, name }) = &endpoint.service_account
            && !(creates(name) || (name == "default" && setup.namespace() == Some(namespace)))
            && let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{name}")
            && inspector.is_missing(&path).await
        {
            warn(format_args!(
                "component {}: service account {namespace}/{name} does not exist",
                spec.name
            ));
        }
    }
}

fn preview_endpoint(endpoint: &EndpointSpec, intents: &mut Intents) -> String {
    let is_verified = matches!(endpoint.tls, Some(Verification::Verify { .. }));
    let connection = if is_verified || endpoint.service_account.is_some() {
        "get,create:pods/portforward"
    } else {
        "get:pods/proxy"
    };
    let mut in_cluster = |kind: &str, namespace: &str, name: &str| {
        if kind == "service" {
            require(intents, &format!("get:services@{namespace}"));
        }
        require(intents, &format!("list,watch:pods@{namespace}"));
        require(intents, &format!("{connection}@{namespace}"));
        format!("scrape {kind} {namespace}/{name}")
    };
    let mut action = match &endpoint.address {
        Address::Host(host) => format!("scrape {host}"),
        Address::Service { name, .. } => in_cluster("service", &name.namespace, &name.name),
        Address::Pod { name, .. } => in_cluster("pod", &name.namespace, &name.name),
        Address::Pods { pods, .. } => in_cluster("pods", &pods.namespace, &pods.selector),
    };
    action += match endpoint.tls {
        None => " over HTTP",
        Some(Verification::Skip) => " over unverified HTTPS",
        Some(Verification::Verify { .. }) => " over HTTPS",
    };
    if let Some(ObjectName { namespace, name }) = &endpoint.service_account {
        let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{name}/token");
        intents.add_http("POST", &path, None);
        action += &format!(", with a token of service account {namespace}/{name}");
    }
    action
}

fn require(intents: &mut Intents, grant: &str) {
    for request in grant.parse::<Grant>().iter().flat_map(Grant::requests) {
        intents.add_permission(&request);
    }
}
