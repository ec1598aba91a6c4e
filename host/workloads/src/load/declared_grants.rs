//! `x-grants`: the grants that a plugin declares, as patterns over its configuration.
//!
//! A pattern is `VERBS:RESOURCE[.GROUP][@NAMESPACE][#NAME][?CONDITION]`, in which `{key}` stands for the value of a top-level key. A
//! declaration is untrusted, and grants nothing.

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use kperf_cluster::access::grant::Grant;
use kperf_runtime::{Declarations, PluginManifest};
use serde_json::Value;

/// Returns the grants that a plugin declares for a resolved configuration, or `None` if it has no declaration. If the
/// plugin is given a `namespace` to work in, that namespace replaces `_run`, which stands for the run's namespaces.
pub fn resolve(
    manifest: &PluginManifest,
    config: &Value,
    namespace: Option<&str>,
) -> Result<Option<Vec<Grant>>> {
    let Some(patterns) = &manifest.declarations.grants else {
        return Ok(None);
    };
    let mut grants = Vec::new();
    for pattern in patterns.as_ref().map_err(|reason| anyhow!("{reason}"))? {
        let grant = resolve_pattern(pattern, &manifest.config_schema, config)
            .map_err(|error| anyhow!("{error} (from {pattern:?} in the plugin's `x-grants`)"))?;
        grants.extend(grant.map(|grant| match namespace {
            Some(namespace) => grant.with_run_namespace(namespace),
            None => grant,
        }));
    }
    Ok(Some(grants))
}

/// Omits an empty group, namespace or name. Returns `None` if the verbs or the resource are empty, or if the condition is
/// empty, 0 or false.
fn resolve_pattern(pattern: &str, schema: &Value, config: &Value) -> Result<Option<Grant>> {
    const ALWAYS_MET: &str = "1";
    let (pattern, condition) = pattern.split_once('?').unwrap_or((pattern, ALWAYS_MET));
    if !is_met(condition, schema, config)? {
        return Ok(None);
    }
    let (pattern, name) = pattern.split_once('#').unwrap_or((pattern, ""));
    let text = substitute(pattern, schema, config)?;
    let (rest, namespace) = text.split_once('@').unwrap_or((&text, ""));
    let (rest, group) = rest.split_once('.').unwrap_or((rest, ""));
    let lacks_verbs = rest.starts_with(':');
    // `get:/status` has only a subresource.
    let lacks_resource = rest.ends_with(':') || rest.contains(":/");
    if text.is_empty() || lacks_verbs || lacks_resource {
        return Ok(None);
    }
    let mut text = rest.to_owned();
    for (separator, part) in [('.', group), ('@', namespace)] {
        if !part.is_empty() {
            text.push(separator);
            text.push_str(part);
        }
    }
    let name = Some(substitute(name, schema, config)?).filter(|name| !name.is_empty());
    Ok(Some(text.parse::<Grant>()?.with_resource_names(name)))
}

/// Only a condition accepts a boolean, which names no verb, resource or namespace.
fn is_met(condition: &str, schema: &Value, config: &Value) -> Result<bool> {
    let key = condition
        .strip_prefix('{')
        .and_then(|rest| rest.strip_suffix('}'));
    match key.and_then(|key| config.get(key)) {
        Some(Value::Bool(is_set)) => Ok(*is_set),
        _ => Ok(!matches!(
            &*substitute(condition, schema, config)?,
            "" | "0"
        )),
    }
}

fn substitute(pattern: &str, schema: &Value, config: &Value) -> Result<String> {
    let mut text = String::new();
    let mut rest = pattern;
    while let Some((before, after)) = rest.split_once('{') {
        let (key, after) = after.split_once('}').context("missing '}'")?;
        text.push_str(before);
        match config.get(key) {
            // Outside a run, as in `plugin inspect`, the variable has no value yet.
            Some(Value::String(value)) if ["$namespace", "${namespace}"].contains(&&**value) => {
                text.push_str("_run")
            }
            Some(Value::String(value)) => text.push_str(value),
            Some(Value::Number(value)) => text.push_str(&value.to_string()),
            Some(Value::Null) => {}
            Some(_) => bail!("the value of {key:?} is neither a string nor a number"),
            // Otherwise, a typo would silently widen the grant to all namespaces.
            None => ensure!(
                schema["properties"].get(key).is_some(),
                "the configuration schema has no key {key:?}"
            ),
        }
        ensure!(
            text.len() <= Declarations::MAX_GRANT_BYTES,
            "the value of {key:?} is too long"
        );
        rest = after;
    }
    Ok(text + rest)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn resolve_one(pattern: &str, config: &Value) -> Result<Option<Grant>> {
        let properties = json!({"resource": {}, "group": {}, "namespace": {}, "name": {}});
        let schema = json!({"properties": properties, "x-grants": [pattern]});
        let manifest = PluginManifest::from_schema(schema, kperf_runtime::World::Benchmark);
        Ok(resolve(&manifest, config, None)?.unwrap().pop())
    }

    #[test]
    fn omits_empty_parts() {
        let pattern = "get:{resource}.{group}@{namespace}#{name}";
        for (config, expected) in [
            (
                json!({"resource": "pods", "group": "", "namespace": null}),
                Some("get:pods"),
            ),
            (
                json!({"resource": "pods", "namespace": 7}),
                Some("get:pods@7"),
            ),
            (
                json!({"resource": "jobs", "group": "batch"}),
                Some("get:jobs.batch"),
            ),
            (json!({"group": "batch", "namespace": "a"}), None),
            (
                json!({"resource": "pods", "namespace": "$namespace"}),
                Some("get:pods@_run"),
            ),
        ] {
            let grant = resolve_one(pattern, &config).unwrap();
            assert_eq!(grant.map(String::from).as_deref(), expected);
        }
        let named = resolve_one(pattern, &json!({"resource": "secrets", "name": "a.b@c"}));
        let rule = named.unwrap().unwrap().to_rbac_rule().unwrap();
        assert_eq!(rule.resource_names.unwrap(), ["a.b@c"]);
    }

    #[test]
    fn condition_can_be_a_boolean() {
        for (value, is_needed) in [
            (json!(true), true),
            (json!(false), false),
            (json!(0), false),
            (json!("false"), true),
        ] {
            let grant = resolve_one("get:pods?{name}", &json!({"name": value})).unwrap();
            assert_eq!(grant.is_some(), is_needed, "{value}");
        }
        assert!(resolve_one("get:pods@{name}", &json!({"name": true})).is_err());
    }

    #[test]
    fn rejects_invalid_declarations() {
        let config = json!({"resource": "Pods", "group": [], "name": "x".repeat(2000)});
        for (pattern, expected) in [
            ("get:pods@{namspace}", "no key \"namspace\""),
            ("get:pods@{namespace", "missing '}'"),
            ("get:pods.{group}", "neither a string nor a number"),
            ("get:pods#{name}", "too long"),
            ("get:{resource}", "lower-case"),
            ("\u{1b}[2J", "\\u{1b}[2J"),
        ] {
            let error = format!("{:#}", resolve_one(pattern, &config).unwrap_err());
            assert!(error.contains(expected), "{error}");
        }
    }
}
