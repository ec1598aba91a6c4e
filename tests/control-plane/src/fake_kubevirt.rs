//! A simulated KubeVirt: its CRDs, and kwok stages that imitate virt-controller and virt-handler.

use anyhow::Context as _;

use crate::Client;

const DEFINITIONS: &str = include_str!("fake_kubevirt/definitions.yaml");

/// kwok stages, in addition to those for nodes and pods.
pub(crate) const STAGES: &str = include_str!("fake_kubevirt/stages.yaml");

pub(crate) fn create(client: &Client) -> anyhow::Result<()> {
    for definition in yaml::documents(DEFINITIONS)? {
        client
            .post(
                "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
                &definition,
            )?
            .error_for_status()
            .with_context(|| format!("cannot create the CRD {}", definition["metadata"]["name"]))?;
    }
    Ok(())
}

/// Whether the kinds appear in discovery and OpenAPI. kwok looks them up only at startup.
pub(crate) fn is_served(client: &Client) -> anyhow::Result<bool> {
    let kinds = client.get("/apis/kubevirt.io/v1")?.json();
    let openapi = client.get("/openapi/v3/apis/kubevirt.io/v1")?.json();
    let is_described = |plural: &str| {
        let path = format!("/apis/kubevirt.io/v1/namespaces/{{namespace}}/{plural}/{{name}}");
        openapi["paths"][path].is_object()
    };
    let mut plurals = kinds["resources"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|kind| kind["name"].as_str())
        .filter(|name| !name.contains('/'));
    Ok(plurals.clone().count() == 3 && plurals.all(is_described))
}
