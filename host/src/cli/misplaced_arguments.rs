//! Detects a plugin or a URL in place of an input file, and an input file in place of a plugin.

use std::path::Path;

use kperf_text::{flag, shell_quote};

use super::usage_errors::{is_url, redact_urls};
use crate::{
    plugins::{is_known_name, is_reference},
    process::exit_code::{ExitError, bail_usage},
};

/// Checks the FILE argument of `command`.
pub(super) fn check_file(file: &Path, command: &str) -> Result<(), ExitError> {
    let name = file.to_string_lossy();
    if file.exists() && !name.ends_with(".wasm") {
        return Ok(());
    }
    if is_url(&name) {
        bail_usage!(
            "{} is a URL, not a file; select the API server with --server URL, and the requests with a load profile or --plugin",
            redact_urls(&name)
        );
    }
    if name.ends_with(".wasm") || is_reference(&name) || is_known_name(&name) {
        bail_usage!(
            "{name} is a plugin, not an input file; use `kperf-host {command} {}`",
            flag("--plugin", &name)
        );
    }
    Ok(())
}

/// Checks the `--plugin` of `command`.
pub(super) fn check_plugin(name: &str, command: &str) -> Result<(), ExitError> {
    if name.ends_with(".yaml") || name.ends_with(".yml") {
        bail_usage!(
            "{name} is an input file, not a plugin; use `kperf-host {command} {}`",
            shell_quote(name)
        );
    }
    Ok(())
}
