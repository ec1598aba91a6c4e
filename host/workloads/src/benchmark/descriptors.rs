//! Reads the descriptors of a benchmark's metrics from its manifest.

use kperf_process::exit_code::{ExitError, bail_usage};
use kperf_results::descriptor::{self, Descriptors};
use kperf_runtime::{Declarations, Plugin};

/// Fails if the plugin's `x-metrics` is invalid.
pub fn declared_descriptors(plugin: &Plugin) -> Result<Descriptors, ExitError> {
    let (name, declarations) = (&plugin.manifest().name, &plugin.manifest().declarations);
    let Some(keyword) = &declarations.metrics else {
        return Ok(Descriptors::default());
    };
    let is_result = |name: &str| {
        let mut results = declarations.results.iter();
        declarations.results.is_empty()
            || results.any(|result| Declarations::matches_result(result, name))
    };
    if let Err(problem) = descriptor::validate(keyword, is_result) {
        bail_usage!(
            "the plugin {name} has an invalid `x-metrics`: {}",
            kperf_text::one_line(&problem, 600)
        );
    }
    Ok(Descriptors::from_declaration(keyword))
}
