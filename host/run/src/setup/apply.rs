//! Creates the namespace and the objects of a set-up, in order. The session records them for its cleanup.

use std::{sync::Arc, time::Duration};

use anyhow::anyhow;
use futures_util::{StreamExt as _, stream};
use kperf_cluster::{
    Operation, OperationType, SETUP_LABEL, Session,
    access::ledger::Creations,
    add_label,
    api::{ApiFailure, Code, Resource, backoff::Backoff},
    session::{
        bulk::{BulkOptions, BulkOutcome, perform_all},
        cleanup::{Orphans, is_inaccessible, may_adopt},
    },
};
use kperf_formats::missing_samples::is_built_in_group;
use kperf_input::common_keys::Readiness;
use kperf_process::exit_code::{Exit, ExitError};
use serde_json::Value;
use tokio::{sync::OnceCell, time::Instant};

use super::{
    EXISTING_OBJECT_HINT, Programs, Setup, Step,
    object_template::{CRD_KIND, ObjectTemplate, served_resources},
    readiness::{self, condition},
};
use crate::output::live_progress::StepProgress;

const CRD_API_VERSION: &str = "apiextensions.k8s.io/v1";
const MAX_IN_FLIGHT: u32 = 50;
const CRD_TIMEOUT: Duration = Duration::from_secs(60);
/// A new RoleBinding may need this time to reach every API server.
const BINDING_DELAY: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const READY_BACKOFF: Backoff = Backoff::new(Duration::from_millis(25), Duration::from_millis(500));
/// Without a `Ready` condition, any status makes a custom resource ready, so a frequent poll would accept a partial first status.
const FIRST_STATUS_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How often the cause of a delay is diagnosed, and the timeout of a diagnosis.
const DIAGNOSIS_INTERVAL: Duration = Duration::from_secs(5);
/// For this long after a CRD is established, kube-apiserver delays the creation of each of its objects by two seconds.
const NEW_CRD_PERIOD: Duration = Duration::from_secs(5);

/// Receives the progress of a set-up.
pub trait SetupListener: Sync {
    /// `done` and `total` count the objects of the whole set-up. Both are 0 for a wait.
    fn on_progress(&self, status: &str, done: u64, total: u64);
    /// Called once for all existing copies of a manifest.
    fn on_existing_object(&self, message: String);
    /// Called for each manifest, even if the creation has failed.
    fn on_created(&self, _options: &BulkOptions, _outcome: &BulkOutcome) {}
}

impl SetupListener for StepProgress {
    fn on_progress(&self, status: &str, done: u64, total: u64) {
        match total {
            0 => self.set_status(status.to_owned()),
            _ => self.set_count(status, done, total),
        }
    }

    fn on_existing_object(&self, message: String) {
        self.print_message(&format!("setup: {message}"));
    }
}

impl Setup {
    /// Applies the set-up. After an error, the caller must still clean up the session.
    pub async fn apply(
        &self,
        session: &Session,
        is_simulator: bool,
        programs: &Programs,
        listener: &dyn SetupListener,
    ) -> Result<(), ExitError> {
        let Some(namespace) = self.namespace() else {
            return Ok(());
        };
        if self.enforces_baseline {
            session.gate().enforce_baseline();
        }
        if self.defaults_to_baseline {
            session.gate().default_to_baseline();
        }
        self.preflight(session).await?;
        session.expect_unlabelled_updates(self.existing_namespace());
        if !self.namespace_exists {
            // A plugin may use this namespace, so its grants decide the Pod Security level.
            self.create_namespace(session, namespace).await?;
        }
        // The user wrote the set-up, so it needs no grants.
        let session = &Arc::new(session.without_grant_checks().with_strict_fields());
        let mut crds_settled_at = Instant::now();
        let total: u64 = self.templates().map(|template| template.count).sum();
        let mut done = 0;
        for (position, step) in self.steps.iter().enumerate() {
            match step {
                Step::Wait(duration) => {
                    let seconds = kperf_text::seconds(duration.as_secs_f64());
                    listener.on_progress(&format!("setup: waiting {seconds}"), 0, 0);
                    session.sleep(*duration).await.map_err(at("setup"))?;
                }
                Step::Start(program) => programs.start(&program.name, session, listener).await?,
                Step::WaitUntilReady {
                    steps,
                    readiness,
                    timeout,
                } => {
                    let started = Instant::now();
                    let steps = self.steps.get(steps.clone()).unwrap_or_default();
                    let mut templates: Vec<_> = steps.iter().filter_map(Step::template).collect();
                    // Check Jobs first: a failed Job may keep the other objects from becoming ready.
                    templates.sort_by_key(|template| template.first().kind != "Job");
                    for template in templates {
                        let ready = wait_until_ready(
                            session,
                            template,
                            readiness,
                            (started, *timeout),
                            listener,
                        );
                        ready.await.map_err(at(template.location()))?;
                    }
                }
                Step::Create { entry, template } => {
                    let created = create(
                        session,
                        self.options.phase(*entry + 1),
                        template,
                        &|manifest| {
                            add_label(manifest, SETUP_LABEL, &position.to_string());
                            programs.redirect_webhooks(manifest);
                        },
                        namespace,
                        (done, total),
                        listener,
                    )
                    .await;
                    done += template.count;
                    let created = created.map_err(at(template.location()))?;
                    if created > 0 && template.first().kind == CRD_KIND && !is_simulator {
                        crds_settled_at = Instant::now() + NEW_CRD_PERIOD;
                    }
                }
            }
        }
        let remaining = crds_settled_at.saturating_duration_since(Instant::now());
        if !remaining.is_zero() {
            listener.on_progress(
                "setup: waiting until new CRDs are served without delay",
                0,
                0,
            );
        }
        session.sleep(remaining).await.map_err(at("setup"))
    }

