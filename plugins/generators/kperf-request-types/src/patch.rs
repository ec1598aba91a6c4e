//! kperf's `patch`: patches random objects `<name>-0` to `<name>-<keySpaceSize - 1>`.
//!
//! The API server skips the write if a patch changes nothing. A fixed body, as in kperf, therefore writes each object
//! only once, unless another body sets the same field to a different value.
//!
//! The plugin warns about such bodies. A phase may have several `patch` entries for the same objects, so `open` collects
//! the body of each entry, and the first call of `next` checks them together.

use std::{cell::RefCell, collections::BTreeMap};

use kperf_sdk::{generator::prelude::*, random::digest};
use kube_requests::{KeySpace, Resource, base_query};

/// Which objects to patch, and how.
#[derive(Deserialize, JsonSchema)]
#[serde(
    crate = "kperf_sdk::serde",
    rename_all = "camelCase",
    deny_unknown_fields
)]
#[schemars(extend("x-predictable" = true, "x-grants" = ["patch:{resource}.{group}@{namespace}"]))]
pub(crate) struct Config {
    /// API group; empty for the core group.
    #[serde(default)]
    group: String,
    /// API version, for example `v1`.
    #[schemars(length(min = 1))]
    version: String,
    /// Lower-case plural resource name, for example `configmaps`.
    #[schemars(length(min = 1))]
    resource: String,
    /// Namespace; empty for cluster-scoped objects.
    #[serde(default)]
    namespace: String,
    /// Objects are named `<name>-<number>`.
    #[schemars(length(min = 1))]
    name: String,
    /// Number of objects.
    #[schemars(range(min = 1))]
    key_space_size: i64,
    /// Patch type, which determines the content type.
    #[schemars(extend("enum" = ["json", "merge", "strategic-merge"]))]
    patch_type: String,
    /// The patch, as JSON.
    #[schemars(length(min = 1))]
    body: String,
    /// A string in `body` that is replaced with a new number in each request, so that every patch changes its object.
    /// Without a placeholder, the server writes an object only on its first patch.
    #[serde(default)]
    placeholder: String,
}

pub(crate) struct Patch {
    template: TemplateId,
    keys: KeySpace,
    numbered: Option<NumberedBody>,
    /// The patched objects; `None` once the check for no-op patches has run.
    pending_noop_check: Option<PatchTarget>,
}

/// A body split at its placeholder, and the next number to insert there.
struct NumberedBody {
    before: String,
    next: u64,
    after: String,
}

impl NumberedBody {
    /// Returns `None` if there is no placeholder.
    fn new(context: &OpenContext, body: &str, placeholder: &str) -> Result<Option<Self>, Failure> {
        if placeholder.is_empty() {
            return Ok(None);
        }
        let parts: Vec<&str> = body.split(placeholder).collect();
        let [before, after] = parts.as_slice() else {
            let message =
                format!("placeholder `{placeholder}` must appear exactly once in the body");
            return Err(Failure::invalid_config("placeholder", message));
        };
        // The numbers depend on the run ID, because the objects may still hold the patches of an earlier run with the
        // same seed.
        let run = digest(context.label("run-id").unwrap_or_default().as_bytes());
        let instance_seed = context.random().below(u64::MAX);
        Ok(Some(Self {
            before: (*before).to_owned(),
            next: Random::of(&[run, instance_seed]).below(1 << 48),
            after: (*after).to_owned(),
        }))
    }
}

/// Identifies the objects that an entry patches.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct PatchTarget {
    series: String,
    name_prefix: String,
}

/// The fields that a body sets.
struct FieldWrites {
    /// Values keyed by JSON pointer; each pointer ends with a slash.
    fields: Vec<(String, Value)>,
    /// True if the body has a placeholder or appends to a list.
    always_changes: bool,
}

impl FieldWrites {
    fn from_body(body: Value, is_numbered: bool) -> Self {
        // A JSON Patch is an array of operations. A merge patch is an object that applies to the root.
        let mut pending = match body {
            Value::Array(operations) => operations
                .iter()
                .filter(|operation| operation["op"] != "test")
                .filter_map(|operation| {
                    Some((
                        format!("{}/", operation["path"].as_str()?),
                        operation["value"].clone(),
                    ))
                })
                .collect(),
            body => vec![("/".to_owned(), body)],
        };
        // In a JSON Patch, the index `-` appends to a list.
        let always_changes = is_numbered || pending.iter().any(|(path, _)| path.ends_with("/-/"));
        let mut fields = Vec::new();
        while let Some((path, value)) = pending.pop() {
            let Value::Object(members) = value else {
                fields.push((path, value));
                continue;
            };
            pending.extend(members.into_iter().map(|(key, value)| {
                let key = key.replace('~', "~0").replace('/', "~1");
                (format!("{path}{key}/"), value)
            }));
        }
        Self {
            fields,
            always_changes,
        }
    }
}

