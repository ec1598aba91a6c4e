//! Creates the namespace and the objects of a set-up, in order. The session records them for its cleanup.

use std::{sync::Arc, time::Duration};

use anyhow::anyhow;
use kperf_cluster::{
    Operation, OperationType, Session,
    api::{ApiFailure, Code, Resource},
    session::bulk::{BulkOptions, perform_all},
};
use serde_json::Value;
use tokio::time::Instant;

use super::{
    Setup, Step,
    object_template::{CRD_KIND, ObjectTemplate, served_resources},
};
use crate::{
    output::live_progress::StepProgress,
    process::exit_code::{Exit, ExitError},
};

const CRD_API_VERSION: &str = "apiextensions.k8s.io/v1";
const MAX_IN_FLIGHT: u32 = 50;
const CRD_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// For this long after a CRD is established, kube-apiserver delays the creation of each of its objects by two seconds.
const NEW_CRD_PERIOD: Duration = Duration::from_secs(5);

impl Setup {
    /// Applies the set-up. After an error, the caller must still clean up the session.
    pub async fn apply(
        &self,
        session: &Arc<Session>,
        is_simulator: bool,
        progress: &StepProgress,
    ) -> Result<(), ExitError> {
        let Some(namespace) = self.namespace() else {
            return Ok(());
        };
        if self.enforces_baseline {
            session.gate().enforce_baseline();
        }
        self.check_kinds(session).await?;
        self.provide_namespace(session, namespace).await?;
        let mut settled_at = Instant::now();
        for step in &self.steps {
            match step {
                Step::Wait(duration) => {
                    let seconds = kperf_text::seconds(duration.as_secs_f64());
                    progress.set_status(format!("setup: waiting {seconds}"));
                    sleep(session, *duration).await.map_err(at("setup"))?;
                }
                Step::Create(template) => {
                    let created = create(session, template, namespace, progress).await;
                    let created = created.map_err(at(&template.location))?;
                    if created > 0 && template.first().kind == CRD_KIND && !is_simulator {
                        settled_at = Instant::now() + NEW_CRD_PERIOD;
                    }
                }
            }
        }
        let remaining = settled_at.saturating_duration_since(Instant::now());
        if !remaining.is_zero() {
            progress
                .set_status("setup: waiting until new CRDs are served without delay".to_owned());
        }
        sleep(session, remaining).await.map_err(at("setup"))
    }

    /// Rejects a kind that the server does not serve and that no earlier step defines.
    async fn check_kinds(&self, session: &Session) -> Result<(), ExitError> {
        let mut defined: Vec<Resource> = Vec::new();
        for template in self.templates() {
            let (version, kind) = (&template.first().api_version, &template.first().kind);
            let is_defined = defined
                .iter()
                .any(|resource| resource.kind == *kind && resource.api_version() == *version);
            if !is_defined {
                let resource = session.resource(version, kind).await;
                resource.map_err(at(&template.location))?;
            }
            defined.extend(template.defined_kinds());
        }
        Ok(())
    }

    async fn provide_namespace(&self, session: &Session, name: &str) -> Result<(), ExitError> {
        if self.namespace_exists {
            return match session.get("v1", "Namespace", "", name).await {
                // A tenant may be unable to get its own namespace.
                Err(failure) if failure.code != Code::Forbidden => {
                    Err(at(&kperf_text::flag("--namespace", name))(failure))
                }
                _ => Ok(()),
            };
        }
        // A manifest for the run's namespace can give it labels.
        let mut manifests = self.templates().map(ObjectTemplate::first);
        let manifest = manifests.find(|first| first.kind == "Namespace" && first.name == name);
        let created = match manifest {
            Some(manifest) => session.create(&manifest.value.to_string()).await.map(drop),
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

/// Creates the objects of a template, and returns their number. Existing namespaces and CRDs are used as they are.
async fn create(
    session: &Arc<Session>,
    template: &ObjectTemplate,
    run_namespace: &str,
    progress: &StepProgress,
) -> Result<u64, ApiFailure> {
    let first = template.first();
    let resource = session.resource(&first.api_version, &first.kind).await?;
    let is_crd = first.kind == CRD_KIND;
    let mut indices: Vec<u64> = Vec::new();
    for index in 0..template.count {
        if is_crd || resource.is("", "namespaces") {
            let manifest = template.render(index);
            if !is_crd && name(&manifest) == run_namespace {
                continue;
            }
            if exists(session, &resource, &manifest).await? {
                let (kind, name) = (&first.kind, kperf_text::line(name(&manifest)));
                progress.print_message(&format!(
                    "setup: {kind} {name} already exists; it is used unchanged, and is not deleted"
                ));
                continue;
            }
        }
        indices.push(index);
    }
    let total = indices.len() as u64;
    let options = BulkOptions {
        name: "setup".to_owned(),
        rate_per_sec: template.rate_per_sec,
        burst: 1,
        in_flight: MAX_IN_FLIGHT,
        scheduled: false,
        stop_on_failure: true,
    };
    let operations = indices.into_iter().map(|index| {
        let manifest = template.render_for(&resource, index);
        Operation::from_manifest(OperationType::Create, manifest.to_string())
    });
    let label = format!("setup: {resource}");
    let on_progress = |created: u64, _: u64| progress.set_count(&label, created, total);
    let outcome = perform_all(session, &options, operations, &on_progress).await?;
    if let Some(mut failure) = outcome.error {
        if failure.code == Code::AlreadyExists {
            let hint = "; the set-up never changes an existing object: delete the object, or put `$run` into its name";
            failure.message.push_str(hint);
        }
        return Err(failure);
    }
    if is_crd {
        for index in 0..template.count {
            wait_until_served(session, &template.render(index)).await?;
        }
    }
    Ok(total)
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
        Ok(object) if object["metadata"]["deletionTimestamp"].is_null() => Ok(true),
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
        sleep(session, POLL_INTERVAL).await?;
    }
    Ok(())
}

/// Fails if the CRD's names conflict with another CRD. Returns true if the user may not get the CRD.
async fn is_established(session: &Session, definition: &Value) -> Result<bool, ApiFailure> {
    let stored = match session
        .get(CRD_API_VERSION, CRD_KIND, "", name(definition))
        .await
    {
        Err(failure) if failure.code == Code::Forbidden => return Ok(true),
        stored => stored?,
    };
    let conditions = stored["status"]["conditions"].as_array();
    let condition = |condition_type: &str, status: &str| {
        let mut conditions = conditions.into_iter().flatten();
        conditions.find(|found| found["type"] == condition_type && found["status"] == status)
    };
    if condition("Established", "True").is_some() {
        return Ok(true);
    }
    match condition("NamesAccepted", "False") {
        Some(conflict) => Err(ApiFailure::new(
            Code::Invalid,
            format!(
                "the server rejects the names of the CRD: {}",
                conflict["message"]
            ),
        )),
        None => Ok(false),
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

fn name(manifest: &Value) -> &str {
    manifest["metadata"]["name"].as_str().unwrap_or_default()
}

async fn sleep(session: &Session, duration: Duration) -> Result<(), ApiFailure> {
    tokio::select! {
        biased;
        () = session.stop().stopped() => Err(ApiFailure::new(Code::Interrupted, "interrupted")),
        () = tokio::time::sleep(duration) => Ok(()),
    }
}

/// Converts a failure to an error that starts with `location`.
fn at(location: &str) -> impl Fn(ApiFailure) -> ExitError {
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
        exit.with_error(anyhow!("{location}: {failure}"))
    }
}
