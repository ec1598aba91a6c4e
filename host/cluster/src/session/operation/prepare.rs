//! Converts an operation to a request: checks grants, sets labels, and validates what the server does not.

use std::sync::Arc;

use serde_json::Value;

use super::{Change, Operation, Ready};
use crate::{
    access::{grant::Verb, guarded, run::carry_host_labels},
    api::{
        ApiFailure, Code, DeleteOptions, Manifest, PatchType, Prepared, Resource, retry::Repeatable,
    },
    session::Session,
};

/// A PUT of these subresources replaces a part of the object. A PUT of any other may trigger an action.
const IDEMPOTENT_SUBRESOURCES: [&str; 6] = [
    "status",
    "scale",
    "finalize",
    "approval",
    "resize",
    "ephemeralcontainers",
];

impl Session {
    pub(super) async fn prepare(&self, operation: &Operation) -> Result<Ready, ApiFailure> {
        let has_manifest = matches!(
            operation.change,
            Change::Create | Change::Apply | Change::Update
        );
        if has_manifest && operation.subresource.is_empty() {
            let mut manifest = Manifest::parse(&operation.body)?;
            agree(operation, &manifest)?;
            let resource = self.resource(&manifest.api_version, &manifest.kind).await?;
            return match operation.change {
                Change::Create => self.prepare_create(resource, &mut manifest).await,
                Change::Apply => self.prepare_apply(resource, &mut manifest).await,
                _ => self.prepare_update(resource, &mut manifest).await,
            };
        }
        let resource = self
            .resource(&operation.api_version, &operation.kind)
            .await?;
        match operation.change {
            Change::Create | Change::Apply | Change::Update => {
                self.prepare_subresource(resource, operation).await
            }
            Change::Patch(patch_type) => self.prepare_patch(resource, operation, patch_type).await,
            Change::Delete => self.prepare_delete(resource, operation),
            Change::Get => self.prepare_get(resource, operation),
        }
    }

    async fn prepare_create(
        &self,
        resource: Arc<Resource>,
        manifest: &mut Manifest,
    ) -> Result<Ready, ApiFailure> {
        let (namespace, name) = (&manifest.namespace, &manifest.name);
        self.allow(Verb::Create, &resource, "", namespace, name)?;
        if !self.is_upkeep {
            self.run().label(&mut manifest.value);
            if resource.is("", "namespaces") {
                self.set_level(&mut manifest.value).await?;
            }
        }
        let prepared = Prepared::create(&resource, namespace, manifest.value.to_string())?;
        Ok(Ready {
            // A retry would create another object with a different generated name.
            repeatable: Repeatable::if_true(!name.is_empty()),
            creates: true,
            ..Ready::new(prepared, resource, namespace, name, Change::Create)
        })
    }

    /// Sets the host labels in the manifest of an object that may already exist: the run label inside the run's
    /// namespaces, and the object's current host labels elsewhere. Returns the current object if it is outside the
    /// run's namespaces.
    async fn set_labels(
        &self,
        resource: &Resource,
        manifest: &mut Manifest,
    ) -> Result<Option<Value>, ApiFailure> {
        if self.is_upkeep {
            return Ok(None);
        }
        if self.owns_namespace(&manifest.namespace) {
            self.run().label(&mut manifest.value);
            return Ok(None);
        }
        let (namespace, name) = (&manifest.namespace, &manifest.name);
        let before = self.stored(resource, namespace, name).await?;
        carry_host_labels(&before, &mut manifest.value);
        Ok(Some(before))
    }

    async fn prepare_apply(
        &self,
        resource: Arc<Resource>,
        manifest: &mut Manifest,
    ) -> Result<Ready, ApiFailure> {
        let (namespace, name) = (manifest.namespace.clone(), manifest.name.clone());
        self.allow(Verb::Patch, &resource, "", &namespace, &name)?;
        let before = match self.set_labels(&resource, manifest).await {
            Err(failure) if failure.code == Code::NotFound => {
                return self.prepare_create(resource, manifest).await;
            }
            before => before?,
        };
        let body = manifest.value.to_string();
        let prepared = Prepared::apply(&resource, &namespace, &name, body)?;
        let ready = Ready {
            creates: before.is_none(),
            ..Ready::new(prepared, resource, &namespace, &name, Change::Apply)
        };
        self.dry_run_if_guarded(ready, before).await
    }

    async fn prepare_update(
        &self,
        resource: Arc<Resource>,
        manifest: &mut Manifest,
    ) -> Result<Ready, ApiFailure> {
        let (namespace, name) = (manifest.namespace.clone(), manifest.name.clone());
        self.allow(Verb::Update, &resource, "", &namespace, &name)?;
        let before = self.set_labels(&resource, manifest).await?;
        let body = manifest.value.to_string();
        let prepared = Prepared::update(&resource, &namespace, &name, "", body)?;
        let ready = Ready::new(prepared, resource, &namespace, &name, Change::Update);
        self.dry_run_if_guarded(ready, before).await
    }