    /// Rejects a kind that the server does not serve and that no earlier step defines. If the server only stands in for the
    /// target, the built-in API groups that it lacks are not checked.
    pub async fn check_kinds(&self, session: &Session, is_stand_in: bool) -> Result<(), ExitError> {
        let mut defined: Vec<Resource> = Vec::new();
        // An operator that is ready may have installed CRDs.
        let steps = self
            .steps
            .iter()
            .take_while(|step| !matches!(step, Step::WaitUntilReady { .. } | Step::Start(_)));
        for template in steps.filter_map(Step::template) {
            let (version, kind) = (&template.first().api_version, &template.first().kind);
            let is_defined = defined
                .iter()
                .any(|resource| resource.kind == *kind && resource.api_version() == *version);
            let is_skipped =
                is_defined || is_stand_in && lacks_built_in_group(session, version).await;
            if !is_skipped {
                let resource = session.resource(version, kind).await;
                resource.map_err(at(template.location()))?;
            }
            defined.extend(template.defined_kinds());
        }
        Ok(())
    }

    /// Rejects a workload that would adopt an existing object, and then scale or delete it.
    async fn check_selectors(&self, session: &Session) -> Result<(), ExitError> {
        let new_namespace = self.namespace().filter(|_| !self.namespace_exists);
        let namespaced = Resource {
            namespaced: true,
            ..Resource::default()
        };
        let mut orphans = Orphans::default();
        for template in self.templates() {
            let first = template.first();
            let (group, _) = first.api_version.split_once('/').unwrap_or_default();
            if !may_adopt(group, &first.kind) {
                continue;
            }
            for manifest in (0..template.count).map(|index| template.render_for(&namespaced, index))
            {
                if manifest["metadata"]["namespace"].as_str() == new_namespace {
                    continue;
                }
                let adopted = orphans.find_adopted_by(session.cluster(), &manifest).await;
                if let Some(object) = adopted.map_err(at(template.location()))? {
                    let message = kperf_text::line(&format!(
                        "{} {} would adopt an existing object: {object}; put `$run` into its selector and its pod labels",
                        first.kind,
                        name(&manifest)
                    ));
                    return Err(at(template.location())(ApiFailure::new(
                        Code::Invalid,
                        message,
                    )));
                }
            }
        }
        Ok(())
    }

    /// Checks the kinds, the selectors and the namespace of `--namespace`. Changes nothing.
    pub async fn preflight(&self, session: &Session) -> Result<(), ExitError> {
        let is_stand_in = false;
        self.check_kinds(session, is_stand_in).await?;
        self.check_selectors(session).await?;
        let Some(name) = self.existing_namespace() else {
            return Ok(());
        };
        let flag = kperf_text::flag("--namespace", name);
        if !has_access(session, name).await.map_err(at(&flag))? {
            let ledger = session.gate().ledger();
            ledger.update(|ledger| ledger.record_namespace(name, Creations::Rejected));
        }
        Ok(())
    }

