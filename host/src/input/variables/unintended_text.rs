//! Warns about a variable without a value that is a part of a longer string, where it becomes the word `null`.

use std::collections::BTreeSet;

use kperf_variables::{local_names, referenced_value, used_in};
use serde_json::{Map, Value};

use super::manifest_files;
use crate::{
    input::{common_keys::CommonKeys, document::Problem},
    plugins::file_access::FileAccess,
};

impl CommonKeys {
    pub fn unintended_text_warnings(&self, files: &FileAccess) -> Vec<Problem> {
        let mut nulls = self.variables.clone();
        nulls.retain(|_, value| value.is_null());
        if nulls.is_empty() {
            return Vec::new();
        }
        let mut names = BTreeSet::new();
        collect_uses(&self.unsubstituted, &nulls, &mut names);
        for (_, manifest) in manifest_files::read(&self.unsubstituted, &self.variables, files) {
            collect_uses(&manifest, &nulls, &mut names);
        }
        let warning = |name: String| {
            let message = format!(
                "has no value, so `${name}` inside a string becomes the word `null`; set a value, or quote the word: --set '{name}=\"null\"'"
            );
            self.problem(&format!("variables.{name}"), message)
        };
        names.into_iter().map(warning).collect()
    }
}

fn collect_uses(value: &Value, nulls: &Map<String, Value>, names: &mut BTreeSet<String>) {
    match value {
        // `null` is a value of JSON text.
        Value::String(text)
            if !text.trim_start().starts_with(['{', '['])
                && referenced_value(text, nulls).is_none() =>
        {
            let used = used_in(text, nulls).into_iter();
            names.extend(
                used.filter(|name| nulls.contains_key(*name))
                    .map(str::to_owned),
            );
        }
        Value::Array(items) => {
            for item in items {
                collect_uses(item, nulls, names);
            }
        }
        Value::Object(entries) if value["literal"] != true => {
            // A request's own variables and captures take precedence.
            let mut nulls = nulls.clone();
            if entries.contains_key("steps")
                || entries.contains_key("verb")
                || entries.contains_key("path")
            {
                nulls.retain(|name, _| local_names(value).all(|local| local != name));
            }
            for child in entries.values() {
                collect_uses(child, &nulls, names);
            }
        }
        _ => {}
    }
}
