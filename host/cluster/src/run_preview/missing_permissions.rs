//! Finds the RBAC permissions that a run needs and the user lacks.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::authorization::v1::ResourceAttributes;

use super::{Inspector, Intents, describe_namespaces, intent::qualified_name};
use crate::{
    access::{grant::Verb, rbac_preflight},
    api::ApiFailure,
};

/// With more names than this, the check does not look for a rule with `resourceNames`.
const MAX_NAMES: usize = 16;
/// Maximum number of namespaces that are reviewed individually for a permission that the user lacks cluster-wide.
const MAX_NAMESPACES: usize = 50;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Permission {
    group: String,
    plural: String,
    subresource: String,
    verb: Verb,
}

/// Object names by namespace.
type Scopes<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

impl Inspector {
    /// Returns a description of each missing permission, such as `update configmaps in shop`. Fails with `not-found` if
    /// the server does not support access reviews.
    pub async fn missing_permissions(
        &mut self,
        intents: &Intents,
    ) -> Result<Vec<String>, ApiFailure> {
        let mut missing = Vec::new();
        for (permission, scopes) in self.required_permissions(intents).await? {
            if self.is_allowed(&permission, "", "").await? {
                continue;
            }
            let mut denied = Vec::new();
            for (&namespace, names) in scopes.iter().take(MAX_NAMESPACES) {
                if !self.is_allowed_in(&permission, namespace, names).await? {
                    denied.push(namespace);
                }
            }
            let resource = qualified_name(
                &permission.plural,
                &permission.subresource,
                &permission.group,
            );
            let request = format!("{} {resource}", permission.verb.as_str());
            if !denied.is_empty() {
                missing.push(format!("{request}{}", describe_namespaces(&denied)));
            }
            if scopes.len() > MAX_NAMESPACES {
                let unchecked = scopes.len() - MAX_NAMESPACES;
                missing.push(format!(
                    "{request} cluster-wide (checked individually in {MAX_NAMESPACES} namespaces; {} not checked)",
                    kperf_text::count(unchecked, "more namespace")
                ));
            }
        }
        Ok(missing)
    }

    async fn required_permissions<'a>(
        &mut self,
        intents: &'a Intents,
    ) -> Result<BTreeMap<Permission, Scopes<'a>>, ApiFailure> {
        let mut required: BTreeMap<Permission, Scopes<'a>> = BTreeMap::new();
        for (intent, targets) in &intents.groups {
            if targets.is_impersonated {
                continue;
            }
            // The kind is spelt either as in paths (`pods`) or as in manifests (`Pod`).
            let is_plural = !intent.kind.contains(char::is_uppercase);
            let (plural, is_namespaced) = if is_plural {
                (intent.kind.clone(), true)
            } else if let Some(resource) = self.resource(intent).await? {
                (resource.plural.clone(), resource.namespaced)
            } else {
                // The run may install the CRD first; until then the plural name is unknown.
                continue;
            };
            let permission = Permission {
                group: intent.group().to_owned(),
                plural,
                subresource: intent.subresource.clone(),
                verb: intent.verb,
            };
            let namespace = if is_namespaced {
                &*intent.namespace
            } else {
                ""
            };
            let scopes = required.entry(permission).or_default();
            let names = scopes.entry(namespace).or_default();
            names.extend(targets.names.keys().map(String::as_str));
            names.extend(targets.rule_names.iter().map(String::as_str));
        }
        Ok(required)
    }

    /// Returns whether the user has the permission in the whole namespace, or for each of the names. The caller has already
    /// checked the empty namespace, which stands for the whole cluster.
    async fn is_allowed_in(
        &self,
        permission: &Permission,
        namespace: &str,
        names: &BTreeSet<&str>,
    ) -> Result<bool, ApiFailure> {
        if !namespace.is_empty() && self.is_allowed(permission, namespace, "").await? {
            return Ok(true);
        }
        if !(1..=MAX_NAMES).contains(&names.len()) {
            return Ok(false);
        }
        for name in names {
            if !self.is_allowed(permission, namespace, name).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// An empty `namespace` stands for the whole cluster, and an empty `name` for all objects.
    async fn is_allowed(
        &self,
        permission: &Permission,
        namespace: &str,
        name: &str,
    ) -> Result<bool, ApiFailure> {
        // The API server authorizes a request for a namespace as if the namespace were in itself.
        let is_namespace = permission.group.is_empty() && permission.plural == "namespaces";
        let namespace = if is_namespace { name } else { namespace };
        let attributes = ResourceAttributes {
            verb: Some(permission.verb.as_str().to_owned()),
            group: Some(permission.group.clone()),
            resource: Some(permission.plural.clone()),
            subresource: Some(permission.subresource.clone()),
            namespace: Some(namespace.to_owned()),
            name: Some(name.to_owned()),
            ..ResourceAttributes::default()
        };
        self.query(rbac_preflight::review_access(&self.cluster, attributes))
            .await
    }
}
