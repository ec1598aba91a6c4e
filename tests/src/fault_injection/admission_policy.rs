//! A validating admission policy that allows every update of a ConfigMap, but takes long to evaluate.

use kperf_control_plane::Client;
use serde_json::json;

use super::created_object::CreatedObject;

const API: &str = "/apis/admissionregistration.k8s.io/v1";

pub struct ExpensivePolicy<'a> {
    _objects: [CreatedObject<'a>; 2],
}

impl<'a> ExpensivePolicy<'a> {
    /// Creates the policy, which takes effect within about a second.
    pub fn install(client: &'a Client) -> anyhow::Result<Self> {
        let list = json!((0..30).collect::<Vec<u32>>());
        let rule = json!({"operations": ["UPDATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]});
        let policy = json!({
            "matchConstraints": {"resourceRules": [rule]},
            "validations": [{"expression": format!("{list}.all(x, {list}.all(y, {list}.all(z, x + y + z >= 0)))")}],
        });
        let binding = json!({"policyName": "expensive", "validationActions": ["Deny"]});
        let create = |resource, spec| {
            let object = json!({"metadata": {"name": "expensive"}, "spec": spec});
            CreatedObject::create(client, &format!("{API}/{resource}"), &object)
        };
        Ok(Self {
            _objects: [
                create("validatingadmissionpolicies", policy)?,
                create("validatingadmissionpolicybindings", binding)?,
            ],
        })
    }
}
