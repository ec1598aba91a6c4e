//! The preview of `observe`.

use std::collections::BTreeSet;

use kperf_cluster::{
    access::grant::Grant,
    observe::{
        Address, ComponentSpec, EndpointSpec, ObjectName, PodAccess, PodSelector, Source,
        Verification,
    },
    run_preview::{Inspector, Intents},
};
use kperf_process::{
    exit_code::ExitError,
    terminal::{print_message, warnings::WarningPrinter},
};

use super::{Plan, control_plane, inspect};
use crate::setup::Setup;

/// Grants of which the run needs one, in the order in which it tries them.
type Alternatives = Vec<String>;

/// Prints the observed components, and adds the permissions that they need to the plan's intents.
pub(super) fn print_components(
    plan: &mut Plan,
    warnings: &WarningPrinter,
) -> Result<(), ExitError> {
    let (specs, intents) = (&mut plan.components, &mut plan.intents);
    match &plan.cluster {
        Some(cluster) => {
            control_plane::locate(specs, cluster, cluster.shutdown.signal(), warnings)?
        }
        None => control_plane::remove_endpoints_without_token(specs, warnings),
    }
    let (mut lines, mut choices) = (Vec::new(), BTreeSet::new());
    for spec in specs.iter().filter(|spec| spec.is_polled()) {
        let action = match &spec.source {
            Source::Kubelets(PodSelector {
                namespace,
                selector,
            }) => {
                require(intents, &format!("list,watch:pods@{namespace}"));
                choices.insert(vec![
                    "get:nodes/proxy".to_owned(),
                    format!("list:pods.metrics.k8s.io@{namespace}"),
                ]);
                format!("read CPU and memory of pods {namespace}/{selector} from the kubelets")
            }
            Source::Process(_) => "read CPU and memory of its process".to_owned(),
            Source::Endpoint(endpoint) => preview_endpoint(endpoint, intents, &mut choices),
        };
        lines.push(format!("{}: {action}", spec.name));
    }
    for grants in choices {
        let used = match &plan.cluster {
            Some(cluster) => inspect(cluster, cluster.shutdown.signal(), async |inspector| {
                first_permitted(&grants, inspector).await
            })?,
            None => 0,
        };
        if used > 0 {
            lines.push(format!(
                "`{}` is denied, so the run falls back to `{}`",
                grants[0], grants[used]
            ));
        }
        require(intents, &grants[used]);
        for fallback in &grants[used + 1..] {
            require(intents.optional_mut(), fallback);
        }
    }
    if !lines.is_empty() {
        print_message(super::format_list("observe:", lines));
    }
    Ok(())
}

/// Returns the index of the first permitted grant. Returns 0 if the user has none of the permissions, or if they cannot
/// be reviewed.
async fn first_permitted(grants: &[String], inspector: &mut Inspector) -> usize {
    for (index, grant) in grants.iter().enumerate() {
        let mut intents = Intents::default();
        require(&mut intents, grant);
        let missing = inspector.missing_permissions(&intents).await;
        if missing.is_ok_and(|missing| missing.is_empty()) {
            return index;
        }
    }
    0
}

/// Warns about service accounts that neither exist nor result from the set-up.
pub(super) async fn check_accounts(
    specs: &[ComponentSpec],
    setup: &Setup,
    inspector: &Inspector,
    warnings: &WarningPrinter,
) {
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
            warnings.warn(format_args!(
                "component {}: service account {namespace}/{name} does not exist",
                spec.name
            ));
        }
    }
}

fn preview_endpoint(
    endpoint: &EndpointSpec,
    intents: &mut Intents,
    choices: &mut BTreeSet<Alternatives>,
) -> String {
    let mut in_cluster = |kind: &str, namespace: &str, name: &str| {
        let mut routes = match endpoint.pod_access {
            PodAccess::Proxy => vec!["get:pods/proxy"],
            PodAccess::ProxyOrPortForward => vec!["get:pods/proxy", "get,create:pods/portforward"],
            PodAccess::PortForward => vec!["get,create:pods/portforward"],
        };
        if kind == "service" {
            require(intents, &format!("get:services@{namespace}"));
            routes.extend(
                (endpoint.pod_access != PodAccess::PortForward).then_some("get:services/proxy"),
            );
        }
        require(intents, &format!("list,watch:pods@{namespace}"));
        choices.insert(
            routes
                .iter()
                .map(|route| format!("{route}@{namespace}"))
                .collect(),
        );
        format!("scrape {kind} {namespace}/{name}")
    };
    let mut action = match &endpoint.address {
        Address::Host(host) => format!("scrape {host}"),
        Address::Process(_) => return "scrape its metrics".to_owned(),
        Address::Service { name, .. } => in_cluster("service", &name.namespace, &name.name),
        Address::Pod { name, .. } => in_cluster("pod", &name.namespace, &name.name),
        Address::Pods { pods, .. } => in_cluster("pods", &pods.namespace, &pods.selector),
        Address::ApiServer => {
            intents.add_http("GET", &endpoint.path, None);
            return format!("scrape {}", endpoint.path);
        }
    };
    action += match endpoint.tls {
        None => " over HTTP",
        Some(Verification::Skip) => " over unverified HTTPS",
        Some(Verification::Verify { .. } | Verification::Mutual(_)) => " over HTTPS",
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