    /// Prepares a request for a subresource such as `eviction`, `scale` or `status`.
    async fn prepare_subresource(
        &self,
        resource: Arc<Resource>,
        operation: &Operation,
    ) -> Result<Ready, ApiFailure> {
        let (namespace, name) = (&operation.namespace, &operation.name);
        let subresource = &operation.subresource;
        let verb = match operation.change {
            Change::Create => Verb::Create,
            Change::Update => Verb::Update,
            _ => {
                return Err(ApiFailure::invalid(
                    "server-side apply is not supported for subresources; use create, update or patch",
                ));
            }
        };
        self.allow(verb, &resource, subresource, namespace, name)?;
        let body = checked_json("manifest", &operation.body)?;
        let prepared = match verb {
            Verb::Create => {
                Prepared::create_subresource(&resource, namespace, name, subresource, body)?
            }
            _ => Prepared::update(&resource, namespace, name, subresource, body)?,
        };
        let ready = Ready {
            // The effect of repeating the request, such as a second eviction or VM restart, is unknown.
            repeatable: Repeatable::if_true(
                verb == Verb::Update && IDEMPOTENT_SUBRESOURCES.contains(&subresource.as_str()),
            ),
            ..Ready::new(prepared, resource, namespace, name, operation.change)
        };
        self.dry_run_if_guarded(ready, None).await
    }

    async fn prepare_patch(
        &self,
        resource: Arc<Resource>,
        operation: &Operation,
        patch_type: PatchType,
    ) -> Result<Ready, ApiFailure> {
        let (namespace, name) = (&operation.namespace, &operation.name);
        let subresource = &operation.subresource;
        self.allow(Verb::Patch, &resource, subresource, namespace, name)?;
        let body = checked_json("patch", &operation.body)?;
        let prepared = Prepared::patch(&resource, namespace, name, subresource, patch_type, body)?;
        let ready = Ready {
            // JSON Patch operations that append to a list are not idempotent.
            repeatable: Repeatable::if_true(patch_type != PatchType::Json),
            ..Ready::new(prepared, resource, namespace, name, operation.change)
        };
        self.dry_run_if_guarded(ready, None).await
    }

    /// Validates a write with a dry run if it may touch protected metadata, unless the object is in one of the run's
    /// namespaces. `before` is the current object, if known.
    async fn dry_run_if_guarded(
        &self,
        ready: Ready,
        before: Option<Value>,
    ) -> Result<Ready, ApiFailure> {
        // Changing a namespace's labels can remove its Pod Security level.
        let may_touch = || {
            ready.resource.is("", "namespaces")
                || guarded::found_in(ready.prepared.body()).is_some()
        };
        if self.is_upkeep || self.owns_namespace(&ready.namespace) || !may_touch() {
            return Ok(ready);
        }
        let before = match before {
            Some(before) => before,
            None => {
                self.stored(&ready.resource, &ready.namespace, &ready.name)
                    .await?
            }
        };
        self.dry_run(ready, &before).await
    }

    fn prepare_delete(
        &self,
        resource: Arc<Resource>,
        operation: &Operation,
    ) -> Result<Ready, ApiFailure> {
        let (namespace, name) = (&operation.namespace, &operation.name);
        self.allow(Verb::Delete, &resource, "", namespace, name)?;
        let options = DeleteOptions {
            uid: if resource.is("", "namespaces") {
                self.own_namespace_uid(name)
            } else {
                None
            },
            ..DeleteOptions::parse(&operation.body)?
        };
        let prepared = Prepared::delete(&resource, namespace, name, &options)?;
        let ready = Ready::new(prepared, resource, namespace, name, Change::Delete);
        Ok(ready)
    }

    fn prepare_get(
        &self,
        resource: Arc<Resource>,
        operation: &Operation,
    ) -> Result<Ready, ApiFailure> {
        let (namespace, name) = (&operation.namespace, &operation.name);
        self.allow(Verb::Get, &resource, "", namespace, name)?;
        let prepared = Prepared::get(&resource, namespace, name)?;
        Ok(Ready::new(prepared, resource, namespace, name, Change::Get))
    }
}

/// Parses and re-serialises JSON, because parsers disagree about duplicate keys.
fn checked_json(what: &str, text: &str) -> Result<String, ApiFailure> {
    let parsed: Value = serde_json::from_str(text)
        .map_err(|error| ApiFailure::invalid(format!("{what} is not valid JSON: {error}")))?;
    Ok(parsed.to_string())
}

/// Rejects an operation that names a different object than its manifest.
fn agree(operation: &Operation, manifest: &Manifest) -> Result<(), ApiFailure> {
    for (field, said, carried) in [
        ("apiVersion", &operation.api_version, &manifest.api_version),
        ("kind", &operation.kind, &manifest.kind),
        (
            "metadata.namespace",
            &operation.namespace,
            &manifest.namespace,
        ),
        ("metadata.name", &operation.name, &manifest.name),
    ] {
        if !said.is_empty() && said != carried {
            return Err(ApiFailure::invalid(format!(
                "the operation specifies {said:?}, but its manifest's {field} is {carried:?}"
            )));
        }
    }
    Ok(())
}
