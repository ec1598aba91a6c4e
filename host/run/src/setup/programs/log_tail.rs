//! Prepares the last lines of a program's log for the terminal. A program may log its arguments and its environment.

use std::cmp::Reverse;

use kperf_engine::request::redaction::{names_credential, redact_server_text, redact_url};
use kperf_input::common_keys::ProgramSpec;

const PLACEHOLDER: &str = "[redacted]";
/// A shorter value is a part of too many other words.
const MIN_SECRET_BYTES: usize = 4;
const MAX_LINE_BYTES: usize = 500;

/// Hides the secrets that the file passes to the program, and the run's credentials. Indents the lines.
pub(super) fn redact(tail: &str, spec: &ProgramSpec) -> String {
    let mut secrets = Vec::from_iter(
        named_values(spec)
            .filter(|(name, value)| looks_secret(name, value))
            // The tail may start in the middle of a value that has several lines.
            .flat_map(|(_, value)| value.lines().map(str::trim))
            .filter(|value| value.len() >= MIN_SECRET_BYTES),
    );
    // A secret may contain a shorter secret.
    secrets.sort_by_key(|secret| Reverse(secret.len()));
    let hide = |text: String, secret: &&str| text.replace(secret, PLACEHOLDER);
    let text = secrets.iter().fold(tail.to_owned(), hide);
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    let lines = lines.map(|line| kperf_text::one_line(&redact_server_text(line), MAX_LINE_BYTES));
    Vec::from_iter(lines.map(|line| format!("  {line}"))).join("\n")
}

/// Returns each value with its flag or its environment variable.
fn named_values(spec: &ProgramSpec) -> impl Iterator<Item = (&str, &str)> {
    let arguments = spec.arguments.iter().map(String::as_str);
    let previous = std::iter::once("").chain(arguments.clone());
    let whole = previous
        .zip(arguments.clone())
        .filter(|(_, word)| !word.starts_with('-'));
    let assigned = arguments.clone().filter_map(|word| word.split_once('='));
    // An argument may be a script, or a list of assignments.
    let embedded = arguments
        .flat_map(|argument| argument.split([' ', ',', ';']))
        .filter_map(|word| word.split_once('='))
        .map(|(name, value)| (name, value.trim_matches(['"', '\''])));
    let environment = spec.environment.iter();
    let environment = environment.map(|(name, value)| (name.as_str(), value.as_str()));
    whole.chain(assigned).chain(embedded).chain(environment)
}

/// Applies the rules for query parameters to a flag or an environment variable. A URL may also have a password.
fn looks_secret(name: &str, value: &str) -> bool {
    let query = format!("?{name}={value}");
    let has_user = value.contains("://") && value.contains('@');
    names_credential(name) || redact_url(&query) != query || has_user
}
