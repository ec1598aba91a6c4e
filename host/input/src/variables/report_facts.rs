//! Describes the variables in the report. A value that may be a secret is replaced by its fingerprint.

use std::collections::BTreeMap;

use kperf_cluster::api::chunked_payload::sha256;
use kperf_engine::request::redaction::names_credential;
use kperf_formats::{go_duration, quantity};
use kperf_results::compare::VARIABLE_PREFIX;
use kperf_variables::{into_parsed, used_in};
use serde_json::{Map, Value};

use crate::common_keys::experiment::{self, COMMAND_KEYS};

/// Enough to detect a change, and too few to identify a secret by trying candidates.
const FINGERPRINT_DIGITS: usize = 4;
const MAX_TEXT_BYTES: usize = 100;
/// A longer run of letters and digits is probably a token.
const MAX_WORD_BYTES: usize = 19;
/// A version or an amount has few letters: `v1.30`, `1m30s`, `600/min`.
const MAX_AMOUNT_LETTERS: usize = 3;
/// The keys below which credentials commonly appear.
const SENSITIVE_KEYS: [&str; 8] = [
    "args", "body", "command", "env", "headers", "query", "start", "url",
];

/// How likely a place in a file is to hold a secret.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sensitivity {
    None,
    /// Text may be a credential, but a number is a setting.
    Text,
    /// The data of a Secret, where a number may be a PIN.
    Secret,
}

impl Sensitivity {
    /// `may_be_secret` is true if the key may belong to a Secret.
    pub fn of_key(key: &str, may_be_secret: bool) -> Self {
        match key {
            "stringData" => Self::Secret,
            "data" if may_be_secret => Self::Secret,
            // The variables of a request pass a value on under another name.
            "variables" => Self::Text,
            key if SENSITIVE_KEYS.contains(&key) || names_credential(key) => Self::Text,
            _ => Self::None,
        }
    }
}

pub fn fingerprint(text: &str) -> String {
    format!("hash {:.FINGERPRINT_DIGITS$}", sha256(text.as_bytes()))
}

/// Returns one entry of the report's `environment` for each variable. `file` is not substituted yet.
pub fn describe(file: &Value, values: &Map<String, Value>) -> Vec<(String, String)> {
    let uses = variable_uses(file, values);
    let describe = |(name, value): (&String, &Value)| {
        let is_safe = match (&into_parsed(value.clone()), uses.get(name.as_str())) {
            (_, Some(Sensitivity::Secret)) => false,
            // The other variables in the value may be secrets.
            _ if file["variables"][name].to_string().contains('$') => false,
            (Value::Null | Value::Bool(_) | Value::Number(_), _) => true,
            (Value::String(text), Some(Sensitivity::None)) => is_plain(text),
            // Only the files that this file names can use the variable, and they may contain Secrets.
            (Value::String(text), None) => is_plain(text) && is_amount(text),
            _ => false,
        };
        let text = kperf_variables::to_text(value.clone());
        let text = if is_safe && !names_credential(name) {
            text
        } else {
            fingerprint(&text)
        };
        (format!("{VARIABLE_PREFIX}{name}"), text)
    };
    values.iter().map(describe).collect()
}

/// Returns the most sensitive use of each variable in a file.
pub fn variable_uses<'a>(
    file: &'a Value,
    values: &Map<String, Value>,
) -> BTreeMap<&'a str, Sensitivity> {
    let mut uses = BTreeMap::new();
    let keys = file.as_object().into_iter().flatten();
    for (key, value) in keys.filter(|(key, _)| *key != "variables") {
        match value.as_object().filter(|_| key == experiment::KEY) {
            // A command passes its arguments on, so their use is as unknown as that of a variable in another file.
            Some(settings) => {
                for (key, value) in settings {
                    if !COMMAND_KEYS.contains(&key.as_str()) {
                        find_uses(value, Sensitivity::of_key(key, false), values, &mut uses);
                    }
                }
            }
            None => find_uses(value, Sensitivity::of_key(key, false), values, &mut uses),
        }
    }
    // A variable inside another variable is used wherever that variable is.
    loop {
        let previous = uses.clone();
        for (name, value) in file["variables"].as_object().into_iter().flatten() {
            let own = names_credential(name).then_some(Sensitivity::Secret);
            // Only the files that this file names can use a variable that has no use here.
            let outer = own.or(previous.get(name.as_str()).copied());
            find_uses(value, outer.unwrap_or(Sensitivity::Text), values, &mut uses);
        }
        if uses == previous {
            return uses;
        }
    }
}

