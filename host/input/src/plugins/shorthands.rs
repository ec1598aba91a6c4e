//! The built-in plugins for which a command, a profile key or a file extension is shorthand.
//!
//! Apart from kperf's request keys (`input/profile/request_kind.rs`), this is the only place in the host that names a
//! plugin. Everything else follows from manifests; `tests/library/tests/library/builtin_plugin_names.rs` enforces this.

use kperf_runtime::Plugin;

/// The benchmark that `search` runs.
pub const SEARCH: &str = "search";
/// The benchmark whose file `search` accepts instead of a profile.
pub const SEARCH_OPERATOR: &str = "operator";
/// The generator that reads the log for `top`.
pub const TOP: &str = "replay";
/// The benchmark that `warmup` runs.
pub const WARMUP: &str = "warmup";
/// The generator behind the profile keys `request` and `steps`.
pub const REQUEST: &str = "request";
/// The exporter for the results of kperf's commands: `bench`, `runner run` and `runnergroup result`.
pub const KPERF_RESULT: &str = "kperf_json";
/// The exporter for reports that the host reads back, such as those of `runner pod`.
pub const REPORT: &str = "json";
/// The exporter that `--output FILE` selects for each file extension.
pub const EXPORTER_BY_EXTENSION: [(&str, &str); 6] = [
    ("json", REPORT),
    ("html", "html"),
    ("htm", "html"),
    ("csv", "csv"),
    ("xml", "junit"),
    ("md", "markdown"),
];

/// Returns whether `plugin` is the built-in plugin of this name. A third-party file may declare any name.
pub fn is_plugin(plugin: &Plugin, name: &str) -> bool {
    plugin.is_trusted() && plugin.manifest().name == name
}
