//! Checks the RBAC permissions that a command needs in advance, so that all missing permissions are reported together.

use serde_json::{Value, json};

use crate::{
    access::grant::{Grant, GrantError},
    api::{ApiFailure, Cluster, Code, Prepared, Resource, transport},
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Right {
    pub verbs: &'static [&'static str],
    /// Empty for the core group.
    pub group: &'static str,
    /// The plural resource name.
    pub resource: &'static str,
    pub namespaced: bool,
}

impl Right {
    /// Takes the fields by position, so that a list of permissions reads as a table.
    pub const fn new(
        verbs: &'static [&'static str],
        group: &'static str,
        resource: &'static str,
        namespaced: bool,
    ) -> Self {
        Self {
            verbs,
            group,
            resource,
            namespaced,
        }
    }

    /// `pods` or `roles.rbac.authorization.k8s.io`.
    fn full_resource(&self) -> String {
        if self.group.is_empty() {
            self.resource.to_owned()
        } else {
            format!("{}.{}", self.resource, self.group)
        }
    }
}

/// Converts the permissions to grants for a session.
pub fn grants(rights: &[Right], namespace: &str) -> Result<Vec<Grant>, GrantError> {
    rights
        .iter()
        .map(|right| {
            let mut text = format!("{}:{}", right.verbs.join(","), right.full_resource());
            if right.namespaced {
                text.push_str(&format!("@{namespace}"));
            }
            text.parse()
        })
        .collect()
}

/// Checks each permission with the API server, and returns descriptions of the missing permissions. The result is empty
/// if the server does not support access reviews.
pub async fn missing(
    cluster: &Cluster,
    rights: &[Right],
    namespace: &str,
) -> Result<Vec<String>, ApiFailure> {
    let mut missing = Vec::new();
    for right in rights {
        let mut refused = Vec::new();
        for verb in right.verbs {
            let attributes = json!({
                "verb": verb, "group": right.group, "resource": right.resource,
                "namespace": if right.namespaced { namespace } else { "" },
            });
            match review(cluster, attributes).await {
                Ok(true) => {}
                Ok(false) => refused.push(*verb),
                Err(failure) if failure.code == Code::NotFound => return Ok(Vec::new()),
                Err(failure) => return Err(failure),
            }
        }
        if !refused.is_empty() {
            let mut text = format!("{} {}", refused.join("/"), right.full_resource());
            if right.namespaced {
                text.push_str(&format!(" in {namespace}"));
            }
            missing.push(text);
        }
    }
    Ok(missing)
}

/// Returns whether a SelfSubjectAccessReview allows these `resourceAttributes`. Fails with `not-found` if the server
/// does not support access reviews.
pub(crate) async fn review(cluster: &Cluster, attributes: Value) -> Result<bool, ApiFailure> {
    let reviews = Resource {
        group: "authorization.k8s.io".to_owned(),
        version: "v1".to_owned(),
        plural: "selfsubjectaccessreviews".to_owned(),
        ..Resource::default()
    };
    let review = json!({
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "spec": {"resourceAttributes": attributes},
    });
    // A review is never stored. `dryRun` makes that evident in the audit log, where it appears as a `create`.
    let request = Prepared::create(&reviews, "", review.to_string())?.dry_run();
    let response = transport::parse(request.series(), &cluster.send(&request).await?)?;
    Ok(response["status"]["allowed"] == true)
}
