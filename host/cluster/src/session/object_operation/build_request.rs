//! Converts an operation to a request: checks grants, sets labels, and validates what the server does not.
//!
//! An *unmanaged* session sends the host's own requests, which get no labels and no dry run. The *host labels* are the labels
//! by which kperf-host finds objects to delete, such as the run label.

use std::sync::Arc;

use serde_json::Value;

use super::{Operation, OperationType, PreparedOperation};
use crate::{
    access::{grant::Verb, protected_metadata, run_id::copy_host_labels},
    api::{
        ApiFailure, Code, DeleteOptions, Manifest, PatchType, PreparedRequest, Resource,
        retry::Idempotent,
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
    pub(super) async fn prepare(
        &self,
        operation: &Operation,
    ) -> Result<PreparedOperation, ApiFailure> {
        let has_manifest = matches!(
            operation.op_type,
            OperationType::Create | OperationType::Apply | OperationType::Update
        );
        if has_manifest && operation.subresource.is_empty() {
            let mut manifest = Manifest::parse(&operation.body)?;
            check_matches_manifest(operation, &manifest)?;
            let resource = self.resource(&manifest.api_version, &manifest.kind).await?;
            return match operation.op_type {
                OperationType::Create => self.prepare_create(resource, &mut manifest).await,
                OperationType::Apply => self.prepare_apply(resource, &mut manifest).await,
                _ => self.prepare_update(resource, &mut manifest).await,
            };
        }
        let resource = self
            .resource(&operation.api_version, &operation.kind)
            .await?;
        match operation.op_type {
            OperationType::Create | OperationType::Apply | OperationType::Update => {
                self.prepare_subresource(resource, operation).await
            }
            OperationType::Patch(patch_type) => {
                self.prepare_patch(resource, operation, patch_type).await
            }
            OperationType::Delete => self.prepare_delete(resource, operation),
            OperationType::Get => self.prepare_get(resource, operation),
        }
    }

    async fn prepare_create(
        &self,
        resource: Arc<Resource>,
        manifest: &mut Manifest,
    ) -> Result<PreparedOperation, ApiFailure> {
        let (namespace, name) = (&manifest.namespace, &manifest.name);
        self.authorize_resource(Verb::Create, &resource, "", namespace, name)?;
        if !self.is_unmanaged {
            self.run().add_label(&mut manifest.value);
            if resource.is("", "namespaces") {
                self.set_pod_security_level(&mut manifest.value).await?;
            }
        }
        let mut request =
            PreparedRequest::create(&resource, namespace, manifest.value.to_string())?;
        if self.has_strict_fields {
            request = request.with_strict_fields();
        }
        Ok(PreparedOperation {
            // A retry would create another object with a different generated name.
            idempotent: Idempotent::from_bool(!name.is_empty()),
            may_create: true,
            ..PreparedOperation::new(request, resource, namespace, name, OperationType::Create)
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
        if self.is_unmanaged {
            return Ok(None);
        }
        if self.owns_namespace(&manifest.namespace) {
            self.run().add_label(&mut manifest.value);
            return Ok(None);
        }
        let (namespace, name) = (&manifest.namespace, &manifest.name);
        let before = self.get_stored(resource, namespace, name).await?;
        copy_host_labels(&before, &mut manifest.value);
        Ok(Some(before))
    }

    async fn prepare_apply(
        &self,
        resource: Arc<Resource>,
        manifest: &mut Manifest,
    ) -> Result<PreparedOperation, ApiFailure> {
        let (namespace, name) = (manifest.namespace.clone(), manifest.name.clone());
        self.authorize_resource(Verb::Patch, &resource, "", &namespace, &name)?;
        // Outside the run's namespaces, a missing object is created instead, which gives it the run label.
        let before = match self.set_labels(&resource, manifest).await {
            Err(failure) if failure.code == Code::NotFound => {
                return self.prepare_create(resource, manifest).await;
            }
            before => before?,
        };
        let body = manifest.value.to_string();
        let request = PreparedRequest::apply(&resource, &namespace, &name, body)?;
        let prepared = PreparedOperation {
            may_create: before.is_none(),
            ..PreparedOperation::new(request, resource, &namespace, &name, OperationType::Apply)
        };
        self.dry_run_if_protected(prepared, before).await
    }

    async fn prepare_update(
        &self,
        resource: Arc<Resource>,
        manifest: &mut Manifest,
    ) -> Result<PreparedOperation, ApiFailure> {
        let (namespace, name) = (manifest.namespace.clone(), manifest.name.clone());
        self.authorize_resource(Verb::Update, &resource, "", &namespace, &name)?;
        let before = self.set_labels(&resource, manifest).await?;
        let body = manifest.value.to_string();
        let request = PreparedRequest::update(&resource, &namespace, &name, "", body)?;
        let prepared =
            PreparedOperation::new(request, resource, &namespace, &name, OperationType::Update);
        self.dry_run_if_protected(prepared, before).await
    }

    /// Prepares a request for a subresource such as `eviction`, `scale` or `status`.
    async fn prepare_subresource(
        &self,
        resource: Arc<Resource>,
        operation: &Operation,
    ) -> Result<PreparedOperation, ApiFailure> {
        let (namespace, name) = (&operation.namespace, &operation.name);
        let subresource = &operation.subresource;
        let verb = match operation.op_type {
            OperationType::Create => Verb::Create,
            OperationType::Update => Verb::Update,
            _ => {
                return Err(ApiFailure::invalid(
                    "server-side apply is not supported for subresources; use create, update or patch",
                ));
            }
        };
        self.authorize_resource(verb, &resource, subresource, namespace, name)?;
        let body = normalize_json("manifest", &operation.body)?;
        let request = match verb {
            Verb::Create => {
                PreparedRequest::create_subresource(&resource, namespace, name, subresource, body)?
            }
            _ => PreparedRequest::update(&resource, namespace, name, subresource, body)?,
        };
        let prepared = PreparedOperation {
            // The effect of repeating the request, such as a second eviction or VM restart, is unknown.
            idempotent: Idempotent::from_bool(
                verb == Verb::Update && IDEMPOTENT_SUBRESOURCES.contains(&subresource.as_str()),
            ),
            ..PreparedOperation::new(request, resource, namespace, name, operation.op_type)
        };
        self.dry_run_if_protected(prepared, None).await
    }

    async fn prepare_patch(
        &self,
        resource: Arc<Resource>,
        operation: &Operation,
        patch_type: PatchType,
    ) -> Result<PreparedOperation, ApiFailure> {
        let (namespace, name) = (&operation.namespace, &operation.name);
        let subresource = &operation.subresource;
        self.authorize_resource(Verb::Patch, &resource, subresource, namespace, name)?;
        let body = normalize_json("patch", &operation.body)?;
        let request =
            PreparedRequest::patch(&resource, namespace, name, subresource, patch_type, body)?;
        let prepared = PreparedOperation {
            // JSON Patch operations that append to a list are not idempotent.
            idempotent: Idempotent::from_bool(patch_type != PatchType::Json),
            ..PreparedOperation::new(request, resource, namespace, name, operation.op_type)
        };
        self.dry_run_if_protected(prepared, None).await
    }

    /// Validates a write with a dry run if it may touch protected metadata, unless the object is in one of the run's
    /// namespaces. `before` is the current object, if known.
    async fn dry_run_if_protected(
        &self,
        prepared: PreparedOperation,
        before: Option<Value>,
    ) -> Result<PreparedOperation, ApiFailure> {
        // Changing a namespace's labels can remove its Pod Security level.
        let may_touch_protected = || {
            prepared.resource.is("", "namespaces")
                || protected_metadata::find_in_json(prepared.request.body()).is_some()
        };
        if self.is_unmanaged || self.owns_namespace(&prepared.namespace) || !may_touch_protected() {
            return Ok(prepared);
        }
        let before = match before {
            Some(before) => before,
            None => {
                self.get_stored(&prepared.resource, &prepared.namespace, &prepared.name)
                    .await?
            }
        };
        self.dry_run(prepared, &before).await
    }

    fn prepare_delete(
        &self,
        resource: Arc<Resource>,
        operation: &Operation,
    ) -> Result<PreparedOperation, ApiFailure> {
        let (namespace, name) = (&operation.namespace, &operation.name);
        self.authorize_resource(Verb::Delete, &resource, "", namespace, name)?;
        let options = DeleteOptions {
            uid: if resource.is("", "namespaces") {
                self.owned_namespace_uid(name)
            } else {
                None
            },
            ..DeleteOptions::parse(&operation.body)?
        };
        let request = PreparedRequest::delete(&resource, namespace, name, &options)?;
        let prepared =
            PreparedOperation::new(request, resource, namespace, name, OperationType::Delete);
        Ok(prepared)
    }

    fn prepare_get(
        &self,
        resource: Arc<Resource>,
        operation: &Operation,
    ) -> Result<PreparedOperation, ApiFailure> {
        let (namespace, name) = (&operation.namespace, &operation.name);
        self.authorize_resource(Verb::Get, &resource, "", namespace, name)?;
        let request = PreparedRequest::get(&resource, namespace, name)?;
        Ok(PreparedOperation::new(
            request,
            resource,
            namespace,
            name,
            OperationType::Get,
        ))
    }
}

/// Parses and re-serialises JSON, because parsers disagree about duplicate keys.
fn normalize_json(description: &str, text: &str) -> Result<String, ApiFailure> {
    let parsed: Value = serde_json::from_str(text).map_err(|error| {
        ApiFailure::invalid(format!("{description} is not valid JSON: {error}"))
    })?;
    Ok(parsed.to_string())
}

/// Rejects an operation that names a different object than its manifest.
fn check_matches_manifest(operation: &Operation, manifest: &Manifest) -> Result<(), ApiFailure> {
    for (field, in_operation, in_manifest) in [
        ("apiVersion", &operation.api_version, &manifest.api_version),
        ("kind", &operation.kind, &manifest.kind),
        (
            "metadata.namespace",
            &operation.namespace,
            &manifest.namespace,
        ),
        ("metadata.name", &operation.name, &manifest.name),
    ] {
        if !in_operation.is_empty() && in_operation != in_manifest {
            return Err(ApiFailure::invalid(format!(
                "{field} is {in_manifest:?} in the manifest, but {in_operation:?} in the operation; the two must match"
            )));
        }
    }
    Ok(())
}
