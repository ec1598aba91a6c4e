//! The file and the command line of an experiment, for publication: values that may be secrets are removed.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    iter::zip,
};

use kperf_cluster::target::known_credentials;
use kperf_engine::request::redaction::{names_credential, redact_output};
use kperf_input::{
    common_keys::experiment::{self, COMMAND_KEYS, CommandSpec, ExperimentFile},
    overrides::unqualified,
    plugins::file_access::FileAccess,
    variables::{
        fingerprint, manifest_secrets,
        report_facts::{Sensitivity, is_number_with_unit, is_plain, variable_uses},
    },
    yaml_value::{self, Yaml},
};
use kperf_results::compare::VARIABLE_PREFIX;
use kperf_run::output::url_redaction::{is_url, redact_urls};
use kperf_text::shell_quote;
use secrecy::ExposeSecret as _;
use serde_json::{Map, Value};

const PLACEHOLDER: &str = "[redacted]";
const ALLOW_TOKEN: &str = "--allow-token";
const MAX_LEVEL_CHARS: usize = 80;
/// Values of at least this length are hidden even inside other words. A shorter value is a part of too many words.
const MIN_EMBEDDED_BYTES: usize = 4;
/// These keys identify an object or an entry, even in a part of the file that may have credentials.
const IDENTIFYING_KEYS: [&str; 7] = [
    "apiVersion",
    "kind",
    "name",
    "generateName",
    "namespace",
    "image",
    "labelSelector",
];

pub(super) struct Redactor {
    file: Yaml,
    /// The most sensitive use of each variable that the file itself uses.
    uses: BTreeMap<String, Sensitivity>,
}

impl Redactor {
    pub(super) fn new(file: &ExperimentFile, files: &FileAccess) -> Self {
        let json = serde_json::to_value(&file.written).unwrap_or_default();
        let json = manifest_secrets::inline_into(&json, &file.variables, files);
        let uses = variable_uses(&json, &file.variables).into_iter();
        Self {
            uses: uses
                .map(|(name, sensitivity)| (name.to_owned(), sensitivity))
                .collect(),
            file: file.written.clone(),
        }
    }

    /// Treats the variables in the arguments of commands as possible secrets.
    pub(super) fn with_command_variables(mut self, names: &BTreeSet<String>) -> Self {
        for name in names {
            let highest = self.uses.entry(name.clone()).or_insert(Sensitivity::Text);
            *highest = Sensitivity::Text.max(*highest);
        }
        self
    }

    fn is_secret(&self, name: &str) -> bool {
        let name = unqualified(name);
        let mut nested_keys = name.split('.').skip(1);
        names_credential(name)
            || self.uses.get(name) == Some(&Sensitivity::Secret)
            || nested_keys.any(|key| Sensitivity::of_key(key, true) == Sensitivity::Secret)
    }

    /// A varied value is meant for the table, so it is hidden only if it is known to be a secret.
    fn hides_level(&self, name: &str, text: &str) -> bool {
        self.is_secret(name) || redact_output(text) != text
    }

    pub(super) fn level(&self, name: &str, text: &str) -> String {
        if self.hides_level(name, text) {
            return fingerprint(text);
        }
        match String::from_iter(redact_text(text).chars().take(MAX_LEVEL_CHARS)) {
            shown if shown == text => shown,
            shown => format!("{shown}… ({})", fingerprint(text)),
        }
    }

    /// Formats a command for a dry run. Only a command from a file is shown with its arguments, because a third party
    /// may have written it.
    pub(super) fn preview(&self, command: &CommandSpec, values: &Map<String, Value>) -> String {
        match command.location {
            Some(_) => self.command(&command.words, values),
            None => hide(
                without_arguments(&command.words),
                &self.secret_values(values),
            ),
        }
    }

    /// Formats a command in which `values` have been substituted.
    fn command(&self, words: &[String], values: &Map<String, Value>) -> String {
        let secrets = self.secret_values(values);
        let words = redact_words(words).into_iter();
        let words = words.map(|word| shell_quote(hide(word, &secrets)));
        words.collect::<Vec<_>>().join(" ")
    }