    async fn create_namespace(&self, session: &Session, name: &str) -> Result<(), ExitError> {
        // A manifest for the run's namespace can give it labels.
        let template = self
            .templates()
            .find(|template| template.first().kind == "Namespace" && template.first().name == name);
        let cluster_scoped = Resource::default();
        let created = match template.map(|template| template.render_for(&cluster_scoped, 0)) {
            Some(manifest) => {
                let session = session.with_strict_fields();
                session.create(&manifest.to_string()).await.map(drop)
            }
            None => session.create_namespace(name, &[]).await,
        };
        created.map_err(|mut failure| {
            if failure.code == Code::Forbidden {
                let hint =
                    "; to run in an existing namespace, use `kperf-host run --namespace NAME`";
                failure.message.push_str(hint);
            }
            at("cannot create the run's namespace")(failure)
        })
    }
}

async fn lacks_built_in_group(session: &Session, api_version: &str) -> bool {
    let (group, _) = api_version.split_once('/').unwrap_or_default();
    // A group without a dot may be a typo.
    if !group.contains('.') || !is_built_in_group(group) {
        return false;
    }
    let served = session.cluster().resources().await;
    served.is_ok_and(|served| served.iter().all(|resource| resource.group != group))
}

/// Returns false if the user is permitted neither to get the namespace nor to use any kind in it. Fails if it does not exist.
async fn has_access(session: &Session, namespace: &str) -> Result<bool, ApiFailure> {
    let session = session.without_grant_checks();
    match session.get("v1", "Namespace", "", namespace).await {
        // A tenant may be unable to get its own namespace.
        Err(failure) if failure.code == Code::Forbidden => {}
        result => return result.map(|_| true),
    }
    for delay in [Duration::ZERO, BINDING_DELAY] {
        session.sleep(delay).await?;
        if !is_inaccessible(session.cluster(), session.run(), namespace).await {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Creates the objects of a template, and returns their number. Existing namespaces and CRDs are used as they are.
/// `complete` makes the last changes to each manifest. `done` and `total` count the objects of the whole set-up.
async fn create(
    session: &Arc<Session>,
    phase: String,
    template: &ObjectTemplate,
    complete: &(dyn Fn(&mut Value) + Sync),
    run_namespace: &str,
    (done, total): (u64, u64),
    listener: &dyn SetupListener,
) -> Result<u64, ApiFailure> {
    let first = template.first();
    let resource = session.resource(&first.api_version, &first.kind).await?;
    let is_crd = first.kind == CRD_KIND;
    let indices = copies_to_create(session, template, &resource, run_namespace, listener).await?;
    let count = indices.len() as u64;
    let options = BulkOptions {
        name: phase,
        rate_per_sec: template.rate_per_sec,
        burst: 1,
        in_flight: MAX_IN_FLIGHT,
        scheduled: false,
        stop_on_failure: true,
    };
    let operations = indices.into_iter().map(|index| {
        let mut manifest = template.render_for(&resource, index);
        complete(&mut manifest);
        Operation::from_manifest(OperationType::Create, manifest.to_string())
    });
    let on_progress = |created: u64, _: u64| {
        listener.on_progress("setup: creating objects", done + created, total)
    };
    let outcome = perform_all(session, &options, operations, &on_progress).await?;
    listener.on_created(&options, &outcome);
    if let Some(mut failure) = outcome.error {
        if failure.code == Code::AlreadyExists {
            failure.message.extend(["; ", EXISTING_OBJECT_HINT]);
        }
        return Err(failure);
    }
    if is_crd {
        for index in 0..template.count {
            wait_until_served(session, &template.render(index)).await?;
        }
    }
    Ok(count)
}

/// Returns the indices of all copies but the run's namespace, and the namespaces and CRDs that already exist.
async fn copies_to_create(
    session: &Session,
    template: &ObjectTemplate,
    resource: &Resource,
    run_namespace: &str,
    listener: &dyn SetupListener,
) -> Result<Vec<u64>, ApiFailure> {
    let (kind, is_namespace) = (&template.first().kind, resource.is("", "namespaces"));
    if !is_namespace && kind != CRD_KIND {
        return Ok(Vec::from_iter(0..template.count));
    }
    let copies: Vec<u64> = (0..template.count)
        .filter(|index| !is_namespace || name(&template.render(*index)) != run_namespace)
        .collect();
    let check = |index: u64| async move {
        let manifest = template.render(index);
        let is_existing = exists(session, resource, &manifest).await;
        (index, manifest, is_existing)
    };
    let mut checks = stream::iter(copies)
        .map(check)
        .buffered(MAX_IN_FLIGHT as usize);
    let (mut indices, mut existing) = (Vec::new(), Vec::new());
    while let Some((index, manifest, is_existing)) = checks.next().await {
        if is_existing? {
            existing.push(kperf_text::line(name(&manifest)));
        } else {
            indices.push(index);
        }
    }
    match existing.as_slice() {
        [] => {}
        [name] => listener.on_existing_object(format!(
            "{kind} {name} already exists; it is used unchanged, and is not deleted"
        )),
        names => listener.on_existing_object(format!(
            "{} of {} {} already exist; they are used unchanged, and are not deleted",
            names.len(),
            template.count,
            if is_namespace { "namespaces" } else { "CRDs" }
        )),
    }
    Ok(indices)
}

async fn wait_until_ready(
    session: &Session,
    template: &ObjectTemplate,
    readiness: &Readiness,
    (started, timeout): (Instant, Duration),
    listener: &dyn SetupListener,
) -> Result<(), ApiFailure> {
    let (version, kind) = (&template.first().api_version, &template.first().kind);
    let resource = session.resource(version, kind).await?;
    let has_status = OnceCell::new();
    let awaits_status = || has_status.get_or_init(|| is_custom_with_status(session, &resource));
    for index in 0..template.count {
        let manifest = template.render_for(&resource, index);
        let (namespace, name) = (
            manifest["metadata"]["namespace"]
                .as_str()
                .unwrap_or_default(),
            name(&manifest),
        );
        let awaits_job = resource.is("batch", "jobs") && readiness::awaits_completion(readiness);
        let expires = awaits_job && manifest["spec"]["ttlSecondsAfterFinished"].is_number();
        let (mut cause, mut diagnosed_at) = (String::new(), Instant::now());
        for attempt in 1.. {
            let object = match session.get(version, kind, namespace, name).await {
                // The TTL controller has deleted the finished Job.
                Err(failure) if failure.code == Code::NotFound && expires => break,
                object => object?,
            };
            let reason = match readiness::check(readiness, &object) {
                Err(reason) => reason,
                Ok(()) if readiness::lacks_status(readiness, &object) && *awaits_status().await => {
                    readiness::NO_STATUS.to_owned()
                }
                Ok(()) => break,
            };
            let job_failure = readiness::job_failure(&object).filter(|_| awaits_job);
            let is_late = started.elapsed() >= timeout;
            if is_late || job_failure.is_some() || diagnosed_at.elapsed() >= DIAGNOSIS_INTERVAL {
                (cause, diagnosed_at) = (find_cause(session, &object).await?, Instant::now());
            }
            if let Some(details) = job_failure {
                let message = kperf_text::line(&format!("Job {name} failed{details}{cause}"));
                return Err(ApiFailure::new(Code::Failed, message));
            }
            let status = kperf_text::line(&format!("{kind} {name} is not ready: {reason}{cause}"));
            if is_late {
                let seconds = kperf_text::seconds(timeout.as_secs_f64());
                return Err(ApiFailure::new(
                    Code::Timeout,
                    format!("after the `timeout` of {seconds}, {status}"),
                ));
            }
            listener.on_progress(&format!("setup: {status}"), 0, 0);
            let delay = match has_status.get() {
                Some(true) => FIRST_STATUS_POLL_INTERVAL,
                _ => READY_BACKOFF.delay_after(attempt),
            };
            session.sleep(delay).await?;
        }
    }
    Ok(())
}

/// Returns true for a custom resource whose CRD has the subresource `status`.
async fn is_custom_with_status(session: &Session, resource: &Resource) -> bool {
    let group = &resource.group;
    if !group.contains('.') || resource.subresources.iter().all(|name| name != "status") {
        return false;
    }
    // Some groups below `k8s.io`, such as that of the Gateway API, consist of CRDs.
    let crd = format!("{}.{group}", resource.plural);
    !is_built_in_group(group)
        || session
            .get(CRD_API_VERSION, CRD_KIND, "", &crd)
            .await
            .is_ok()
}

/// Returns `; CAUSE` for an object that is not ready, or an empty string if the cause is unknown.
async fn find_cause(session: &Session, object: &Value) -> Result<String, ApiFailure> {
    let problem = tokio::select! {
        problem = session.diagnose_unready(object) => problem,
        slept = session.sleep(DIAGNOSIS_INTERVAL) => slept.map(|()| None)?,
    };
    Ok(problem.map_or_else(String::new, |problem| format!("; {problem}")))
}

/// Returns whether a namespace or a CRD exists.
async fn exists(
    session: &Session,
    resource: &Resource,
    manifest: &Value,
) -> Result<bool, ApiFailure> {
    let (version, name) = (resource.api_version(), name(manifest));
    if name.is_empty() {
        return Ok(false);
    }
    match session.get(&version, &resource.kind, "", name).await {
        Ok(object) if object["metadata"]["deletionTimestamp"].is_null() => {
            check_versions(manifest, &object).map(|()| true)
        }
        Ok(_) => Err(ApiFailure::new(
            Code::Conflict,
            format!(
                "{} {name:?} is terminating; retry when it is deleted",
                resource.kind
            ),
        )),
        Err(failure) if failure.code == Code::NotFound => Ok(false),
        // A tenant may be unable to get CRDs, but discovery shows their kinds.
        Err(failure) if failure.code == Code::Forbidden => {
            Ok(resource.kind == CRD_KIND && is_served(session, manifest).await?)
        }
        Err(failure) => Err(failure),
    }
}

/// Fails if an existing CRD does not serve all versions of its manifest.
fn check_versions(manifest: &Value, existing: &Value) -> Result<(), ApiFailure> {
    let [required, served]: [Vec<String>; 2] = [manifest, existing].map(|definition| {
        served_resources(definition)
            .into_iter()
            .map(|resource| resource.version)
            .collect()
    });
    if required.iter().all(|version| served.contains(version)) {
        return Ok(());
    }
    let message = format!(
        "the existing {CRD_KIND} {:?} serves the versions {served:?}, but the manifest has {required:?}; \
         upgrade the CRD, or remove it from the set-up",
        name(manifest)
    );
    Err(ApiFailure::new(Code::Invalid, message))
}

async fn wait_until_served(session: &Session, definition: &Value) -> Result<(), ApiFailure> {
    let deadline = Instant::now() + CRD_TIMEOUT;
    while !(is_established(session, definition).await? && is_served(session, definition).await?) {
        if Instant::now() >= deadline {
            let message = format!(
                "the versions of {CRD_KIND} {:?} are not served after {} s; check its `spec.versions` and its status",
                name(definition),
                CRD_TIMEOUT.as_secs()
            );
            return Err(ApiFailure::new(Code::Timeout, message));
        }
        session.sleep(POLL_INTERVAL).await?;
    }
    Ok(())
}

/// Fails if the CRD's names conflict with another CRD. Returns true if the user is not permitted to get the CRD.
async fn is_established(session: &Session, definition: &Value) -> Result<bool, ApiFailure> {
    let stored = match session
        .get(CRD_API_VERSION, CRD_KIND, "", name(definition))
        .await
    {
        Err(failure) if failure.code == Code::Forbidden => return Ok(true),
        stored => stored?,
    };
    if condition(&stored, "Established")["status"] == "True" {
        return Ok(true);
    }
    match condition(&stored, "NamesAccepted") {
        conflict if conflict["status"] == "False" => Err(ApiFailure::new(
            Code::Invalid,
            format!(
                "the server rejects the names of the CRD: {}",
                conflict["message"]
            ),
        )),
        _ => Ok(false),
    }
}

async fn is_served(session: &Session, definition: &Value) -> Result<bool, ApiFailure> {
    for resource in served_resources(definition) {
        match session
            .resource(&resource.api_version(), &resource.kind)
            .await
        {
            Ok(_) => {}
            Err(failure) if failure.code == Code::NoSuchKind => return Ok(false),
            Err(failure) => return Err(failure),
        }
    }
    Ok(true)
}

pub(super) fn name(manifest: &Value) -> &str {
    manifest["metadata"]["name"].as_str().unwrap_or_default()
}

/// Converts a failure to an error that starts with `location`.
pub(super) fn at(location: &str) -> impl Fn(ApiFailure) -> ExitError {
    move |failure| {
        let exit = match failure.code {
            Code::Interrupted => {
                let error = anyhow!("interrupted during the set-up; nothing was measured");
                return Exit::Interrupted.with_error(error);
            }
            Code::AlreadyExists | Code::Invalid | Code::NoSuchKind | Code::NotFound => Exit::Usage,
            Code::Forbidden | Code::Unauthorized | Code::Unreachable => Exit::Target,
            _ => Exit::Failure,
        };
        let message = format!("{location}: {failure}");
        exit.with_error(anyhow::Error::new(failure).context(message))
    }
}
