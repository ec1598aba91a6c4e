//! One method per API verb, with grant checks and retries.

use serde_json::Value;

use super::{
    Session,
    operation::{Change, Operation, Performed},
};
use crate::{
    access::grant::Verb,
    api::{
        ApiFailure, Code, DeleteOptions, ListBounds, Pages, PatchType, Resource, Scope, transport,
    },
};

impl Session {
    /// Performs the operation and returns the stored object, or null for a deletion.
    async fn change(&self, operation: &Operation) -> Result<Value, ApiFailure> {
        let Performed { series, result, .. } = self.perform(operation).await?;
        let body = result?;
        if operation.change == Change::Delete {
            return Ok(Value::Null);
        }
        transport::parse(&series, &body)
    }

    /// Creates an object with the run's label.
    pub async fn create(&self, manifest: &str) -> Result<Value, ApiFailure> {
        self.change(&Operation::of_manifest(Change::Create, manifest))
            .await
    }

    /// Performs a forced server-side apply. A new object gets the run label; an existing object that the run did not
    /// create does not.
    pub async fn apply(&self, manifest: &str) -> Result<Value, ApiFailure> {
        self.change(&Operation::of_manifest(Change::Apply, manifest))
            .await
    }

    pub async fn update(&self, manifest: &str) -> Result<Value, ApiFailure> {
        self.change(&Operation::of_manifest(Change::Update, manifest))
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
        let change = Change::Patch(patch_type);
        self.change(&Operation {
            subresource: subresource.to_owned(),
            body: patch.to_owned(),
            ..Operation::of_object(change, api_version, kind, namespace, name)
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
        let deletion = Operation::of_object(Change::Delete, api_version, kind, namespace, name);
        self.change(&deletion).await.map(drop)
    }

    /// Deletes the run's objects of a kind within the scope. An empty namespace means every namespace in which the run
    /// created that kind. Does not wait until the objects are gone.
    pub async fn delete_all(
        &self,
        api_version: &str,
        kind: &str,
        scope: &Scope,
    ) -> Result<(), ApiFailure> {
        let resource = self.resource(api_version, kind).await?;
        if resource.is("", "namespaces") {
            return Err(ApiFailure::invalid(
                "namespaces cannot be deleted by selector; delete them individually",
            ));
        }
        let namespaces = if resource.namespaced && scope.namespace.is_empty() {
            self.objects.lock().namespaces_of(&resource)
        } else {
            vec![scope.namespace.clone()]
        };
        let mut label_selector = self.run.selector();
        if !scope.label_selector.trim().is_empty() {
            label_selector = format!("{label_selector},{}", scope.label_selector);
        }
        for namespace in namespaces {
            self.allow(Verb::DeleteCollection, &resource, "", &namespace, "")?;
            let here = Scope::namespace(namespace)
                .labels(&label_selector)
                .fields(&scope.field_selector);
            let options = DeleteOptions::default();
            self.retried(|| self.cluster.delete_collection(&resource, &here, &options))
                .await?;
        }
        Ok(())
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
        self.allow(Verb::Get, &resource, "", namespace, name)?;
        self.stored(&resource, namespace, name).await
    }

    /// Like [`Self::get`], but returns `None` if the object does not exist.
    pub(crate) async fn find(
        &self,
        api_version: &str,
        kind: &str,
        namespace: &str,
        name: &str,
    ) -> Result<Option<Value>, ApiFailure> {
        match self.get(api_version, kind, namespace, name).await {
            Err(failure) if failure.code == Code::NotFound => Ok(None),
            found => found.map(Some),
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
        self.allow(Verb::List, &resource, "", &scope.namespace, "")?;
        self.retried(|| self.cluster.list(&resource, scope, ListBounds::default()))
            .await
    }

    /// Calls `visit` for each object, page by page and without a size limit. If the list's resource version expires,
    /// the list restarts and `visit` sees objects again.
    pub(crate) async fn for_each(
        &self,
        resource: &Resource,
        scope: &Scope,
        look: impl FnMut(&Value),
    ) -> Result<(), ApiFailure> {
        let pages = Pages::of_objects(resource, scope)?;
        self.for_each_of(pages, look).await
    }

    /// Like [`Self::for_each`], but fetches only the `metadata` of the objects.
    pub(crate) async fn for_each_metadata(
        &self,
        resource: &Resource,
        scope: &Scope,
        mut look: impl FnMut(&Value),
    ) -> Result<(), ApiFailure> {
        let pages = Pages::of_metadata(resource, scope)?;
        self.for_each_of(pages, |object| look(&object["metadata"]))
            .await
    }

    async fn for_each_of(
        &self,
        mut pages: Pages,
        mut look: impl FnMut(&Value),
    ) -> Result<(), ApiFailure> {
        while let Some(request) = pages.request() {
            let answer = self.retried(|| self.cluster.send(request)).await;
            pages.read(answer)?.iter().flatten().for_each(&mut look);
        }
        Ok(())
    }
}
