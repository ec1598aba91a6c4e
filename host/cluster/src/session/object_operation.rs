//! A single operation on one object: authorised, labelled, sent with retries, and timed.
//!
//! ```text
//! prepare: authorise → label → dry run (outside the run's namespaces) → send → record timing
//! ```

mod build_request;
mod dry_run;

use std::{
    borrow::Cow,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use http::header::WARNING;
use kperf_engine::{StopSignal, warning_header::reports_unknown_field};
use serde::Deserialize;

use crate::{
    access::ledger::{Creations, Writer},
    api::{
        ApiFailure, Code, PatchType, PreparedRequest, Resource,
        retry::{Idempotent, RetryOutcome, with_retries},
    },
    object_tracking::request_timing::{RequestTiming, Write, fallback_uid},
    session::Session,
    session::pending_operations::PendingOperation,
    target::credentials::snapshot::WaitTimer,
};

/// Maximum number of retries after a conflict with another client's write. The API server uses the same number.
const MAX_CONFLICT_RETRIES: u32 = 5;
/// For volume changes, KubeVirt passes conflicts with its own controllers on to the client. Its clients make 15
/// attempts.
const MAX_VOLUME_CONFLICT_RETRIES: u32 = 14;

/// The type of an operation. All types except `Get` are writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperationType {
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
    pub op_type: OperationType,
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
    pub(crate) fn size_bytes(&self) -> usize {
        let Self {
            op_type: _,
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
    pub fn from_manifest(op_type: OperationType, manifest: impl Into<String>) -> Self {
        Self {
            body: manifest.into(),
            ..Self::for_object(op_type, "", "", "", "")
        }
    }

    /// Creates an operation without a body.
    pub fn for_object(
        op_type: OperationType,
        api_version: &str,
        kind: &str,
        namespace: &str,
        name: &str,
    ) -> Self {
        Self {
            op_type,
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
pub(crate) struct OperationOutcome {
    /// The series name used in reports.
    pub(crate) series: String,
    /// When the first attempt was sent.
    pub(crate) sent_at: Instant,
    /// When the last response was read.
    pub(crate) completed_at: Instant,
    /// The time between the two for which the request waited for renewed credentials.
    pub(crate) credential_wait: Duration,
    /// The server has accepted the write without one of its fields.
    pub(crate) has_dropped_field: bool,
    pub(crate) result: Result<Bytes, ApiFailure>,
}

#[derive(Default, Deserialize)]
struct StoredObject<'a> {
    #[serde(borrow, default)]
    metadata: StoredMetadata<'a>,
}

/// The response to a deletion that took effect immediately.
#[derive(Default, Deserialize)]
struct DeletionStatus<'a> {
    #[serde(borrow, default)]
    details: StoredMetadata<'a>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct StoredMetadata<'a> {
    #[serde(borrow)]
    name: Cow<'a, str>,
    #[serde(borrow)]
    namespace: Cow<'a, str>,
    #[serde(borrow)]
    uid: Cow<'a, str>,
    generation: u64,
}

/// The object in the response to a successful request.
#[derive(Clone, Debug, Default)]
pub struct WrittenObject {
    /// Derived from the name if the object has no UID, as in a tracker. Empty if the response has no object.
    pub uid: String,
    pub generation: u64,
}

impl WrittenObject {
    pub(super) fn from_response(body: &[u8]) -> Self {
        let StoredObject { metadata } = serde_json::from_slice(body).unwrap_or_default();
        Self {
            uid: match metadata.uid.is_empty() && !metadata.name.is_empty() {
                true => fallback_uid(&metadata.namespace, &metadata.name),
                false => metadata.uid.into_owned(),
            },
            generation: metadata.generation,
        }
    }
}

/// An operation that has been authorised and validated.
struct PreparedOperation {
    request: PreparedRequest,
    resource: Arc<Resource>,
    namespace: String,
    name: String,
    op_type: OperationType,
    idempotent: Idempotent,
    /// True if the request may create the object.
    may_create: bool,
    /// Whether the request has a resource version precondition, and so must be prepared again after a conflict.
    is_pinned: bool,
}

impl PreparedOperation {
    fn new(
        request: PreparedRequest,
        resource: Arc<Resource>,
        namespace: &str,
        name: &str,
        op_type: OperationType,
    ) -> Self {
        Self {
            request,
            resource,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            op_type,
            idempotent: Idempotent::Yes,
            may_create: false,
            is_pinned: false,
        }
    }
}

fn max_conflict_retries(operation: &Operation, prepared: &PreparedOperation) -> u32 {
    if matches!(&*operation.subresource, "addvolume" | "removevolume") {
        MAX_VOLUME_CONFLICT_RETRIES
    } else if prepared.is_pinned {
        MAX_CONFLICT_RETRIES
    } else {
        0
    }
}

impl Session {
    /// Performs an operation. Fails only if no request could be sent, for example because of a malformed manifest, an
    /// unknown kind or a missing grant. Such a failure does not appear in any report.
    ///
    /// Calls `on_send` with the name of the series before the first attempt, and `on_retry` with that name and the
    /// failure before each retry.
    pub(crate) async fn perform(
        &self,
        operation: &Operation,
        mut on_send: impl FnMut(&str),
        on_retry: impl Fn(&str, &ApiFailure),
    ) -> Result<OperationOutcome, ApiFailure> {
        let stop = self.stop();
        let mut conflict_retries = 0;
        loop {
            if stop.is_stopped() {
                return Err(ApiFailure::interrupted());
            }
            let prepared = tokio::select! {
                biased;
                () = stop.aborted() => return Err(ApiFailure::interrupted()),
                prepared = self.prepare(operation) => prepared?,
            };
            if conflict_retries == 0 {
                let object = (&*prepared.namespace, &*prepared.name);
                self.check_may_change(operation, &prepared.resource, object)
                    .await?;
                on_send(prepared.request.series());
            }
            let count_retry = |failure: &ApiFailure| {
                self.retries.add(&failure.class, 1);
                on_retry(prepared.request.series(), failure);
            };
            let outcome = self.execute(&prepared, count_retry).await;
            let max_retries = max_conflict_retries(operation, &prepared);
            match &outcome.result {
                Err(failure)
                    if failure.code == Code::Conflict && conflict_retries < max_retries =>
                {
                    count_retry(failure);
                }
                _ => return Ok(outcome),
            }
            conflict_retries += 1;
        }
    }

    /// Sends a prepared operation, and records its effects for the cleanup and the timings. An unmanaged session, which sends
    /// the host's own requests, records no objects.
    async fn execute(
        &self,
        prepared: &PreparedOperation,
        on_retry: impl Fn(&ApiFailure),
    ) -> OperationOutcome {
        let stop = self.stop();
        let records_creation = prepared.may_create && !self.is_unmanaged;
        if records_creation {
            // Record the object before sending, so that the cleanup searches for it even if the run ends during the
            // request.
            self.record_creation(&prepared.resource, &prepared.namespace, &prepared.name);
        }
        let sent_at = Instant::now();
        let credential_wait = WaitTimer::default();
        let pending = self.pending.insert(PendingOperation {
            resource: Arc::clone(&prepared.resource),
            op_type: prepared.op_type,
            may_create: prepared.may_create,
            started_at: sent_at,
            credential_wait: credential_wait.clone(),
        });
        let has_dropped_field = AtomicBool::new(false);
        let RetryOutcome {
            result,
            may_have_executed,
            ..
        } = tokio::select! {
            biased;
            () = stop.aborted() => RetryOutcome::interrupted(),
            outcome = credential_wait.time(self.send(prepared, stop, on_retry, &has_dropped_field)) => outcome,
        };
        let credential_wait = credential_wait.elapsed();
        let completed_at = Instant::now();
        drop(pending);
        let is_outcome_known = match &result {
            Ok(_) => true,
            Err(failure) => !may_have_executed && !failure.may_have_executed,
        };
        if let Ok(body) = &result
            && !self.is_unmanaged
        {
            let timing = RequestTiming {
                sent_ns: self.ns_since_start(sent_at + credential_wait),
                response_ns: self.ns_since_start(completed_at),
            };
            // In this order, an apply that creates the object does not also count as its update.
            self.record_write(prepared, body, timing);
            if records_creation {
                self.record_created(prepared, body, timing);
            }
        }
        if records_creation {
            self.record_creation_result(prepared, result.as_ref().err(), is_outcome_known);
        }
        if result.is_ok()
            && prepared.op_type == OperationType::Delete
            && prepared.resource.is("", "namespaces")
        {
            self.mark_namespace_terminating(&prepared.name);
        }
        OperationOutcome {
            series: prepared.request.series().to_owned(),
            sent_at,
            completed_at,
            credential_wait,
            has_dropped_field: has_dropped_field.load(Relaxed),
            result,
        }
    }

    /// Records the result of a request that may create an object. Without a known outcome, the creation stays pending.
    fn record_creation_result(
        &self,
        prepared: &PreparedOperation,
        failure: Option<&ApiFailure>,
        is_outcome_known: bool,
    ) {
        self.record_admission(
            &prepared.resource,
            (&prepared.namespace, &prepared.name),
            prepared.request.body(),
            failure,
        );
        let (resource, namespace) = (&prepared.resource, &prepared.namespace);
        let creations = match failure {
            None => Creations::Accepted,
            Some(_) if is_outcome_known => Creations::Rejected,
            Some(_) => Creations::Possible,
        };
        let ledger = self.gate.ledger();
        ledger.update(|ledger| ledger.record(Writer::Session, resource, namespace, creations));
        if is_outcome_known {
            self.objects
                .lock()
                .finish_creation(resource, namespace, &prepared.name);
        }
    }

    /// Sends the request with retries. A failure counts as a success if the object is already in the requested state.
    async fn send(
        &self,
        prepared: &PreparedOperation,
        stop: &StopSignal,
        on_retry: impl Fn(&ApiFailure),
        has_dropped_field: &AtomicBool,
    ) -> RetryOutcome<Bytes> {
        let series = prepared.request.series();
        // Of a run's requests, only those of the set-up need no grants. Requests for namespaces count as set-up too.
        let is_setup =
            !self.is_unmanaged && (!self.checks_grants || prepared.resource.is("", "namespaces"));
        let policy =
            if prepared.may_create && (is_setup || self.owns_namespace(&prepared.namespace)) {
                self.retry_policy.with_forbidden_retries()
            } else {
                self.retry_policy
            };
        let policy = self.retries.policy_for(series, policy);
        let mut outcome = with_retries(
            &policy,
            prepared.idempotent,
            stop,
            on_retry,
            || async move {
                let (headers, body) = self.cluster().send_with_headers(&prepared.request).await?;
                let mut warnings = headers.get_all(WARNING).into_iter();
                let is_dropped = warnings.any(|value| reports_unknown_field(value.as_bytes()));
                has_dropped_field.store(is_dropped, Relaxed);
                Ok(body)
            },
        )
        .await;
        match &outcome.result {
            Ok(_) => self.retries.on_success(series),
            Err(failure)
                if outcome.retries > 0 && policy.is_retryable(failure, prepared.idempotent) =>
            {
                self.retries.on_exhaustion(series);
            }
            Err(_) => {}
        }
        outcome.result = match outcome.result {
            Err(failure)
                if failure.code == Code::NotFound && prepared.op_type == OperationType::Delete =>
            {
                Ok(Bytes::new())
            }
            // An attempt whose response was lost may have created the object. In that case the object has the run
            // label.
            Err(failure)
                if failure.code == Code::AlreadyExists
                    && prepared.op_type == OperationType::Create
                    && outcome.may_have_executed =>
            {
                let object =
                    self.get_stored(&prepared.resource, &prepared.namespace, &prepared.name);
                match object.await {
                    Ok(object)
                        if self.is_unmanaged
                            || self.run().may_have_created(&object["metadata"]) =>
                    {
                        Ok(object.to_string().into())
                    }
                    _ => Err(failure),
                }
            }
            Err(failure) => Err(self.with_pod_security_hint(failure)),
            result => result,
        };
        outcome
    }

    fn record_write(&self, prepared: &PreparedOperation, body: &[u8], timing: RequestTiming) {
        let is_deletion = match prepared.op_type {
            OperationType::Create | OperationType::Get => return,
            OperationType::Delete => true,
            OperationType::Apply | OperationType::Update | OperationType::Patch(_) => false,
        };
        let StoredObject { metadata } = serde_json::from_slice(body).unwrap_or_default();
        let write = Write {
            timing,
            generation: metadata.generation,
        };
        let uid = if metadata.uid.is_empty() {
            let DeletionStatus { details } = serde_json::from_slice(body).unwrap_or_default();
            details.uid
        } else {
            metadata.uid
        };
        let (resource, namespace) = (&prepared.resource, &prepared.namespace);
        self.timings()
            .record_write(resource, namespace, &prepared.name, &uid, |writes| {
                if is_deletion {
                    writes.deleted.get_or_insert(write);
                } else {
                    writes.updated = Some(write);
                }
            });
    }

    fn record_created(&self, prepared: &PreparedOperation, body: &[u8], timing: RequestTiming) {
        let StoredObject { metadata } = serde_json::from_slice(body).unwrap_or_default();
        // A generated name is only available in the response.
        let name = match prepared.name.as_str() {
            "" => &*metadata.name,
            requested => requested,
        };
        if prepared.resource.is("", "namespaces") {
            self.add_owned_namespace(name, &metadata.uid);
        }
        self.allow_changes(&prepared.resource, &prepared.namespace, name);
        self.gate()
            .load_objects()
            .containers
            .add(&prepared.resource, name);
        let (resource, namespace) = (&prepared.resource, &prepared.namespace);
        self.timings()
            .record(resource, namespace, name, &metadata.uid, timing);
    }
}
