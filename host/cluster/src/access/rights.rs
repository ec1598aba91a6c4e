//! Rights that the user of a command needs, asked for beforehand, so that all missing ones are named at once.

use serde_json::{Value, json};

use crate::{
    access::grant::{Grant, GrantError},
    api::{ApiFailure, Cluster, Code},
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Right {
    pub verbs: &'static [&'static str],
    /// Empty for the core group.
    pub group: &'static str,
    /// Plural.
    pub resource: &'static str,
    pub namespaced: bool,
}

impl Right {
    /// Takes its fields by position, so that a list of rights reads as a table.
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

/// The rights as grants of a session.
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

/// Asks the API server about every right, and returns the missing ones as texts for people. Empty if the server does
/// not know the question.
pub async fn missing(
    cluster: &Cluster,
    rights: &[Right],
    namespace: &str,
) -> Result<Vec<String>, ApiFailure> {
    let reviews = match cluster
        .kind("authorization.k8s.io/v1", "SelfSubjectAccessReview")
        .await
    {
        Err(failure) if failure.code == Code::NoSuchKind => return Ok(Vec::new()),
        reviews => reviews?,
    };
    let mut missing = Vec::new();
    for right in rights {
        let mut refused = Vec::new();
        for verb in right.verbs {
            let attributes = json!({
                "verb": verb, "group": right.group, "resource": right.resource,
                "namespace": if right.namespaced { namespace } else { "" },
            });
            let review = json!({
                "apiVersion": "authorization.k8s.io/v1",
                "kind": "SelfSubjectAccessReview",
                "spec": {"resourceAttributes": attributes},
            });
            let answer: Value = cluster.create(&reviews, "", &review).await?;
            if answer["status"]["allowed"] != true {
                refused.push(*verb);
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
