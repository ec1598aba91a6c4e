//! The compiled built-in plugins, and the SDK sources that `plugin new` copies into projects.
//!
//! The build script compiles every plugin in `plugins/` for `wasm32-wasip2`. This crate embeds the components, so that
//! the binary is self-contained. It does not run them.

mod scaffold;

use std::io::Read as _;

use flate2::read::DeflateDecoder;
use wasm_encoder::{CustomSection, Section as _};

pub use scaffold::{Template, templates, update_sdk, world, world_file};

#[derive(Clone, Copy)]
pub struct BuiltinPlugin {
    /// The name in snake case, for example `quorum_list`.
    pub name: &'static str,
    /// The plugin's one-sentence summary.
    pub summary: &'static str,
    /// Alternative names of the plugin.
    pub aliases: &'static [&'static str],
    /// SHA-256 of [`Self::wasm`] in lower-case hexadecimal. The build computes the digests, to shorten each start.
    pub sha256: &'static str,
    /// SHA-256 of the component without its manifest section.
    pub code_sha256: &'static str,
    outline: &'static [u8],
    deflated_manifest: &'static [u8],
    /// Several plugins may share a component; the manifest selects one of them.
    deflated_component: &'static [u8],
}

impl BuiltinPlugin {
    /// The content of the plugin's manifest section.
    #[must_use]
    pub fn manifest_json(&self) -> Vec<u8> {
        inflate(self.deflated_manifest)
    }

    /// The component, with its manifest section.
    #[must_use]
    pub fn wasm(&self) -> Vec<u8> {
        self.with_manifest(inflate(self.deflated_component))
    }

    /// The import, export and manifest sections of the component. They suffice to load code that is already compiled,
    /// and take far less time to get than [`Self::wasm`].
    #[must_use]
    pub fn outline(&self) -> Vec<u8> {
        self.with_manifest(self.outline.to_vec())
    }

    fn with_manifest(&self, mut wasm: Vec<u8>) -> Vec<u8> {
        let section = CustomSection {
            name: "kperf:manifest".into(),
            data: self.manifest_json().into(),
        };
        section.append_to(&mut wasm);
        wasm
    }
}

fn inflate(deflated: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(4 * deflated.len());
    // The build script produced this data, so decompression cannot fail. If it did, the host would reject the truncated
    // plugin as corrupt.
    DeflateDecoder::new(deflated).read_to_end(&mut bytes).ok();
    bytes
}

impl std::fmt::Debug for BuiltinPlugin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "BuiltinPlugin({})", self.name)
    }
}

static PLUGINS: &[BuiltinPlugin] = include!(concat!(env!("OUT_DIR"), "/bundled.rs"));

pub fn all() -> &'static [BuiltinPlugin] {
    PLUGINS
}

/// Finds a plugin by name or alias. `quorum_list`, `quorum-list`, `quorum_list.wasm` and `quorum-list.wasm` are
/// equivalent.
pub fn find(name: &str) -> Option<&'static BuiltinPlugin> {
    let name = name.strip_suffix(".wasm").unwrap_or(name).replace('-', "_");
    let is_match =
        |plugin: &&BuiltinPlugin| plugin.name == name || plugin.aliases.contains(&&*name);
    PLUGINS.iter().find(is_match)
}

#[cfg(test)]
mod tests {
    use memchr::memmem;

    use super::*;

    /// Preamble of a component: `\0asm`, version 13, layer 1.
    const COMPONENT_PREAMBLE: [u8; 8] = [0, b'a', b's', b'm', 13, 0, 1, 0];

    #[test]
    fn builtin_plugins_are_wasm_components_under_2_mib() {
        assert!(!all().is_empty());
        for plugin in all() {
            let wasm = plugin.wasm();
            assert_eq!(wasm[..8], COMPONENT_PREAMBLE, "{}", plugin.name);
            // Benchmarks that read templates include a template engine, a YAML parser and schemas.
            assert!(wasm.len() < 2 << 20, "{plugin:?}");
        }
        // Names are sorted and unique.
        let is_before = |pair: &[BuiltinPlugin]| matches!(pair, [a, b] if a.name < b.name);
        assert!(all().windows(2).all(is_before));
    }

    #[test]
    fn aliases_resolve_and_do_not_shadow_plugin_names() {
        let plugin = find("clusterloader2").unwrap();
        assert_eq!(plugin.name, "pod_startup_latency");
        let names = all().iter().map(|plugin| plugin.name);
        for alias in all().iter().flat_map(|plugin| plugin.aliases) {
            assert!(!names.clone().any(|name| name == *alias), "{alias}");
        }
    }

    #[test]
    fn readme_lists_every_builtin_plugin() {
        let readme = include_str!("../../README.md");
        for plugin in all() {
            let entry = format!("- [`{}`](", plugin.name);
            assert!(readme.contains(&entry), "no {entry} in plugins/README.md");
        }
        let entries = readme.lines().filter(|line| line.starts_with("- [`"));
        assert_eq!(entries.count(), all().len());
    }

    #[test]
    fn plugins_use_only_expected_wit_interfaces() {
        for plugin in all() {
            let wasm = plugin.wasm();
            let uses = |interface: &str| memmem::find(&wasm, interface.as_bytes()).is_some();
            let reactive = ["kubelets", "post_del", "replay"].contains(&plugin.name);
            assert_eq!(uses("kperf:workload/feedback@"), reactive, "{plugin:?}");
            let worlds = [
                "kperf:workload/generator@",
                "kperf:report/exporter@",
                "kperf:benchmark/benchmark@",
                "kperf:tool/tool@",
            ];
            let [_, exporter, benchmark, _] = worlds.map(uses);
            assert_eq!(worlds.into_iter().filter(|world| uses(world)).count(), 1);
            // Plugins of each world can reach only what their world allows.
            assert_eq!(uses("kperf:report/sink@"), exporter, "{plugin:?}");
            // Some benchmarks only drive load.
            assert!(benchmark || !uses("kperf:benchmark/cluster@"), "{plugin:?}");
        }
    }

    #[test]
    fn every_kperf_request_type_has_a_builtin_plugin() {
        for name in [
            "stale_list",
            "quorum_list",
            "watch_list",
            "stale_get",
            "quorum_get",
            "get_pod_log",
            "patch",
            "put",
            "post_del",
        ] {
            assert!(find(name).is_some(), "{name}");
        }
    }

    #[test]
    fn plugin_lookup_accepts_dashes_and_wasm_suffix() {
        for name in [
            "quorum_list",
            "quorum-list",
            "quorum_list.wasm",
            "quorum-list.wasm",
        ] {
            assert_eq!(find(name).map(|plugin| plugin.name), Some("quorum_list"));
        }
        for name in ["", "quorum", "./quorum_list.wasm", "quorum_list.wasm.wasm"] {
            assert!(find(name).is_none(), "{name}");
        }
    }
}
