//! The interfaces and versions that a plugin may use.

use kperf_text::one_line;
use semver::Version;

use super::{InspectErrorBuilder, World, split_version};
use crate::error::{PluginError, REBUILD_HINT};

/// The `kperf:` packages that this host supports, with their versions.
pub const SUPPORTED_PACKAGES: [(&str, &str); 5] = [
    ("kperf:core", "0.1.0"),
    ("kperf:workload", "0.1.1"),
    ("kperf:report", "0.1.0"),
    ("kperf:benchmark", "0.1.9"),
    ("kperf:tool", "0.1.0"),
];

const GENERATOR_IMPORTS: [&str; 6] = [
    "kperf:core/vocabulary",
    "kperf:core/logging",
    "kperf:workload/requests",
    "kperf:workload/data",
    "kperf:workload/counters",
    "kperf:workload/discovery",
];

const EXPORTER_IMPORTS: [&str; 4] = [
    "kperf:core/vocabulary",
    "kperf:core/logging",
    "kperf:report/samples",
    "kperf:report/sink",
];

const BENCHMARK_IMPORTS: [&str; 9] = [
    "kperf:core/vocabulary",
    "kperf:core/logging",
    "kperf:benchmark/cluster",
    "kperf:benchmark/tracking",
    "kperf:benchmark/load",
    "kperf:benchmark/nodes",
    "kperf:benchmark/servers",
    "kperf:benchmark/prometheus",
    "kperf:benchmark/run",
];

const TOOL_IMPORTS: [&str; 2] = ["kperf:core/vocabulary", "kperf:core/logging"];

/// The WASI interfaces that a plugin may import. Languages with their own runtime import most of WASI 0.2 without using
/// it, so everything but HTTP is allowed. File and socket access is denied at call time.
const ALLOWED_WASI_IMPORTS: &[&str] = &[
    "wasi:cli/environment",
    "wasi:cli/exit",
    "wasi:cli/stderr",
    "wasi:cli/stdin",
    "wasi:cli/stdout",
    "wasi:cli/terminal-input",
    "wasi:cli/terminal-output",
    "wasi:cli/terminal-stderr",
    "wasi:cli/terminal-stdin",
    "wasi:cli/terminal-stdout",
    "wasi:clocks/monotonic-clock",
    "wasi:clocks/wall-clock",
    "wasi:filesystem/preopens",
    "wasi:filesystem/types",
    "wasi:io/error",
    "wasi:io/poll",
    "wasi:io/streams",
    "wasi:random/insecure",
    "wasi:random/insecure-seed",
    "wasi:random/random",
    "wasi:sockets/instance-network",
    "wasi:sockets/ip-name-lookup",
    "wasi:sockets/network",
    "wasi:sockets/tcp",
    "wasi:sockets/tcp-create-socket",
    "wasi:sockets/udp",
    "wasi:sockets/udp-create-socket",
];

pub(super) fn check_version(
    errors: &InspectErrorBuilder<'_>,
    interface: &str,
    version: &str,
    exported: bool,
) -> Result<(), PluginError> {
    let package = interface.split('/').next().unwrap_or(interface);
    let requested = one_line(&format!("{interface}@{version}"), 120);
    let Some((_, supported)) = SUPPORTED_PACKAGES.iter().find(|(name, _)| *name == package) else {
        // An unknown export is harmless, as the host never calls it. An unknown import is rejected, as the plugin may
        // call it.
        if exported {
            return Ok(());
        }
        return Err(forbidden_import(
            errors,
            &requested,
            "this version of kperf-host does not provide the imported package",
        ));
    };
    if is_compatible(version, supported, exported) {
        return Ok(());
    }
    let (host_verb, plugin_verb) = if exported {
        ("accepts", "exports")
    } else {
        ("provides", "requires")
    };
    Err(errors
        .build(
            "unknown-version",
            format!("the plugin {plugin_verb} {requested}, but this version of kperf-host {host_verb} {supported}"),
        )
        .with_hint(
            "build the plugin against the WIT files of this kperf-host version, or use a kperf-host version that supports the plugin's interface",
        ))
}

/// Patch releases of `0.N` only add functions. A plugin may therefore import an interface at this host's patch version
/// or older, and export an interface at any patch version. Prereleases are never compatible.
pub(super) fn is_compatible(version: &str, supported: &str, exported: bool) -> bool {
    let (Ok(requested), Ok(supported)) = (Version::parse(version), Version::parse(supported))
    else {
        return false;
    };
    requested.pre.is_empty()
        && requested.major == supported.major
        && requested.minor == supported.minor
        && (exported || requested.patch <= supported.patch)
}

/// Returns the WASI imports. Fails if another import does not belong to the plugin's world.
pub(super) fn check_imports(
    errors: &InspectErrorBuilder<'_>,
    world: World,
    imports: &[String],
) -> Result<Vec<String>, PluginError> {
    let mut wasi = Vec::new();
    for import in imports {
        let (interface, version) = split_version(import);
        let display_name = one_line(import, 120);
        if interface.starts_with("kperf:") {
            let allowed: &[&str] = match world {
                World::Exporter => &EXPORTER_IMPORTS,
                World::Benchmark => &BENCHMARK_IMPORTS,
                World::Tool => &TOOL_IMPORTS,
                _ => &GENERATOR_IMPORTS,
            };
            let all_imports = [
                &EXPORTER_IMPORTS[..],
                &BENCHMARK_IMPORTS,
                &TOOL_IMPORTS,
                &GENERATOR_IMPORTS,
            ];
            // The package and its version exist, but the interface does not.
            if !all_imports.concat().contains(&interface) {
                let message = format!("the plugin imports the unknown interface {display_name}");
                return Err(errors
                    .build("interface-mismatch", message)
                    .with_hint(REBUILD_HINT));
            }
            if !allowed.contains(&interface) {
                return Err(forbidden_import(
                    errors,
                    &display_name,
                    &format!("this interface is not available in the {world} world"),
                ));
            }
        } else if interface.starts_with("wasi:http/") {
            return Err(forbidden_import(
                errors,
                &display_name,
                "plugins have no network access: kperf-host sends the requests; for JavaScript, disable \
                 the features `http` and `fetch-event` of componentize-js",
            ));
        } else if interface.starts_with("wasi:") && version != "0.2" && !version.starts_with("0.2.")
        {
            return Err(forbidden_import(
                errors,
                &display_name,
                "kperf-host supports only WASI 0.2; build the plugin for wasm32-wasip2",
            ));
        } else if ALLOWED_WASI_IMPORTS.contains(&interface) {
            wasi.push(import.clone());
        } else {
            return Err(forbidden_import(
                errors,
                &display_name,
                "plugins may import only the interfaces of their WIT world and a sandboxed WASI 0.2",
            ));
        }
    }
    wasi.sort_unstable();
    Ok(wasi)
}

fn forbidden_import(errors: &InspectErrorBuilder<'_>, import: &str, hint: &str) -> PluginError {
    errors
        .build("forbidden-import", format!("forbidden import {import}"))
        .with_hint(hint)
}
