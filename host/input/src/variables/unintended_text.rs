//! Warns about a use of a variable whose result is probably not the text that the user intended.
//!
//! A value may be a secret, so no message quotes it.

use std::collections::BTreeMap;

use kperf_engine::request::redaction::names_credential;
use kperf_variables::{
    RUN_VARIABLES, Token, into_parsed, local_names, referenced_value, tokens, used_in,
};
use serde_json::{Map, Value};

use super::{
    manifest_files,
    misspellings::{is_script, misspelling},
};
use crate::{common_keys::CommonKeys, document::Problem, plugins::file_access::FileAccess};

/// The keys whose values are rendered for each object or request.
const TEMPLATE_KEYS: [&str; 4] = ["manifest", "request", "steps", "update"];
/// The fields of a manifest that map strings to strings.
const STRING_MAPS: [&str; 4] = ["labels", "annotations", "matchLabels", "nodeSelector"];

/// The place of a value in a file.
#[derive(Clone, Copy)]
struct Place<'a> {
    /// The file's variables that no enclosing request redefines.
    variables: &'a Map<String, Value>,
    key: &'a str,
    is_in_template: bool,
}

impl CommonKeys {
    /// Returns at most one warning for each variable.
    pub fn unintended_text_warnings(&self, files: &FileAccess) -> Vec<Problem> {
        if self.variables.is_empty() {
            return Vec::new();
        }
        let root = |is_in_template| Place {
            variables: &self.variables,
            key: "",
            is_in_template,
        };
        let mut messages = BTreeMap::new();
        root(false).check(&self.unsubstituted, &mut messages);
        for (_, manifest) in manifest_files::read(&self.unsubstituted, &self.variables, files) {
            root(true).check(&manifest, &mut messages);
        }
        messages
            .into_iter()
            .map(|(name, message)| self.problem(&format!("variables.{name}"), message))
            .collect()
    }
}

impl Place<'_> {
    fn check(self, value: &Value, messages: &mut BTreeMap<String, String>) {
        match value {
            Value::String(text) => {
                // `${image.tag}` is no reference, but was meant as one.
                let dotted = text
                    .split("${")
                    .skip(1)
                    .filter_map(|rest| Some(rest.split_once('.')?.0));
                for name in used_in(text, self.variables).into_iter().chain(dotted) {
                    if !messages.contains_key(name) {
                        messages.extend(
                            self.check_use(text, name)
                                .map(|message| (name.to_owned(), message)),
                        );
                    }
                }
            }
            Value::Array(items) => items.iter().for_each(|item| self.check(item, messages)),
            Value::Object(entries) if value["literal"] != true => {
                let remaining = self.without_local_names(value);
                for (key, child) in entries {
                    let place = Place {
                        variables: remaining.as_ref().unwrap_or(self.variables),
                        key,
                        is_in_template: self.is_in_template
                            || TEMPLATE_KEYS.contains(&key.as_str()),
                    };
                    place.check(child, messages);
                }
            }
            _ => {}
        }
    }

    /// A request's own variables and captures take precedence. Returns `None` if `value` redefines no variable.
    fn without_local_names(self, value: &Value) -> Option<Map<String, Value>> {
        let is_request = ["steps", "verb", "path"]
            .iter()
            .any(|key| value.get(key).is_some());
        (is_request && local_names(value).any(|name| self.variables.contains_key(name))).then(
            || {
                let mut remaining = self.variables.clone();
                remaining.retain(|name, _| local_names(value).all(|local| local != name));
                remaining
            },
        )
    }

    fn check_use(self, text: &str, name: &str) -> Option<String> {
        let value = self.variables.get(name)?;
        let is_whole_field = referenced_value(text, self.variables).is_some();
        let is_in_json = text.trim_start().starts_with(['{', '[']);
        if value.is_null() && !is_whole_field && !is_in_json {
            return Some(format!(
                "has no value, so `${name}` inside a string becomes the word `null`; set a value, or quote the word: --set '{name}=\"null\"'"
            ));
        }
        let value = into_parsed(value.clone());
        let selects_item = [
            format!("${name}."),
            format!("${{{name}."),
            format!("${name}["),
        ]
        .iter()
        .flat_map(|prefix| text.split(prefix.as_str()).skip(1))
        .any(|rest| rest.starts_with(char::is_alphanumeric));
        if selects_item && (value.is_object() || value.is_array()) {
            return Some(format!(
                "`${name}` is always the whole list or mapping, and `.KEY` or `[N]` after it selects nothing; declare a variable for that value"
            ));
        }
        let mut entries = value.as_object().into_iter().flatten();
        if is_whole_field
            && STRING_MAPS.contains(&self.key)
            && let Some((key, _)) = entries.find(|(_, item)| item.is_number() || item.is_boolean())
        {
            return Some(format!(
                "`{}` accepts only strings; put the value of `{key}` in quotes",
                self.key
            ));
        }
        self.check_literal_names(&value)
            .filter(|_| !names_credential(name))
    }

    /// Checks the `$name` that remain in the value of a variable.
    fn check_literal_names(self, value: &Value) -> Option<String> {
        let text = match value {
            Value::String(text) if !is_script(text) && !matches!(self.key, "command" | "args") => {
                text
            }
            Value::Array(items) => {
                return items.iter().find_map(|item| self.check_literal_names(item));
            }
            Value::Object(entries) => {
                return entries
                    .iter()
                    .find_map(|(key, item)| Place { key, ..self }.check_literal_names(item));
            }
            _ => return None,
        };
        let run_variable = tokens(text, |_| false)
            .into_iter()
            .find_map(|token| match token {
                Token::Variable(reference) if RUN_VARIABLES.contains(&reference.name) => {
                    Some(reference.name)
                }
                _ => None,
            });
        match run_variable {
            Some(name) if self.is_in_template => Some(format!(
                "`${name}` inside the value of a variable is literal text; write `${name}` in the manifest or request instead"
            )),
            _ => used_in(text, self.variables)
                .into_iter()
                // In a value, a letter may follow `$index` and `$payload` directly, so `$indexa` is no misspelling.
                .filter(|name| !name.starts_with("index") && !name.starts_with("payload"))
                .find_map(|name| misspelling(name, self.variables)),
        }
    }
}
