//! A single operation on one object: authorised, labelled, sent with retries, and timed.
//!
//! ```text
//! prepare: authorise → label → dry run (outside the run's namespaces) → send → record timing
//! ```

mod dry_run;
mod prepare;

use std::{borrow::Cow, sync::Arc, time::Instant};

use bytes::Bytes;
use kperf_load::Stop;
use serde::Deserialize;

use crate::{
    api::{
        ApiFailure, Code, PatchType, Prepared, Resource,
        retry::{Repeatable, Tried, with_retries},
    },
    session::Session,
    track::stamps::Stamp,
};

/// Maximum number of retries after a conflict with another client's write. The API server uses the same number.
const OVERTAKEN: u32 = 5;
/// For volume changes, KubeVirt passes conflicts with its own controllers on to the client. Its clients make 15
/// attempts.
const VOLUME_OVERTAKEN: u32 = 14;

/// The type of an operation. All types except `Get` are writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Fails if the object exists.
    Create,
    /// A forced server-side apply.
    Apply,
    /// Replaces the whole object.
    Update,
    Patch(PatchType),
    /// Also succeeds if the object does not exist.
    Delete,
    Get,
}

/// One request for one object. If `body` is a manifest, the kind, namespace and name may be empty; if set, they must
/// match the manifest. For a subresource they are taken from these fields, because its body may be of a different kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    pub change: Change,
    /// For example `apps/v1`.
    pub api_version: String,
    pub kind: String,
    /// Empty for cluster-scoped kinds.
    pub namespace: String,
    pub name: String,
    /// For `Create`, `Update` and `Patch`; empty for the object itself.
    pub subresource: String,
    /// The manifest or patch as JSON. For `Delete`, the options (see [`DeleteOptions::parse`]); empty for `Get`.
    ///
    /// [`DeleteOptions::parse`]: crate::api::DeleteOptions::parse
    pub body: String,
}

impl Operation {
    /// Returns the total size of all strings, because a plugin can make any of them large.
    pub(crate) fn text_bytes(&self) -> usize {
        let Self {
            change: _,
            api_version,
            kind,
            namespace,
            name,
            subresource,
            body,
        } = self;
        let texts = [api_version, kind, namespace, name, subresource, body];
        texts.into_iter().map(String::len).sum()
    }

    /// Creates an operation whose kind, namespace and name come from its manifest.
    pub fn of_manifest(change: Change, manifest: impl Into<String>) -> Self {
        Self {
            body: manifest.into(),
            ..Self::of_object(change, "", "", "", "")
        }
    }