fn find_uses<'a>(
    value: &'a Value,
    sensitivity: Sensitivity,
    values: &Map<String, Value>,
    uses: &mut BTreeMap<&'a str, Sensitivity>,
) {
    match value {
        // A size is no secret.
        Value::String(text)
            if text.starts_with("$padding(") && text.find(')') == Some(text.len() - 1) => {}
        Value::String(text) => {
            let has_query_or_user = text.contains(['?', '@']);
            let own = if has_query_or_user {
                Sensitivity::Text
            } else {
                Sensitivity::None
            };
            for name in used_in(text, values) {
                let highest = uses.entry(name).or_insert(own);
                *highest = sensitivity.max(own).max(*highest);
            }
        }
        Value::Array(items) => {
            for item in items {
                find_uses(item, sensitivity, values, uses);
            }
        }
        Value::Object(entries) => {
            let may_be_secret = value["kind"]
                .as_str()
                .is_some_and(|kind| kind == "Secret" || kind.contains('$'));
            for (key, child) in entries {
                let own = sensitivity.max(Sensitivity::of_key(key, may_be_secret));
                match (
                    key.as_str(),
                    child.as_array().and_then(|words| words.split_first()),
                ) {
                    // Unlike its arguments, the path of a program is no secret.
                    ("start", Some((program, arguments))) => {
                        find_uses(program, sensitivity, values, uses);
                        for argument in arguments {
                            find_uses(argument, own, values, uses);
                        }
                    }
                    _ => find_uses(child, own, values, uses),
                }
            }
            for credential in program_credentials(value) {
                find_uses(credential, Sensitivity::Secret, values, uses);
            }
        }
        _ => {}
    }
}

/// Returns the arguments and environment variables of a started program whose names are those of credentials.
fn program_credentials(entry: &Value) -> Vec<&Value> {
    let Some(words) = entry["start"].as_array() else {
        return Vec::new();
    };
    let text = |index: usize| words[index].as_str().unwrap_or_default();
    let arguments = (1..words.len()).map(|index| match text(index).split_once('=') {
        Some((flag, _)) if flag.starts_with('-') => (flag, &words[index]),
        _ if text(index - 1).starts_with('-') && !text(index - 1).contains('=') => {
            (text(index - 1), &words[index])
        }
        _ => ("", &words[index]),
    });
    let environment = entry["env"].as_object().into_iter().flatten();
    arguments
        .chain(environment.map(|(name, value)| (name.as_str(), value)))
        .filter_map(|(name, value)| names_credential(name).then_some(value))
        .collect()
}

pub fn is_plain(text: &str) -> bool {
    let is_word =
        |word: &str| word.len() <= MAX_WORD_BYTES && word.chars().all(char::is_alphanumeric);
    text.len() <= MAX_TEXT_BYTES && text.split([' ', '-', '_', '.', '/', ':', '%']).all(is_word)
}

/// Returns true for a duration or a Kubernetes quantity with a unit, such as `150ms` or `64Mi`.
pub fn is_number_with_unit(text: &str) -> bool {
    text.ends_with(char::is_alphabetic)
        && (go_duration::parse(text).is_ok() || quantity::parse_milli(&text.into()).is_some())
}

fn is_amount(text: &str) -> bool {
    text.trim_start_matches('v')
        .starts_with(|c: char| c.is_ascii_digit())
        && text.matches(char::is_alphabetic).count() <= MAX_AMOUNT_LETTERS
}
