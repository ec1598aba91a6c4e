//! One method per API verb, with grant checks and retries.

use std::sync::Arc;

use serde_json::Value;

use super::{
    Session,
    cleanup::{ListedObject, delete_each},
    object_operation::{Operation, OperationOutcome, OperationType},
};
use crate::{
    access::{grant::Verb, ledger::Writer},
    api::{
        ApiFailure, Code, DeleteOptions, ListLimits, Pager, PatchType, Resource, Scope, transport,
    },
};

impl Session {
    /// Performs the operation and returns the stored object, or null for a deletion.
    async fn perform_and_parse(&self, operation: &Operation) -> Result<Value, ApiFailure> {
        let OperationOutcome { series, result, .. } =
            self.perform(operation, |_| {}, |_, _| {}).await?;
        let body = result?;
        if operation.op_type == OperationType::Delete {
            return Ok(Value::Null);
        }
        transport::parse_json(&series, &body)
    }

    /// Creates an object with the run's label.
    pub async fn create(&self, manifest: &str) -> Result<Value, ApiFailure> {
        self.perform_and_parse(&Operation::from_manifest(OperationType::Create, manifest))
            .await
    }

    /// Performs a forced server-side apply. A new object gets the run label; an existing object that the run did not
    /// create does not.
    pub async fn apply(&self, manifest: &str) -> Result<Value, ApiFailure> {
        self.perform_and_parse(&Operation::from_manifest(OperationType::Apply, manifest))
            .await
    }

    pub async fn update(&self, manifest: &str) -> Result<Value, ApiFailure> {
        self.perform_and_parse(&Operation::from_manifest(OperationType::Update, manifest))
            .await
    }

