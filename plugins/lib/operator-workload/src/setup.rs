//! Creates the `setup` objects, and finds out which kinds exist and are namespaced.

use kperf_sdk::benchmark::prelude::*;
use workload::{bulk_operations, ms};

use crate::{
    file::{SetupEntry, parse_duration},
    lifecycle::RUN_LABEL,
    template::{Renderer, Template},
};

const CRD_KIND: &str = "CustomResourceDefinition";
/// For this long after a CRD is established, kube-apiserver delays each create of its kind by 2 s.
const NEW_CRD_DELAY_MS: u64 = 5000;
/// The number of polls, and their interval, while waiting for the kind of a new CRD to be served.
const MAX_POLLS: usize = 150;
const POLL_INTERVAL_MS: u64 = 200;

pub(crate) struct Setup(Vec<Step>);

enum Step {
    Create { template: Box<Template>, count: u64 },
    Wait { ns: u64 },
}

impl Setup {
    pub(crate) fn new(entries: &[SetupEntry], renderer: &Renderer) -> Result<Self, Failure> {
        let mut steps = Vec::new();
        for (index, entry) in entries.iter().enumerate() {
            let prefix = format!("setup[{index}].");
            if let Some(wait) = &entry.wait {
                let key = format!("{prefix}wait");
                if entry.manifest.is_some() || entry.file.is_some() || entry.count.is_some() {
                    return Err(Failure::invalid_config(key, "must be an entry of its own"));
                }
                steps.push(Step::Wait {
                    ns: parse_duration(&key, wait)?,
                });
                continue;
            }
            let count = entry.count.unwrap_or(1);
            for template in Template::load(
                &prefix,
                entry.manifest.as_ref(),
                entry.file.as_deref(),
                renderer,
            )? {
                if count > 1 {
                    template.check_distinct_names()?;
                }
                steps.push(Step::Create {
                    template: Box::new(template),
                    count,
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
            Step::Create { template, count } => {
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

    /// Creates the objects, and returns when the server is ready for the kind of `objects`.
    pub(crate) fn apply(&self, objects: &Template, namespace: &str) -> Result<(), Failure> {
        let mut has_new_crd = false;
        for step in &self.0 {
            let (template, count) = match step {
                Step::Create { template, count } => (template, *count),
                Step::Wait { ns } => {
                    run::sleep(ms(*ns))?;
                    continue;
                }
            };
            if has_new_crd {
                wait_until_served(&template.kind(), namespace)?;
            }
            has_new_crd |= template.kind().kind == CRD_KIND;
            let creates = (0..count).map(|index| Ok(Operation::create(&template.render(index)?)));
            let outcome = bulk_operations::run_all("setup", None, count, creates)?;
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
