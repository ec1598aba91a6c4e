//! Creates the `setup` objects, and finds out which kinds exist and are namespaced.

use kperf_sdk::benchmark::prelude::*;
use workload::{
    bulk_operations::{self, RateLimit},
    ms,
};

use crate::{
    file::{SetupEntry, parse_duration},
    lifecycle::RUN_LABEL,
    template::{Renderer, Template, identity},
};

const CRD_KIND: &str = "CustomResourceDefinition";
/// For this long after a CRD is established, kube-apiserver delays each create of its kind by 2 s.
const NEW_CRD_DELAY_MS: u64 = 5000;
/// The number of polls, and their interval, while waiting for the kind of a new CRD to be served.
const MAX_POLLS: usize = 150;
const POLL_INTERVAL_MS: u64 = 200;

pub(crate) struct Setup(Vec<Step>);

enum Step {
    Create {
        template: Box<Template>,
        count: u64,
        rate_limit: Option<RateLimit>,
    },
    Wait {
        ns: u64,
    },
}

impl Setup {
    pub(crate) fn new(entries: &[SetupEntry], renderer: &Renderer) -> Result<Self, Failure> {
        let mut steps = Vec::new();
        for (index, entry) in entries.iter().enumerate() {
            let prefix = format!("setup[{index}].");
            if let Some(wait) = &entry.wait {
                let key = format!("{prefix}wait");
                let has_objects = entry.manifest.is_some() || entry.file.is_some();
                if has_objects
                    || entry.count.is_some()
                    || entry.payload.is_some()
                    || entry.rate.is_some()
                {
                    return Err(Failure::invalid_config(key, "must be an entry of its own"));
                }
                steps.push(Step::Wait {
                    ns: parse_duration(&key, wait)?,
                });
                continue;
            }
            let count = entry.count.unwrap_or(1);
            let rate = entry.rate.filter(|rate| *rate > 0.0);
            let rate_limit = rate.map(|per_sec| RateLimit { per_sec, burst: 1 });
            let renderer = Renderer {
                payload_bytes: entry.payload.unwrap_or(0),
                ..renderer.clone()
            };
            for template in Template::load(
                &prefix,
                entry.manifest.as_ref(),
                entry.file.as_deref(),
                &renderer,
            )? {
                if count > 1 {
                    template.check_distinct_names()?;
                }
                steps.push(Step::Create {
                    template: Box::new(template),
                    count,
                    rate_limit,
                });
            }
        }
        Ok(Self(steps))
    }

    pub(crate) fn templates(&self) -> impl Iterator<Item = &Template> {
        self.0.iter().filter_map(|step| match step {
            Step::Create { template, .. } => Some(&**template),
            Step::Wait { .. } => None,
        })
    }

    pub(crate) fn describe(&self) -> Vec<String> {
        let lines = self.0.iter().map(|step| match step {
            Step::Create {
                template, count, ..
            } => {
                format!("setup: {count} × {}", template.kind().kind)
            }
            Step::Wait { ns } => format!("setup: waits {}", kperf_text::time(*ns)),
        });
        lines.collect()
    }

    /// Rejects kinds that neither the server nor an earlier entry defines, and puts manifests of namespaced kinds into
    /// `namespace` unless they have their own.
    pub(crate) fn resolve_kinds(
        &mut self,
        objects: &mut Template,
        namespace: &str,
        is_dry_run: bool,
    ) -> Result<(), Failure> {
        let templates = self.0.iter_mut().filter_map(|step| match step {
            Step::Create { template, .. } => Some(&mut **template),
            Step::Wait { .. } => None,
        });
        let mut definitions: Vec<Value> = Vec::new();
        for template in templates.chain([objects]) {
            let kind = template.kind();
            let is_namespaced = match definitions
                .iter()
                .find(|definition| defines(definition, &kind))
            {
                Some(definition) => definition["scope"] == "Namespaced",
                None => match probe(&kind, template.namespace().as_deref().unwrap_or(namespace)) {
                    // A dry run may target the simulator, which lacks the custom resources of the real cluster.
                    Err(failure) if is_dry_run && is_not_served(&failure) => {
                        findings::warning(
                            "dry-run",
                            &format!("{}: {}", template.key, failure.message),
                        );
                        true
                    }
                    Err(failure) if is_not_served(&failure) => {
                        let message = format!(
                            "{}; install the operator, or add its CRD to `setup`",
                            failure.message
                        );
                        return Err(template.invalid(message));
                    }
                    result => result?,
                },
            };
            if is_namespaced {
                template.set_default_namespace(namespace);
            }
            if kind.kind == CRD_KIND {
                definitions.push(template.render(0)?["spec"].take());
            }
        }
        Ok(())
    }

    /// Returns the labels that a manifest gives the run's namespace.
    pub(crate) fn namespace_labels(&self, namespace: &str) -> Result<Vec<Label>, Failure> {
        for template in self
            .templates()
            .filter(|template| is_namespace(&template.kind()))
        {
            let manifest = template.render(0)?;
            if manifest["metadata"]["name"] == namespace {
                let labels = manifest["metadata"]["labels"]
                    .as_object()
                    .into_iter()
                    .flatten();
                let labels = labels.map(|(key, value)| Label {
                    key: key.clone(),
                    value: kperf_variables::to_text(value.clone()),
                });
                return Ok(labels.collect());
            }
        }
        Ok(Vec::new())
    }