    /// Formats and indents the output of a command, which may repeat its arguments, its environment or the
    /// run's credentials. Every value that `variable_facts` have only as a hash is hidden.
    pub(super) fn output(
        &self,
        text: &str,
        command: &CommandSpec,
        values: &Map<String, Value>,
        variable_facts: &[(String, String)],
    ) -> String {
        let (mut short_values, mut secrets) = (Vec::new(), self.secret_values(values));
        for value in hashed_values(values, variable_facts) {
            match value.len() < MIN_EMBEDDED_BYTES {
                true => short_values.push(value),
                // The output may start in the middle of a value that has several lines.
                false => secrets.extend(value.lines().map(|line| line.trim().to_owned())),
            }
        }
        secrets.extend(argument_values(command).map(str::to_owned));
        // Whatever is redacted in an argument, such as the value of `password=VALUE`, is hidden in the output too.
        for (word, shown) in zip(&command.words, redact_words(&command.words)) {
            let hidden = shown
                .strip_suffix(PLACEHOLDER)
                .and_then(|visible| word.strip_prefix(visible));
            secrets.extend(hidden.map(str::to_owned));
        }
        let credentials = known_credentials::registered();
        secrets.extend(
            credentials
                .iter()
                .map(|secret| secret.text.expose_secret().to_owned()),
        );
        // A secret may contain a shorter secret.
        secrets.sort_by_key(|secret| Reverse(secret.len()));
        let text = hide(text.to_owned(), &secrets);
        let text = short_values
            .iter()
            .fold(text, |text, value| hide_word(&text, value));
        let text = redact_output(&text);
        let lines = text
            .lines()
            .map(|line| format!("  {}", kperf_text::line(&redact_text(line))));
        lines.collect::<Vec<_>>().join("\n")
    }

    fn secret_values(&self, values: &Map<String, Value>) -> Vec<String> {
        values
            .iter()
            .filter(|(name, value)| {
                let parsed = kperf_variables::into_parsed((*value).clone());
                self.is_secret(name) && (parsed.is_string() || parsed.is_number())
            })
            .map(|(_, value)| kperf_variables::to_text(value.clone()))
            .collect()
    }

    /// Returns the command line of this process, without `--resume` and without possible secrets.
    pub(super) fn command_line(&self) -> String {
        let mut words = vec!["kperf-host".to_owned()];
        for word in std::env::args_os()
            .skip(1)
            .filter(|word| word != "--resume")
        {
            let word = word.to_string_lossy();
            // The flag is either in this word (`--set=a=1`) or the previous word (`--set a=1`).
            let (flag, setting) = match word.split_once('=') {
                Some(parts) if word.starts_with("--") => parts,
                _ => (words.last().map_or("", String::as_str), &*word),
            };
            let (name, text) = setting.split_once('=').unwrap_or_default();
            let replace_suffix =
                |end: &str, shown: &str| word[..word.len() - end.len()].to_owned() + shown;
            let shown = match flag {
                "--before" | "--after" => {
                    let command = shlex::split(setting).unwrap_or_default();
                    replace_suffix(setting, &without_arguments(&command))
                }
                "--set" | "--output-set" if !self.is_public(name, text) => {
                    replace_suffix(text, PLACEHOLDER)
                }
                "--vary" if self.hides_level(name, text) => replace_suffix(text, PLACEHOLDER),
                _ => word.to_string(),
            };
            words.push(shown);
        }
        self.command(&words, &Map::new())
    }

    /// Returns whether the value of a variable or key can be shown.
    fn is_public(&self, name: &str, text: &str) -> bool {
        let name = unqualified(name);
        let by_key = name.split('.').map(|key| Sensitivity::of_key(key, true));
        // A variable that only other files use may end up in a Secret.
        let unknown_use = self.file["variables"].get(name).map(|_| Sensitivity::Text);
        match by_key
            .chain(self.uses.get(name).copied().or(unknown_use))
            .max()
        {
            _ if self.is_secret(name) || is_command_key(name) => false,
            Some(Sensitivity::None) => text.split(['=', ',']).all(is_plain),
            Some(Sensitivity::Text) => {
                let parsed = serde_json::from_str(text);
                matches!(parsed, Ok(Value::Number(_) | Value::Bool(_))) || is_number_with_unit(text)
            }
            Some(Sensitivity::Secret) | None => false,
        }
    }

