//! Input that would have no effect, and files that turn the cleanup off.

use kperf_sdk::benchmark::prelude::*;

use crate::names::code;

/// The label of the run context that is present if input without an effect is only a warning.
const LENIENT_LABEL: &str = "kperf-host.io/lenient";
const LOAD_FLAGS_LABEL: &str = "kperf-host.io/load-flags";

/// Rejects the input that `messages` describe, or warns about it with `--lenient`. Call this before the first write.
pub fn reject_ignored_input(context: &RunContext, messages: &[String]) -> Result<(), Failure> {
    if !messages.is_empty() && context.label(LENIENT_LABEL).is_none() {
        let messages = messages.join("; ");
        let message = format!("{messages}; to accept input that has no effect, pass --lenient");
        return Err(Failure::invalid_config("", message));
    }
    for message in messages {
        findings::warning(code::INPUT_IGNORED, message);
    }
    Ok(())
}

/// Returns a message for each flag that has no effect if the benchmark sends no load.
pub fn load_flag_messages(context: &RunContext) -> impl Iterator<Item = String> {
    let messages = context.label(LOAD_FLAGS_LABEL).unwrap_or_default();
    messages.lines().map(str::to_owned)
}

/// Asks the host to skip the cleanup, as with `--keep`. An experiment and `--cleanup` take precedence.
pub fn keep_objects() {
    run::report_fact("keepObjects", "true");
}
