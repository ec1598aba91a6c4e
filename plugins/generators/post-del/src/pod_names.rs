//! Names of created objects: `kperf-<run>-<shard>-<number>`.
//!
//! kperf uses the current time for the first part, but a component has no clock. `<run>` is a digest of the run ID, the
//! seed, and the profile's phase and entry, so that names do not collide between runs or between the entries of one
//! run. The shard distinguishes instances, and the number distinguishes requests.

use kperf_sdk::generator::OpenContext;
use kperf_sdk::random::digest;

/// Generates the names of the objects that one plugin instance creates.
#[derive(Debug)]
pub(crate) struct NameGenerator {
    prefix: String,
    run_label: String,
    next: u64,
}

impl NameGenerator {
    pub(crate) fn new(context: &OpenContext) -> Self {
        let label = |key| context.label(key).unwrap_or_default();
        let run = label("run-id");
        let identity = [
            run,
            &context.seed.to_string(),
            label("phase"),
            label("entry"),
        ];
        let digest = digest(identity.join("\n").as_bytes());
        let run_label = if is_label_value(run) {
            run.to_owned()
        } else {
            format!("{digest:016x}")
        };
        Self {
            prefix: format!("kperf-{digest:016x}-{}-", context.shard),
            run_label,
            next: 0,
        }
    }

    /// Returns the common prefix of this instance's names; a number follows it.
    pub(crate) fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns the value of the run labels: the run ID if it is a valid label value, otherwise the digest.
    pub(crate) fn run_label(&self) -> &str {
        &self.run_label
    }

    pub(crate) fn next_number(&mut self) -> u64 {
        let number = self.next;
        self.next += 1;
        number
    }
}

/// Returns true if `text` is a valid Kubernetes label value. The empty value is rejected, because it would not identify
/// the run.
fn is_label_value(text: &str) -> bool {
    let is_alphanumeric = |byte: Option<u8>| byte.is_some_and(|byte| byte.is_ascii_alphanumeric());
    text.len() <= 63
        && is_alphanumeric(text.bytes().next())
        && is_alphanumeric(text.bytes().last())
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

#[cfg(test)]
mod tests;