    /// Returns the file as YAML without possible secrets. Comments are omitted, because they may have secrets too.
    pub(super) fn file_text(&self) -> Option<String> {
        let mut file = self.file.as_mapping()?.clone();
        for (key, value) in file.iter_mut() {
            match value {
                Yaml::Mapping(variables) if key.as_str() == Some("variables") => {
                    for (name, value) in variables.iter_mut() {
                        let text = kperf_variables::to_text(serde_json::to_value(&*value).ok()?);
                        if !self.is_public(name.as_str()?, &text) {
                            *value = PLACEHOLDER.into();
                        }
                    }
                }
                Yaml::Mapping(settings) if key.as_str() == Some(experiment::KEY) => {
                    for (key, value) in settings.iter_mut() {
                        if key.as_str().is_some_and(|key| COMMAND_KEYS.contains(&key)) {
                            remove_arguments(value);
                        }
                    }
                    self.redact(value, Sensitivity::None);
                }
                _ => self.redact(value, Sensitivity::None),
            }
        }
        yaml_value::to_string(&Yaml::Mapping(file)).ok()
    }

    fn redact(&self, value: &mut Yaml, sensitivity: Sensitivity) {
        match value {
            Yaml::String(text) if is_variable_reference(text) => {}
            Yaml::String(text) if sensitivity == Sensitivity::None && !text.contains('\n') => {
                *text = redact_text(text)
            }
            Yaml::Number(_) | Yaml::NonFinite(_) if sensitivity < Sensitivity::Secret => {}
            Yaml::String(text)
                if sensitivity < Sensitivity::Secret && is_number_with_unit(text) => {}
            Yaml::Null | Yaml::Bool(_) => {}
            Yaml::Sequence(items) => {
                // The item after a flag such as `--token` is its value.
                let mut next = sensitivity;
                for item in items {
                    self.redact(item, next);
                    next = match item.as_str() {
                        Some(word) if is_credential_flag(word) => Sensitivity::Secret,
                        _ => sensitivity,
                    };
                }
            }
            Yaml::Mapping(entries) => {
                let kind = entries.get("kind").and_then(Yaml::as_str);
                let may_be_secret = kind.is_none_or(|kind| kind == "Secret" || kind.contains('$'));
                for (key, child) in entries.iter_mut() {
                    let own = match key.as_str().unwrap_or_default() {
                        key if self.is_secret(key) || sensitivity == Sensitivity::Secret => {
                            Sensitivity::Secret
                        }
                        key if IDENTIFYING_KEYS.contains(&key) || key == "url" => Sensitivity::None,
                        key => sensitivity.max(Sensitivity::of_key(key, may_be_secret)),
                    };
                    self.redact(child, own);
                }
            }
            _ => *value = PLACEHOLDER.into(),
        }
    }
}

/// Any argument may be a secret, so only the program of a command is published.
fn without_arguments(words: &[String]) -> String {
    match words {
        [] => String::new(),
        [program] => redact_text(program),
        [program, ..] => format!("{} {PLACEHOLDER}", redact_text(program)),
    }
}

/// Like [`without_arguments`], for a command or a list of commands in a file.
fn remove_arguments(command: &mut Yaml) {
    match command {
        Yaml::Sequence(items) if items.iter().all(Yaml::is_sequence) => {
            items.iter_mut().for_each(remove_arguments);
        }
        Yaml::Sequence(words) if words.len() > 1 => {
            words.truncate(1);
            words.push(PLACEHOLDER.into());
        }
        Yaml::Sequence(_) | Yaml::Null => {}
        // An invalid command that a flag replaces.
        _ => *command = PLACEHOLDER.into(),
    }
}

/// Returns whether the name of an override is that of a command, or of one of its words.
fn is_command_key(name: &str) -> bool {
    let mut keys = name.split('.');
    keys.next() == Some(experiment::KEY)
        && keys.next().is_none_or(|key| COMMAND_KEYS.contains(&key))
}

