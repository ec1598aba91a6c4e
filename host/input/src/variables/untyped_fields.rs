//! Warns about a variable that fills a field of unknown type, if the parsed value is not what the user has typed.
//!
//! For example, the text `1.30` is parsed as the number 1.3. Without a type for the field, it is unknown which one is meant.

use std::{cell::RefCell, collections::BTreeMap};

use kperf_variables::{Field, fill_typed_fields, into_parsed, manifest_fields, written_text};
use serde_json::{Map, Value};

use super::manifest_files;
use crate::{
    common_keys::CommonKeys, document::Problem, field_types, overrides::Override,
    plugins::file_access::FileAccess,
};

/// Booleans in YAML 1.1, and strings in JSON.
const BOOLEAN_WORDS: [&str; 6] = ["on", "off", "yes", "no", "true", "false"];

impl CommonKeys {
    /// Returns one warning for each such variable, about its first use. A value may be a secret, so none is quoted.
    pub fn untyped_field_warnings(&self, files: &FileAccess) -> Vec<Problem> {
        let mut mismatched = self.variables.clone();
        mismatched.retain(|name, value| self.type_mismatch(name, value).is_some());
        if mismatched.is_empty() {
            return Vec::new();
        }
        let mut uses = untyped_uses(&self.unsubstituted, &mismatched, |file, path| {
            is_sent_as_parsed(file, path) && field_types::find(&Value::Null, file, path).is_none()
        });
        for (file, manifest) in manifest_files::read(&self.unsubstituted, &self.variables, files) {
            let found = untyped_uses(&manifest, &mismatched, |manifest, path| {
                manifest_fields::find(manifest, path).is_none()
            });
            for (name, path) in found {
                uses.entry(name).or_insert(format!("{path} of {file}"));
            }
        }
        let warning = |(name, field): (String, String)| {
            let mismatch = self.type_mismatch(&name, &self.variables[&name])?;
            let message = format!("the type of {field} is unknown, so that field gets {mismatch}");
            Some(self.problem(&format!("variables.{name}"), message))
        };
        uses.into_iter().filter_map(warning).collect()
    }

    /// Like [`Self::untyped_field_warnings`], for an override that sets such a field directly.
    pub fn untyped_override_warning(&self, item: &Override) -> Option<Problem> {
        let (file, path) = (&*self.unsubstituted, item.path.as_slice());
        let parsed = field_types::value_at(file, path).filter(|value| value.is_number())?;
        let digits = parsed.to_string();
        let is_changed = item.unquoted_text()? != digits
            && !is_quantity(path)
            && is_sent_as_parsed(file, path)
            && field_types::find(&Value::Null, file, path).is_none();
        let message = "the type of this field is unknown, so it gets a number with other digits (1.30 becomes 1.3); \
                       write the shortest form of a number, or put text in double quotes";
        is_changed.then(|| Problem::without_file(&item.name(), message))
    }

    /// Describes the parsed value and the remedy, if the value differs from the text or from the type of the default.
    fn type_mismatch(&self, name: &str, value: &Value) -> Option<&'static str> {
        if written_text(value).is_some() && into_parsed(value.clone()).is_number() {
            return Some(
                "a number with other digits (1.30 becomes 1.3); for a string, put the variable's default in quotes, \
                 and for a number, write its shortest form",
            );
        }
        let is_word = BOOLEAN_WORDS.contains(&value.as_str()?.to_ascii_lowercase().as_str());
        let document = self.document.as_ref()?;
        (is_word && document.is_written_as_boolean(&format!("variables.{name}")))
            .then_some("a string instead of a boolean; write `true` or `false`")
    }
}

/// Maps the name of each variable in `values` to the first field that it fills, among the fields for which `is_untyped` is true.
fn untyped_uses(
    document: &Value,
    values: &Map<String, Value>,
    is_untyped: impl Fn(&Value, &[String]) -> bool,
) -> BTreeMap<String, String> {
    let uses = RefCell::new(BTreeMap::new());
    // Only the traversal is needed, which visits the fields that a variable fills.
    fill_typed_fields(document, values, |document, path| -> Option<Field> {
        let text = field_types::value_at(document, path)?.as_str()?;
        if !is_quantity(path) && is_untyped(document, path) {
            let name = text.trim_matches(['$', '{', '}']).to_owned();
            uses.borrow_mut()
                .entry(name)
                .or_insert(format!("`{}`", path.join(".")));
        }
        None
    });
    uses.into_inner()
}

/// A Kubernetes quantity, such as `limits.cpu`, has the same value as a number and as a string.
fn is_quantity(path: &[String]) -> bool {
    matches!(path, [.., parent, _] if ["limits", "requests", "hard"].contains(&parent.as_str()))
}

/// Returns whether `path` leads into a manifest, a body, a patch or the configuration of a generator. The generator
/// `request` types its `variables`, `check` and `set` itself.
fn is_sent_as_parsed(file: &Value, path: &[String]) -> bool {
    let mut is_in_config = false;
    for (depth, key) in path.iter().enumerate() {
        match key.as_str() {
            "manifest" | "body" | "update" => {
                let entry = field_types::value_at(file, &path[..depth]);
                return entry.is_some_and(|entry| entry["literal"] != true);
            }
            "variables" | "check" | "set" | "experiment" => return false,
            "config" => is_in_config = true,
            _ => {}
        }
    }
    is_in_config
}
