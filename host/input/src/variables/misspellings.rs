//! Warns about a `$name` that stays literal text, but is probably a misspelt variable.

use kperf_process::terminal::did_you_mean::closest_match;
use kperf_variables::{OBJECT_VARIABLES, RUN_VARIABLES, Token, tokens, used_in};
use serde_json::{Map, Value};

use crate::{
    common_keys::CommonKeys,
    document::{
        Problem,
        source_map::{item_path, key_path},
    },
    request_config,
};

/// The keys that reject undefined variables themselves, or that contain scripts, secrets or free text.
const SKIPPED_KEYS: &str =
    "variables experiment manifest request steps description placeholder command args script";
/// Keys of strategic merge patches and of JSON schemas, and the variables of started programs.
const DIRECTIVES: [&str; 5] = ["patch", "ref", "schema", "port", "kubeconfig"];
/// Text with any of these parts is probably a script, which has its own variables.
const SCRIPT_MARKERS: [&str; 8] = [
    "\n",
    ";",
    "|",
    "&&",
    "$(",
    "echo ",
    "\"command\"",
    "\"args\"",
];

impl CommonKeys {
    /// Returns a warning if the `name` or `namespace` of a request keeps a literal `$name`. Namespaces and almost all
    /// objects have no dollar sign in their names.
    fn literal_in_name(&self, path: &str, text: &str) -> Option<String> {
        // A third-party generator may have its own variables.
        let is_name = path.contains("requests[")
            && !path.contains(".config.")
            && (path.ends_with(".namespace") || path.ends_with(".name"));
        let is_defined =
            |name: &str| self.variables.contains_key(name) || RUN_VARIABLES.contains(&name);
        let is_literal = |token: &Token<'_>| matches!(token, Token::Variable(reference) if !is_defined(reference.name));
        (is_name && tokens(text, is_defined).iter().any(is_literal)).then(|| {
            "a name after `$` is used as literal text; this key can use `$namespace`, `$run` and the file's `variables`, \
             and only `request` and `steps` have `$index` and `$random`"
                .to_owned()
        })
    }

    pub fn misspelt_variable_warnings(&self) -> Vec<Problem> {
        let mut warnings = Vec::new();
        if !self.unsubstituted.is_null() {
            self.find_misspellings("", &self.unsubstituted, &mut warnings);
        } else if let Some(file) = self.document.as_ref().and_then(|file| file.to_json().ok()) {
            self.find_misspellings("", &file, &mut warnings);
        }
        warnings
    }

    fn find_misspellings(&self, path: &str, value: &Value, warnings: &mut Vec<Problem>) {
        match value {
            Value::String(text) if !is_script(text) => {
                let mut messages = used_in(text, &self.variables)
                    .into_iter()
                    .filter_map(|name| misspelling(name, &self.variables));
                let message = messages.next().or_else(|| self.literal_in_name(path, text));
                warnings.extend(message.map(|message| self.problem(path, message)));
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.find_misspellings(&item_path(path, index), item, warnings);
                }
            }
            Value::Object(entries) => {
                for (key, child) in entries.iter().filter(|(key, _)| !is_skipped(key, value)) {
                    self.find_misspellings(&key_path(path, key), child, warnings);
                }
            }
            _ => {}
        }
    }
}

fn is_skipped(key: &str, parent: &Value) -> bool {
    match key {
        "config" => request_config::names_generator(parent),
        "body" => parent["placeholder"].is_string(),
        _ => SKIPPED_KEYS.split(' ').any(|skipped| skipped == key),
    }
}

pub(super) fn is_script(text: &str) -> bool {
    SCRIPT_MARKERS.iter().any(|marker| text.contains(marker))
}

pub(super) fn misspelling(name: &str, variables: &Map<String, Value>) -> Option<String> {
    if name.len() < 2 || variables.contains_key(name) || DIRECTIVES.contains(&name) {
        return None;
    }
    // `$NAMESPACE` is an environment variable, and a name of one or two letters resembles too many others.
    let is_upper_case = |name: &str| !name.contains(char::is_lowercase);
    let candidates = (variables.keys().map(String::as_str))
        .chain(RUN_VARIABLES)
        .chain(OBJECT_VARIABLES)
        .filter(|known| known.len() > 2 && is_upper_case(known) == is_upper_case(name));
    let closest = closest_match(name, candidates)?;
    let restriction = match OBJECT_VARIABLES.contains(&closest) && !variables.contains_key(closest)
    {
        true => ", which needs `request`, `steps` or a manifest",
        false => "",
    };
    // The message omits `name`, which may be a part of a secret.
    Some(format!(
        "a name after `$` is not a variable, and is used as literal text; did you mean `${closest}`{restriction}?"
    ))
}
