//! `$namespace` and `$run` in a profile.
//!
//! The `request` generator substitutes its own variables. In the configurations of other generators, the host replaces
//! only these two, and leaves every other dollar sign unchanged, because kperf's profiles have no escape for it.

use std::borrow::Cow;

use kperf_variables::Variables;
use serde_json::{Map, Value};

use super::{PluginRef, Profile, RequestSpec};
use crate::plugins::shorthands;

/// Keys whose free text may contain `$namespace` or `$run` literally. They do not enable substitution.
const FREE_TEXT_KEYS: [&str; 2] = ["body", "placeholder"];

/// The values of `$run` and `$namespace`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunScope {
    /// The run whose label the objects of the load get. `None` while a profile is only validated.
    pub run: Option<String>,
    pub namespace: Option<String>,
}

impl RunScope {
    /// The value of `$run`.
    pub fn run(&self) -> &str {
        self.run.as_deref().unwrap_or("preview")
    }

    /// Replaces a provisional run ID, also in the name of the run's namespace.
    pub fn set_run(&mut self, id: &str) {
        let is_default = self.run.is_some() && self.namespace == Some(self.default_namespace());
        self.run = Some(id.to_owned());
        if is_default {
            self.namespace = Some(self.default_namespace());
        }
    }

    /// The name of the namespace that is created if the load needs one and was not given one.
    pub fn default_namespace(&self) -> String {
        format!("kperf-{}", self.run())
    }
}

impl Profile {
    /// Returns whether the load cannot run without a namespace.
    pub fn needs_namespace(&self) -> bool {
        !self.common.setup.is_empty() || self.requests_need_namespace()
    }

    /// Returns whether a namespace affects the requests of the built-in generators.
    pub fn uses_namespace(&self) -> bool {
        self.needs_namespace() || self.entries().any(RequestSpec::has_own_variables)
    }

    pub fn requests_need_namespace(&self) -> bool {
        self.entries().any(RequestSpec::needs_namespace)
    }

    /// Returns the namespace that the run creates for the load, if any.
    pub fn created_namespace(&self) -> Option<String> {
        let is_created = self.scope.namespace.is_none() && self.needs_namespace();
        is_created.then(|| self.scope.default_namespace())
    }

    /// Returns [`Profile::scope`], with the default namespace if the load needs one.
    pub fn resolved_scope(&self) -> RunScope {
        let mut scope = self.scope.clone();
        scope.namespace = scope.namespace.or_else(|| self.created_namespace());
        scope
    }

    /// Returns the profile with its scope resolved, and with `$namespace` and `$run` substituted.
    pub fn with_variables(&self) -> Cow<'_, Self> {
        let scope = self.resolved_scope();
        if scope.namespace.is_none() && !self.entries().any(|entry| entry.refers_to("run")) {
            return Cow::Borrowed(self);
        }
        let mut values = Map::from_iter([("run".to_owned(), scope.run().into())]);
        values.extend(
            scope
                .namespace
                .as_deref()
                .map(|name| ("namespace".to_owned(), name.into())),
        );
        let variables = Variables::declared(values);
        let mut profile = self.clone();
        let entries = profile.specs.iter_mut().flat_map(|spec| &mut spec.entries);
        for entry in entries.filter(|entry| !entry.has_own_variables()) {
            if let Some(config) = &mut entry.config {
                substitute_in(config, &variables);
            }
        }
        profile.scope = scope;
        Cow::Owned(profile)
    }

    fn entries(&self) -> impl Iterator<Item = &RequestSpec> {
        self.specs.iter().flat_map(|spec| &spec.entries)
    }
}

impl RequestSpec {
    fn has_own_variables(&self) -> bool {
        matches!(&self.plugin, PluginRef::Name(name) if name == shorthands::REQUEST)
    }

    fn needs_namespace(&self) -> bool {
        // A manifest without a namespace belongs in the run's namespace, and a file may contain `$namespace`.
        let has_manifest =
            |request: &Value| !request["manifest"].is_null() || !request["file"].is_null();
        let sends_manifest = self.config.as_ref().is_some_and(|config| {
            let mut steps = config["steps"].as_array().into_iter().flatten();
            has_manifest(config) || steps.any(has_manifest)
        });
        self.refers_to("namespace") || self.has_own_variables() && sends_manifest
    }

    fn refers_to(&self, variable: &str) -> bool {
        let fields = self.config.as_ref().and_then(Value::as_object);
        fields.into_iter().flatten().any(|(key, value)| {
            let is_free_text = !self.has_own_variables() && FREE_TEXT_KEYS.contains(&key.as_str());
            !is_free_text && contains_variable(value, variable)
        })
    }
}

fn contains_variable(value: &Value, variable: &str) -> bool {
    let contains = |value| contains_variable(value, variable);
    match value {
        Value::String(text) => text
            .split('$')
            .skip(1)
            .any(|after| strip_variable(after, variable).is_some()),
        Value::Array(items) => items.iter().any(contains),
        Value::Object(fields) => fields.values().any(contains),
        _ => false,
    }
}

/// If the text after a dollar sign starts with `NAME` or `{NAME}`, returns the remaining text.
fn strip_variable<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    match text.strip_prefix('{') {
        Some(braced) => braced.strip_prefix(name)?.strip_prefix('}'),
        None => text
            .strip_prefix(name)
            .filter(|rest| !rest.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')),
    }
}

fn substitute_in(value: &mut Value, variables: &Variables) {
    let substitute_item = |item: &mut Value| substitute_in(item, variables);
    match value {
        Value::String(text) => *text = substitute(text, variables),
        Value::Array(items) => items.iter_mut().for_each(substitute_item),
        Value::Object(fields) => fields.values_mut().for_each(substitute_item),
        _ => {}
    }
}

/// Neither variable is a number, so `${{NAME}}` is literal text.
fn substitute(text: &str, variables: &Variables) -> String {
    let parts: Vec<_> = text
        .split("${{")
        .map(|part| variables.substitute_declared_text(part))
        .collect();
    parts.join("${{")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn substitutes_only_whole_known_variables() {
        for (text, expected) in [
            ("$namespace/${run}x-$run", "ns/r1x-r1"),
            ("$$namespace $${run}", "$namespace ${run}"),
            ("$patch $runner $$ 5$ ${run", "$patch $runner $$ 5$ ${run"),
        ] {
            assert_eq!(
                substitute(text, &Variables::new(Map::new(), "ns", "r1")),
                expected
            );
        }
    }
}