    /// Creates an operation without a body.
    pub fn of_object(
        change: Change,
        api_version: &str,
        kind: &str,
        namespace: &str,
        name: &str,
    ) -> Self {
        Self {
            change,
            api_version: api_version.to_owned(),
            kind: kind.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            subresource: String::new(),
            body: String::new(),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Performed {
    /// The series name used in reports.
    pub(crate) series: String,
    /// When the first attempt was sent.
    pub(crate) sent: Instant,
    /// When the last response was read.
    pub(crate) answered: Instant,
    pub(crate) retries: u32,
    pub(crate) result: Result<Bytes, ApiFailure>,
}

#[derive(Default, Deserialize)]
struct Stored<'a> {
    #[serde(borrow, default)]
    metadata: StoredMetadata<'a>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct StoredMetadata<'a> {
    #[serde(borrow)]
    name: Cow<'a, str>,
    #[serde(borrow)]
    uid: Cow<'a, str>,
}

/// An operation that has been authorised and validated.
struct Ready {
    prepared: Prepared,
    resource: Arc<Resource>,
    namespace: String,
    name: String,
    change: Change,
    repeatable: Repeatable,
    /// True if the request may create the object.
    creates: bool,
    /// Whether the request has a resource version precondition, and so must be prepared again after a conflict.
    is_pinned: bool,
}

impl Ready {
    fn new(
        prepared: Prepared,
        resource: Arc<Resource>,
        namespace: &str,
        name: &str,
        change: Change,
    ) -> Self {
        Self {
            prepared,
            resource,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            change,
            repeatable: Repeatable::Yes,
            creates: false,
            is_pinned: false,
        }
    }
}

impl Session {
    /// Performs an operation. Fails only if no request could be sent, for example because of a malformed manifest, an
    /// unknown kind or a missing grant. Such a failure does not appear in any report.
    pub(crate) async fn perform(&self, operation: &Operation) -> Result<Performed, ApiFailure> {
        let stop = self.stop();
        let mut overtaken = 0;
        let is_of_volume = matches!(&*operation.subresource, "addvolume" | "removevolume");
        loop {
            if stop.is_stopped() {
                return Err(ApiFailure::interrupted());
            }
            let ready = tokio::select! {
                biased;
                () = stop.aborted() => return Err(ApiFailure::interrupted()),
                ready = self.prepare(operation) => ready?,
            };
            let mut performed = self.carry_out(&ready).await;
            let most = match (is_of_volume, ready.is_pinned) {
                (true, _) => VOLUME_OVERTAKEN,
                (_, true) => OVERTAKEN,
                _ => 0,
            };
            let is_overtaken =
                matches!(&performed.result, Err(failure) if failure.code == Code::Conflict);
            if !is_overtaken || overtaken >= most {
                performed.retries += overtaken;
                return Ok(performed);
            }
            overtaken += 1;
            self.retries.add("http/409", 1);
        }
    }

    async fn carry_out(&self, ready: &Ready) -> Performed {
        let stop = self.stop();
        let is_kept = ready.creates && !self.is_upkeep;
        if is_kept {
            // Record the object before sending, so that the cleanup searches for it even if the run ends during the
            // request.
            self.record(&ready.resource, &ready.namespace, &ready.name);
        }
        let sent = Instant::now();
        let Tried {
            result,
            retries,
            may_have_happened,
        } = tokio::select! {
            biased;
            () = stop.aborted() => Tried::interrupted(),
            tried = self.send(ready, stop) => tried,
        };
        let answered = Instant::now();
        let is_answered = match &result {
            Ok(_) => true,
            Err(failure) => !may_have_happened && !failure.may_have_happened,
        };
        if let Ok(body) = &result
            && is_kept
        {
            self.note_created(ready, body, sent, answered);
        }
        if is_kept && is_answered {
            let (resource, namespace) = (&ready.resource, &ready.namespace);
            self.objects.lock().answer(resource, namespace, &ready.name);
        }
        if result.is_ok() && ready.change == Change::Delete && ready.resource.is("", "namespaces") {
            self.let_namespace_go(&ready.name);
        }
        Performed {
            series: ready.prepared.series().to_owned(),
            sent,
            answered,
            retries,
            result,
        }
    }

    async fn send(&self, ready: &Ready, stop: &Stop) -> Tried<Bytes> {
        let series = ready.prepared.series();
        let limits = if ready.creates && self.owns_namespace(&ready.namespace) {
            self.limits.in_new_namespace()
        } else {
            self.limits
        };
        let limits = self.retries.limits_for(series, limits);
        let count = |failure: &ApiFailure| self.retries.add(&failure.class, 1);
        let mut tried = with_retries(&limits, ready.repeatable, stop, count, || {
            self.cluster().send(&ready.prepared)
        })
        .await;
        match &tried.result {
            Ok(_) => self.retries.on_success(series),
            Err(failure) if tried.retries > 0 && limits.is_retryable(failure, ready.repeatable) => {
                self.retries.on_exhaustion(series);
            }
            Err(_) => {}
        }
        tried.result = match tried.result {
            Err(failure) if failure.code == Code::NotFound && ready.change == Change::Delete => {
                Ok(Bytes::new())
            }
            // An attempt whose response was lost may have created the object. In that case the object has the run
            // label.
            Err(failure)
                if failure.code == Code::AlreadyExists
                    && ready.change == Change::Create
                    && tried.may_have_happened =>
            {
                let object = self.stored(&ready.resource, &ready.namespace, &ready.name);
                match object.await {
                    Ok(object) if self.is_upkeep || self.run().owns(&object["metadata"]) => {
                        Ok(object.to_string().into())
                    }
                    _ => Err(failure),
                }
            }
            Err(failure) => Err(self.with_level_hint(failure)),
            done => done,
        };
        tried
    }

    fn note_created(&self, ready: &Ready, body: &[u8], sent: Instant, answered: Instant) {
        let Stored { metadata } = serde_json::from_slice(body).unwrap_or_default();
        // A generated name is only available in the response.
        let name = match ready.name.as_str() {
            "" => &*metadata.name,
            given => given,
        };
        if ready.resource.is("", "namespaces") {
            self.own_namespace(name, &metadata.uid);
        }
        let stamp = Stamp {
            sent_ns: self.ns_at(sent),
            answered_ns: self.ns_at(answered),
        };
        let (resource, namespace) = (&ready.resource, &ready.namespace);
        self.stamps()
            .put(resource, namespace, name, &metadata.uid, stamp);
    }
}
