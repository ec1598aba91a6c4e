//! Checks the RBAC permissions that a command needs in advance, so that all missing permissions are reported together.

use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};

use crate::{
    access::grant::{Grant, GrantError, Request},
    api::{
        ApiFailure, Cluster, Code, PreparedRequest, Resource, transport,
        typed_objects::IntoJson as _,
    },
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Permission {
    pub verbs: &'static [&'static str],
    /// Empty for the core group.
    pub group: &'static str,
    /// The plural resource name.
    pub resource: &'static str,
    pub namespaced: bool,
}

impl Permission {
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

    /// A permission in one namespace.
    pub const fn in_namespace(
        verbs: &'static [&'static str],
        group: &'static str,
        resource: &'static str,
    ) -> Self {
        Self::new(verbs, group, resource, true)
    }

    /// A permission for a cluster-scoped resource, or in all namespaces.
    pub const fn cluster_wide(
        verbs: &'static [&'static str],
        group: &'static str,
        resource: &'static str,
    ) -> Self {
        Self::new(verbs, group, resource, false)
    }

    /// `pods` or `roles.rbac.authorization.k8s.io`.
    fn qualified_resource(&self) -> String {
        if self.group.is_empty() {
            self.resource.to_owned()
        } else {
            format!("{}.{}", self.resource, self.group)
        }
    }
}

/// Converts the permissions to grants for a session.
pub fn to_grants(permissions: &[Permission], namespace: &str) -> Result<Vec<Grant>, GrantError> {
    permissions
        .iter()
        .map(|permission| {
            let mut text = format!(
                "{}:{}",
                permission.verbs.join(","),
                permission.qualified_resource()
            );
            if permission.namespaced {
                text.push_str(&format!("@{namespace}"));
            }
            text.parse()
        })
        .collect()
}

/// Checks each permission with the API server, and returns descriptions of the missing permissions. The result is empty
/// if the server does not support access reviews.
pub async fn find_missing(
    cluster: &Cluster,
    permissions: &[Permission],
    namespace: &str,
) -> Result<Vec<String>, ApiFailure> {
    let mut missing = Vec::new();
    for permission in permissions {
        let mut denied_verbs = Vec::new();
        for verb in permission.verbs {
            let namespace = if permission.namespaced { namespace } else { "" };
            let attributes = ResourceAttributes {
                verb: Some((*verb).to_owned()),
                group: Some(permission.group.to_owned()),
                resource: Some(permission.resource.to_owned()),
                namespace: Some(namespace.to_owned()),
                ..ResourceAttributes::default()
            };
            match review_access(cluster, attributes).await {
                Ok(true) => {}
                Ok(false) => denied_verbs.push(*verb),
                Err(failure) if failure.code == Code::NotFound => return Ok(Vec::new()),
                Err(failure) => return Err(failure),
            }
        }
        if !denied_verbs.is_empty() {
            let mut text = format!(
                "{} {}",
                denied_verbs.join("/"),
                permission.qualified_resource()
            );
            if permission.namespaced {
                text.push_str(&format!(" in {namespace}"));
            }
            missing.push(text);
        }
    }
    Ok(missing)
}

/// Returns whether the user may send this request.
pub async fn review_request(cluster: &Cluster, request: Request<'_>) -> Result<bool, ApiFailure> {
    let attributes = ResourceAttributes {
        verb: Some(request.verb.as_str().to_owned()),
        group: Some(request.group.to_owned()),
        resource: Some(request.resource.to_owned()),
        subresource: Some(request.subresource.to_owned()),
        namespace: request.namespace.map(str::to_owned),
        name: request.name.map(str::to_owned),
        ..ResourceAttributes::default()
    };
    review_access(cluster, attributes).await
}

/// Returns whether a SelfSubjectAccessReview allows these `resourceAttributes`. Fails with `not-found` if the server
/// does not support access reviews.
pub(crate) async fn review_access(
    cluster: &Cluster,
    attributes: ResourceAttributes,
) -> Result<bool, ApiFailure> {
    let reviews = Resource {
        group: "authorization.k8s.io".to_owned(),
        version: "v1".to_owned(),
        plural: "selfsubjectaccessreviews".to_owned(),
        ..Resource::default()
    };
    let review = SelfSubjectAccessReview {
        spec: SelfSubjectAccessReviewSpec {
            resource_attributes: Some(attributes),
            ..SelfSubjectAccessReviewSpec::default()
        },
        ..SelfSubjectAccessReview::default()
    }
    .into_json();
    // A review is never stored. `dryRun` makes that evident in the audit log, where it appears as a `create`.
    let request = PreparedRequest::create(&reviews, "", review.to_string())?.dry_run();
    let response = transport::parse_json(request.series(), &cluster.send(&request).await?)?;
    Ok(response["status"]["allowed"] == true)
}