/// Returns true if some body always sets the same values and no other body overwrites any of them.
fn has_fixed_body(bodies: &[FieldWrites]) -> bool {
    // The value of each field; `None` if it varies.
    let mut values = BTreeMap::new();
    for body in bodies {
        for (path, value) in &body.fields {
            let constant = values.entry(path.as_str()).or_insert(Some(value));
            *constant = constant.filter(|previous| *previous == value && !body.always_changes);
        }
    }
    let is_overwritten = |path: &str| {
        let mut ancestors = path
            .rmatch_indices('/')
            .skip(1)
            .filter_map(|(index, _)| path.get(..=index));
        let varies = values.get(path) == Some(&None);
        // The descendants of a path follow it directly in the sorted map.
        let next = values.range(path..).nth(1);
        let has_written_descendant = next.is_some_and(|(next, _)| next.starts_with(path));
        varies || has_written_descendant || ancestors.any(|ancestor| values.contains_key(ancestor))
    };
    bodies.iter().any(|body| {
        !body.always_changes && !body.fields.iter().any(|(path, _)| is_overwritten(path))
    })
}

thread_local! {
    /// The bodies that a phase sends.
    static BODIES: RefCell<BTreeMap<PatchTarget, Vec<FieldWrites>>> = const { RefCell::new(BTreeMap::new()) };
}

/// Returns the content type for one of kperf's patch types.
fn content_type(patch_type: &str) -> Result<&'static str, Failure> {
    match patch_type {
        "json" => Ok("application/json-patch+json"),
        "merge" => Ok("application/merge-patch+json"),
        "strategic-merge" => Ok("application/strategic-merge-patch+json"),
        other => Err(Failure::invalid_config(
            "patchType",
            format!("unknown patch type: {other} (valid types: json, merge, strategic-merge)"),
        )),
    }
}

impl Generator for Patch {
    type Config = Config;

    fn default_config() -> Option<Value> {
        Some(json!({
            "version": "v1",
            "resource": "configmaps",
            "namespace": "ns-0",
            "name": "cm",
            "keySpaceSize": 100,
            "patchType": "merge",
            "body": "{\"data\":{\"k\":\"v\"}}"
        }))
    }

    fn open(
        context: &OpenContext,
        config: Config,
        templates: &mut Templates,
    ) -> Result<Self, Failure> {
        let resource = Resource::new(&config.group, &config.version, &config.resource)?;
        if config.name.is_empty() {
            return Err(Failure::invalid_config("name", "name is required"));
        }
        let body = config.body.trim();
        if body.is_empty() {
            return Err(Failure::invalid_config("body", "body is required"));
        }
        let content_type = content_type(&config.patch_type)?;
        let numbered = NumberedBody::new(context, body, &config.placeholder)?;
        let initial_body = match &numbered {
            Some(NumberedBody { before, after, .. }) => format!("{before}0{after}"),
            None => body.to_owned(),
        };
        let Ok(parsed) = serde_json::from_str(&initial_body) else {
            let message = format!("invalid JSON in patch body: {:?}", config.body);
            return Err(Failure::invalid_config("body", message));
        };
        let keys = KeySpace::new(
            context,
            &resource.path(&config.namespace),
            &config.name,
            config.key_space_size,
            &base_query(context),
        )?;
        let template = keys
            .template("PATCH")
            .header("content-type", content_type)
            .body(initial_body);
        // Check only once across all shards, and not when the host opens the plugin for validation before the run.
        let is_first = context.shard == 0 && context.label("run-id").is_some();
        let target = PatchTarget {
            series: template.series.clone(),
            name_prefix: config.name,
        };
        if is_first {
            BODIES.with_borrow_mut(|bodies| {
                let bodies = bodies.entry(target.clone()).or_default();
                bodies.push(FieldWrites::from_body(parsed, numbered.is_some()));
            });
        }
        Ok(Self {
            template: templates.add(template),
            keys,
            pending_noop_check: is_first.then_some(target),
            numbered,
        })
    }

    fn next(&mut self, batch: &mut Batch) -> Result<(), Failure> {
        if let Some(target) = self.pending_noop_check.take()
            && let Some(bodies) = BODIES.with_borrow_mut(|bodies| bodies.remove(&target))
            && has_fixed_body(&bodies)
        {
            kperf_sdk::warn!(
                "{}: the patch body sets the same values in every request and no other patch changes them, so each object is modified only once; \
                 later requests are no-ops (as in kperf); set `placeholder` to vary the patch body",
                target.series
            );
        }
        while batch.has_room() {
            let key = self.keys.choose();
            let request = batch.request(self.template).path(self.keys.path(key));
            if let Some(NumberedBody {
                before,
                next,
                after,
            }) = &mut self.numbered
            {
                request.body((&*before, *next, &*after));
                *next += 1;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