    /// Creates the objects, and returns when the server is ready for the kind of `objects`.
    pub(crate) fn apply(&self, objects: &Template, namespace: &str) -> Result<(), Failure> {
        let mut has_new_crd = false;
        for step in &self.0 {
            let (template, count, rate_limit) = match step {
                Step::Create {
                    template,
                    count,
                    rate_limit,
                } => (template, *count, *rate_limit),
                Step::Wait { ns } => {
                    run::sleep(ms(*ns))?;
                    continue;
                }
            };
            if has_new_crd {
                wait_until_served(&template.kind(), namespace)?;
            }
            let indices = indices_to_create(template, count, namespace)?;
            let total = indices.len() as u64;
            has_new_crd |= total > 0 && template.kind().kind == CRD_KIND;
            let creates = indices
                .into_iter()
                .map(|index| Ok(Operation::create(&template.render(index)?)));
            let outcome = bulk_operations::run_all("setup", rate_limit, total, creates)?;
            if let Some(mut message) = bulk_operations::failure_message(&template.key, &outcome) {
                if bulk_operations::error_count(&outcome, "already-exists") > 0 {
                    message.push_str("; remove objects that exist already from `setup`");
                }
                return Err(Failure::new("setup", message));
            }
        }
        if has_new_crd {
            wait_until_served(&objects.kind(), namespace)?;
            run::progress("wait for the new CRD", 0, 0);
            run::sleep(NEW_CRD_DELAY_MS)?;
        }
        Ok(())
    }
}

fn is_namespace(kind: &Kind) -> bool {
    kind.api_version == "v1" && kind.kind == "Namespace"
}

/// Skips the namespaces and CRDs that exist. The cleanup does not delete them, because the run did not create them.
fn indices_to_create(
    template: &Template,
    count: u64,
    namespace: &str,
) -> Result<Vec<u64>, Failure> {
    let kind = template.kind();
    if kind.kind != CRD_KIND && !is_namespace(&kind) {
        return Ok((0..count).collect());
    }
    let mut indices = Vec::new();
    for index in 0..count {
        let manifest = template.render(index)?;
        let (_, name) = identity(&manifest);
        if is_namespace(&kind) && name == namespace {
            continue;
        }
        if name.is_empty() || !exists(&kind, &name, &manifest, namespace)? {
            indices.push(index);
        } else {
            let message = format!(
                "{} {name} already exists; it is used unchanged, and is not deleted",
                kind.kind
            );
            findings::info("existing-object", &message);
        }
    }
    Ok(indices)
}

/// Returns whether a namespace or a CRD exists.
fn exists(kind: &Kind, name: &str, manifest: &Value, namespace: &str) -> Result<bool, Failure> {
    match cluster::get(kind, "", name) {
        Ok(text) => {
            let object: Value = serde_json::from_str(&text).unwrap_or_default();
            if object["metadata"]["deletionTimestamp"].is_null() {
                return Ok(true);
            }
            let message = format!(
                "{} {name} is terminating; retry when it is deleted",
                kind.kind
            );
            Err(Failure::new("setup", message))
        }
        Err(failure) if failure.code == "not-found" => Ok(false),
        // A tenant may be unable to get CRDs, but discovery shows their kinds.
        Err(failure) if failure.code == "forbidden" => {
            Ok(kind.kind == CRD_KIND && is_served(&manifest["spec"], namespace))
        }
        Err(failure) => Err(failure),
    }
}

/// Returns true if the server has each version that the spec of a CRD serves.
fn is_served(definition: &Value, namespace: &str) -> bool {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let (group, kind) = (
        text(&definition["group"]),
        text(&definition["names"]["kind"]),
    );
    let versions = definition["versions"].as_array().into_iter().flatten();
    versions
        .filter(|version| version["served"] == true)
        .all(|version| {
            let api_version = format!("{group}/{}", text(&version["name"]));
            probe(&Kind::new(&api_version, &kind), namespace).is_ok()
        })
}

/// Returns true if the spec of a CRD defines the kind.
fn defines(definition: &Value, kind: &Kind) -> bool {
    let (group, version) = kind.api_version.split_once('/').unwrap_or_default();
    let mut versions = definition["versions"].as_array().into_iter().flatten();
    definition["group"] == group
        && definition["names"]["kind"] == *kind.kind
        && versions.any(|defined| defined["name"] == version)
}

/// Lists a kind with a selector that matches nothing, and returns whether the kind is namespaced.
fn probe(kind: &Kind, namespace: &str) -> Result<bool, Failure> {
    let scope = Scope::namespace(namespace).labels(format!("{RUN_LABEL}=none"));
    match cluster::list(kind, &scope) {
        // The host rejects a namespace for a cluster-scoped kind, without sending the request.
        Err(failure) if failure.code == "invalid" => Ok(false),
        // The user may lack the permission to list a kind that the run only creates.
        Err(failure) if failure.code != "forbidden" => Err(failure),
        _ => Ok(true),
    }
}

fn is_not_served(failure: &Failure) -> bool {
    matches!(&*failure.code, "no-such-kind" | "not-found")
}

fn wait_until_served(kind: &Kind, namespace: &str) -> Result<(), Failure> {
    for _ in 1..MAX_POLLS {
        match probe(kind, namespace) {
            Err(failure) if is_not_served(&failure) => run::sleep(POLL_INTERVAL_MS)?,
            _ => break,
        }
    }
    probe(kind, namespace).map(drop)
}
