//! Makes a server serve the API group by which kperf-host detects OpenShift. OpenShift's admission is not emulated.

use kperf_control_plane::Client;
use serde_json::{Value, json};

use crate::eventually;

/// The path of the CustomResourceDefinitions.
pub const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const NAME: &str = "securitycontextconstraints.security.openshift.io";

/// Returns a CustomResourceDefinition in the API group `security.openshift.io`.
#[must_use]
pub fn security_group_definition() -> Value {
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": NAME},
        "spec": {
            "group": "security.openshift.io", "scope": "Cluster",
            "names": {"plural": "securitycontextconstraints", "kind": "SecurityContextConstraints"},
            "versions": [{
                "name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}},
            }],
        },
    })
}

/// The API group `security.openshift.io`, which is served until this value is dropped.
pub struct SecurityGroup<'a>(&'a Client);

impl<'a> SecurityGroup<'a> {
    #[must_use]
    pub fn install(client: &'a Client) -> Self {
        let response = client.post(DEFINITIONS, &security_group_definition());
        response
            .and_then(|response| response.error_for_status())
            .expect("the server should accept the definition");
        let group = Self(client);
        group.wait_for_discovery_status(200);
        group
    }

    fn wait_for_discovery_status(&self, status: u16) {
        eventually(
            &format!("discovery of the group responds with {status}"),
            || {
                let response = self
                    .0
                    .get("/apis/security.openshift.io")
                    .map_err(|error| error.to_string())?;
                (response.status == status)
                    .then_some(())
                    .ok_or(response.text)
            },
        );
    }
}

impl Drop for SecurityGroup<'_> {
    fn drop(&mut self) {
        self.0.delete(&format!("{DEFINITIONS}/{NAME}")).ok();
        if !std::thread::panicking() {
            self.wait_for_discovery_status(404);
        }
    }
}
