//! Users with limited RBAC permissions. They are service accounts, because every cluster can issue tokens for those.

use std::{fs::File, io::Write as _, os::unix::fs::OpenOptionsExt as _, path::Path};

use serde_json::{Value, json};

use super::Cluster;
use crate::polling::eventually;

const RBAC_GROUP: &str = "rbac.authorization.k8s.io";
const ACCOUNT_NAMESPACE: &str = "default";

impl Cluster {
    /// Creates a user with exactly these RBAC `PolicyRule`s, and returns the path of its kubeconfig once they are in
    /// effect. `namespaced_rules` pairs existing namespaces with their rules. `name` is a prefix, and may be reused.
    #[track_caller]
    pub(crate) fn kubeconfig_with_rules(
        &self,
        name: &str,
        cluster_rules: &[Value],
        namespaced_rules: &[(&str, &[Value])],
    ) -> String {
        let name = self.unique_name(name);
        let accounts = format!("/api/v1/namespaces/{ACCOUNT_NAMESPACE}/serviceaccounts");
        self.create(&accounts, &json!({"metadata": {"name": name}}));
        self.grant(&name, None, cluster_rules);
        for (namespace, rules) in namespaced_rules {
            self.grant(&name, Some(namespace), rules);
        }
        let token = self.create(&format!("{accounts}/{name}/token"), &json!({"spec": {}}));

        let admin = self
            .kubectl(&["config", "view", "--minify", "--flatten", "--output=json"])
            .assert_exit_code(0);
        let mut kubeconfig: Value = serde_json::from_str(&admin.stdout).unwrap();
        kubeconfig["users"][0]["user"] = json!({"token": token["status"]["token"]});
        let path = self.scratch_dir.join(format!("{name}.kubeconfig"));
        let mut options = File::options();
        let file = options.write(true).create_new(true).mode(0o600).open(&path);
        write!(file.unwrap(), "{kubeconfig}").unwrap();
        path.to_str().unwrap().to_owned()
    }

    /// The user name of a kubeconfig from [`Self::kubeconfig_with_rules`], as it appears in the audit log.
    pub(crate) fn user_name(&self, kubeconfig: &str) -> String {
        account_user_name(Path::new(kubeconfig).file_stem().unwrap().to_str().unwrap())
    }

    /// Binds `rules` to the service account, cluster-wide if `namespace` is `None`.
    #[track_caller]
    fn grant(&self, account: &str, namespace: Option<&str>, rules: &[Value]) {
        let (kind, roles) = match namespace {
            Some(namespace) => ("Role", format!("namespaces/{namespace}/role")),
            None => ("ClusterRole", "clusterrole".to_owned()),
        };
        let name = self.unique_name(account);
        let role = json!({"metadata": {"name": name}, "rules": rules});
        let binding = json!({
            "metadata": {"name": name},
            "roleRef": {"apiGroup": RBAC_GROUP, "kind": kind, "name": name},
            "subjects": [{"kind": "ServiceAccount", "namespace": ACCOUNT_NAMESPACE, "name": account}],
        });
        self.create(&format!("/apis/{RBAC_GROUP}/v1/{roles}s"), &role);
        self.create(&format!("/apis/{RBAC_GROUP}/v1/{roles}bindings"), &binding);

        // The authorizer reads roles from a cache. The review has no groups, so only the new binding can allow it.
        let Some(rule) = rules.first() else { return };
        let mut spec = first_request(rule, namespace);
        spec["user"] = json!(account_user_name(account));
        let review = json!({"spec": spec});
        eventually("the RBAC rules take effect", || {
            let path = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
            let review = self.create(path, &review);
            (review["status"]["allowed"] == true)
                .then_some(())
                .ok_or_else(|| review.to_string())
        });
    }
}

fn account_user_name(account: &str) -> String {
    format!("system:serviceaccount:{ACCOUNT_NAMESPACE}:{account}")
}

/// Returns the spec of a `SubjectAccessReview` for the first request that `rule` allows.
fn first_request(rule: &Value, namespace: Option<&str>) -> Value {
    let verb = &rule["verbs"][0];
    let Some(resource) = rule["resources"][0].as_str() else {
        return json!({"nonResourceAttributes": {"verb": verb, "path": rule["nonResourceURLs"][0]}});
    };
    let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
    json!({"resourceAttributes": {
        "verb": verb,
        "group": rule["apiGroups"][0],
        "resource": resource,
        "subresource": subresource,
        "namespace": namespace,
        "name": rule["resourceNames"][0],
    }})
}
