//! Detects a plugin, a URL or an API path in place of an input file, and an input file in place of a plugin.

use std::path::{Path, PathBuf};

use kperf_input::plugins::{PluginLoader, is_reference, shorthands};
use kperf_plan::Input;
use kperf_process::exit_code::{ExitError, bail_usage};
use kperf_run::output::url_redaction::{is_url, redact_urls};
use kperf_text::{flag, shell_quote};

/// The first segments of the API server's paths.
const API_ROOTS: [&str; 8] = [
    "api", "apis", "healthz", "livez", "metrics", "openapi", "readyz", "version",
];

/// Checks FILE and `--plugin` of `command`, and combines them with `--config`.
pub(super) fn to_input(
    command: &str,
    files: &[PathBuf],
    plugin: Option<String>,
    config: Option<PathBuf>,
    loader: &PluginLoader,
) -> Result<Input, ExitError> {
    files
        .iter()
        .try_for_each(|file| check_file(file, command, loader))?;
    plugin
        .iter()
        .try_for_each(|name| check_plugin(name, command))?;
    Ok(match plugin {
        Some(name) if files.is_empty() => Input::Plugin { name, config },
        plugin => Input::Files {
            paths: files.to_vec(),
            plugin,
        },
    })
}

fn check_file(file: &Path, command: &str, loader: &PluginLoader) -> Result<(), ExitError> {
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
    if name.ends_with(".wasm") || is_reference(&name) || loader.is_known_name(&name) {
        bail_usage!(
            "{name} is a plugin, not an input file; use `kperf-host {command} {}`",
            flag("--plugin", &name)
        );
    }
    if let Some(path) = to_api_path(&name) {
        bail_usage!(
            "{name} is an API path, not a file; to send requests to it, use `kperf-host {command} --plugin {} {}`",
            shorthands::REQUEST,
            flag("--set", format_args!("path={path}"))
        );
    }
    Ok(())
}

/// Returns the path on the API server that `name` spells, with or without the first slash.
fn to_api_path(name: &str) -> Option<String> {
    let path = name.strip_prefix('/').unwrap_or(name);
    let root = path.split(['/', '?']).next()?;
    // A relative name may also be a misspelt file in a directory such as `api`.
    let is_file = path == name && (Path::new(root).exists() || !path.contains('/'));
    (API_ROOTS.contains(&root) && !is_file).then(|| format!("/{path}"))
}

fn check_plugin(name: &str, command: &str) -> Result<(), ExitError> {
    if name.ends_with(".yaml") || name.ends_with(".yml") {
        bail_usage!(
            "{name} is an input file, not a plugin; use `kperf-host {command} {}`",
            shell_quote(name)
        );
    }
    Ok(())
}