/// Returns the texts that a command could repeat from its arguments, except for the names of flags and files.
fn argument_values(command: &CommandSpec) -> impl Iterator<Item = &str> {
    let arguments = command.words.iter().skip(1).map(String::as_str);
    // An argument may be a script, or a list of assignments.
    let assigned = arguments
        .clone()
        .flat_map(|argument| argument.split([' ', ',', ';']))
        .filter_map(|word| Some(word.split_once('=')?.1.trim_matches(['"', '\''])));
    arguments
        .filter(|argument| !argument.starts_with('-') && !command.directory.join(argument).exists())
        .chain(assigned)
        .filter(|text| text.len() >= MIN_EMBEDDED_BYTES)
}

fn hashed_values(values: &Map<String, Value>, variable_facts: &[(String, String)]) -> Vec<String> {
    let hashed = |(key, fact): &(String, String)| {
        let value = values.get(key.strip_prefix(VARIABLE_PREFIX)?)?;
        let text = kperf_variables::to_text(value.clone());
        (!text.is_empty() && text != *fact).then_some(text)
    };
    variable_facts.iter().filter_map(hashed).collect()
}

/// Hides `word` where it is no part of a longer word.
fn hide_word(text: &str, word: &str) -> String {
    let (mut shown, mut position) = (String::new(), 0);
    for (start, _) in text.match_indices(word) {
        let end = start + word.len();
        let is_embedded = text[..start].ends_with(char::is_alphanumeric)
            || text[end..].starts_with(char::is_alphanumeric);
        if !is_embedded {
            shown += &text[position..start];
            shown += PLACEHOLDER;
            position = end;
        }
    }
    shown + &text[position..]
}

fn hide(text: String, secrets: &[String]) -> String {
    secrets
        .iter()
        .filter(|secret| !secret.is_empty())
        .fold(text, |text, secret| text.replace(secret, PLACEHOLDER))
}

fn is_variable_reference(text: &str) -> bool {
    matches!(
        kperf_variables::tokens(text, |_| false)[..],
        [kperf_variables::Token::Variable(_)]
    )
}

fn is_credential_flag(word: &str) -> bool {
    word.starts_with('-') && !word.contains('=') && names_credential(word)
}

/// The value of `--allow-token` is no token, but `NAMESPACE/NAME=URL`. Any other value may be a token by mistake.
fn is_token_permission(previous: &str, word: &str) -> bool {
    let value = match word.split_once('=') {
        Some((ALLOW_TOKEN, value)) => value,
        _ if previous == ALLOW_TOKEN => word,
        _ => return false,
    };
    let (account, url) = value.split_once('=').unwrap_or_default();
    account.contains('/') && is_url(url)
}

/// Also hides the value in `--token VALUE`.
fn redact_words(words: &[impl AsRef<str>]) -> Vec<String> {
    let words = words.iter().map(AsRef::as_ref);
    let pairs = std::iter::once("").chain(words.clone()).zip(words);
    pairs
        .map(|(previous, word)| {
            if is_token_permission(previous, word) {
                redact_urls(word)
            } else if is_credential_flag(previous) {
                PLACEHOLDER.to_owned()
            } else {
                redact_text(word)
            }
        })
        .collect()
}

/// Hides the values in `password=VALUE` and `Authorization: VALUE`, and the credentials of URLs.
fn redact_text(text: &str) -> String {
    let mut separators = text.match_indices(['=', ':']).map(|(position, _)| position);
    match separators.find(|&end| names_credential(text[..end].trim_end_matches('"'))) {
        Some(end) if !is_variable_reference(&text[end + 1..]) => {
            redact_text(&text[..end]) + &text[end..=end] + PLACEHOLDER
        }
        _ if text.contains(' ') => redact_words(&text.split(' ').collect::<Vec<_>>()).join(" "),
        _ if text.ends_with("/metrics") && !text.contains(['@', '?']) => text.to_owned(),
        _ => redact_urls(text),
    }
}