    /// `subresource` is empty for the object itself.
    #[allow(
        clippy::too_many_arguments,
        reason = "each argument is a part of the request"
    )]
    pub async fn patch(
        &self,
        api_version: &str,
        kind: &str,
        namespace: &str,
        name: &str,
        subresource: &str,
        patch_type: PatchType,
        patch: &str,
    ) -> Result<Value, ApiFailure> {
        let op_type = OperationType::Patch(patch_type);
        self.perform_and_parse(&Operation {
            subresource: subresource.to_owned(),
            body: patch.to_owned(),
            ..Operation::for_object(op_type, api_version, kind, namespace, name)
        })
        .await
    }

    /// Also succeeds if the object does not exist.
    pub async fn delete(
        &self,
        api_version: &str,
        kind: &str,
        namespace: &str,
        name: &str,
    ) -> Result<(), ApiFailure> {
        let deletion =
            Operation::for_object(OperationType::Delete, api_version, kind, namespace, name);
        self.perform_and_parse(&deletion).await.map(drop)
    }

    /// Deletes the run's objects of a kind within the scope. An empty namespace means every namespace in which the run
    /// created that kind. Does not wait until the objects are gone. Returns the number of delete requests.
    pub async fn delete_all(
        &self,
        api_version: &str,
        kind: &str,
        scope: &Scope,
    ) -> Result<u64, ApiFailure> {
        let resource = self.resource(api_version, kind).await?;
        if resource.is("", "namespaces") {
            return Err(ApiFailure::invalid(
                "namespaces cannot be deleted by selector; delete them individually",
            ));
        }
        let namespaces = if resource.namespaced && scope.namespace.is_empty() {
            (self.gate.ledger().read().entries_of(Writer::Session))
                .filter(|entry| entry.resource.is(&resource.group, &resource.plural))
                .map(|entry| entry.namespace.to_owned())
                .collect()
        } else {
            vec![scope.namespace.clone()]
        };
        let mut label_selector = self.run.selector();
        if !scope.label_selector.trim().is_empty() {
            label_selector = format!("{label_selector},{}", scope.label_selector);
        }
        let mut requests = 0;
        for namespace in namespaces {
            self.authorize_resource(Verb::DeleteCollection, &resource, "", &namespace, "")?;
            let namespace_scope = Scope::namespace(namespace)
                .labels(&label_selector)
                .fields(&scope.field_selector);
            if self.owns_namespace(&namespace_scope.namespace) {
                let options = DeleteOptions::default();
                self.retry(|| {
                    self.cluster
                        .delete_collection(&resource, &namespace_scope, &options)
                })
                .await?;
                requests += 1;
            } else {
                requests += self.delete_created(&resource, &namespace_scope).await?;
            }
        }
        Ok(requests)
    }

    /// Deletes by name, because a selector would also match the objects to which a controller has copied the run label.
    async fn delete_created(
        &self,
        resource: &Arc<Resource>,
        scope: &Scope,
    ) -> Result<u64, ApiFailure> {
        let mut objects = Vec::new();
        self.for_each_metadata(resource, scope, |metadata| {
            let is_recorded = self
                .objects
                .lock()
                .creation_ns(resource, metadata)
                .is_some();
            if is_recorded || self.run.may_have_created(metadata) {
                objects.push(ListedObject::new(&self.run, metadata));
            }
        })
        .await?;
        let options = DeleteOptions::default();
        self.retry(|| {
            delete_each(
                &self.cluster,
                &self.run,
                resource,
                objects.clone(),
                &options,
            )
        })
        .await?;
        Ok(objects.len() as u64)
    }

    /// `namespace` is empty for cluster-scoped kinds.
    pub async fn get(
        &self,
        api_version: &str,
        kind: &str,
        namespace: &str,
        name: &str,
    ) -> Result<Value, ApiFailure> {
        let resource = self.resource(api_version, kind).await?;
        self.authorize_resource(Verb::Get, &resource, "", namespace, name)?;
        self.get_stored(&resource, namespace, name).await
    }

    /// Like [`Self::get`], but returns `None` if the object does not exist.
    pub(crate) async fn get_opt(
        &self,
        api_version: &str,
        kind: &str,
        namespace: &str,
        name: &str,
    ) -> Result<Option<Value>, ApiFailure> {
        match self.get(api_version, kind, namespace, name).await {
            Err(failure) if failure.code == Code::NotFound => Ok(None),
            result => result.map(Some),
        }
    }

    /// Lists all pages. Fails with `too-large` if the result exceeds the default [`ListLimits`].
    pub async fn list(
        &self,
        api_version: &str,
        kind: &str,
        scope: &Scope,
    ) -> Result<Vec<Value>, ApiFailure> {
        let resource = self.resource(api_version, kind).await?;
        self.authorize_resource(Verb::List, &resource, "", &scope.namespace, "")?;
        self.retry(|| self.cluster.list(&resource, scope, ListLimits::default()))
            .await
    }

    /// Calls `visit` for each object, page by page and without a size limit. If the list's resource version expires,
    /// the list restarts and `visit` sees objects again.
    pub(crate) async fn for_each(
        &self,
        resource: &Resource,
        scope: &Scope,
        visit: impl FnMut(&Value),
    ) -> Result<(), ApiFailure> {
        let pager = Pager::for_objects(resource, scope)?;
        self.for_each_in_pages(pager, visit).await
    }

    /// Like [`Self::for_each`], but fetches only the `metadata` of the objects.
    pub(crate) async fn for_each_metadata(
        &self,
        resource: &Resource,
        scope: &Scope,
        mut visit: impl FnMut(&Value),
    ) -> Result<(), ApiFailure> {
        let pager = Pager::for_metadata(resource, scope)?;
        self.for_each_in_pages(pager, |object| visit(&object["metadata"]))
            .await
    }

    async fn for_each_in_pages(
        &self,
        mut pager: Pager,
        mut visit: impl FnMut(&Value),
    ) -> Result<(), ApiFailure> {
        while let Some(request) = pager.next_request() {
            let response = self.retry(|| self.cluster.send(request)).await;
            pager
                .read_page(response)?
                .iter()
                .flatten()
                .for_each(&mut visit);
        }
        Ok(())
    }
}
