//! The compiled built-in plugins, and the SDK sources that `plugin new` copies into projects.
//!
//! The build script compiles every plugin in `plugins/` for `wasm32-wasip2`. This crate embeds the components, so that
//! the binary is self-contained. It does not run them.

mod project;

use std::io::Read as _;

use flate2::read::DeflateDecoder;

pub use project::{Template, templates, world, world_file};

#[derive(Clone, Copy)]
pub struct Bundled {
    /// The name in snake case, for example `quorum_list`.
    pub name: &'static str,
    /// The plugin's one-sentence summary.
    pub summary: &'static str,
    /// Alternative names of the plugin.
    pub aliases: &'static [&'static str],
    pub size_bytes: usize,
    /// The offset of the name and summary in the component, if several plugins share the component.
    text_at: Option<usize>,
    deflated: &'static [u8],
}

impl Bundled {
    #[must_use]
    pub fn wasm(&self) -> Vec<u8> {
        let mut wasm = Vec::with_capacity(self.size_bytes);
        // The build script produced this data, so decompression cannot fail. If it did, the host would reject the
        // truncated plugin as corrupt.
        DeflateDecoder::new(self.deflated)
            .read_to_end(&mut wasm)
            .ok();
        if let Some(room) = self.text_at.and_then(|at| wasm.get_mut(at..)) {
            let text = format!("{}\n{}", self.name, self.summary);
            for (byte, letter) in room.iter_mut().zip(text.bytes()) {
                *byte = letter;
            }
        }
        wasm
    }
}

impl std::fmt::Debug for Bundled {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "BuiltinPlugin({}, {} bytes)", self.name, self.size_bytes)
    }
}

static ALL: &[Bundled] = include!(concat!(env!("OUT_DIR"), "/bundled.rs"));

pub fn all() -> &'static [Bundled] {
    ALL
}

/// Finds a plugin by name or alias. `quorum_list`, `quorum-list`, `quorum_list.wasm` and `quorum-list.wasm` are
/// equivalent.
pub fn find(name: &str) -> Option<&'static Bundled> {
    let name = name.strip_suffix(".wasm").unwrap_or(name).replace('-', "_");
    let is_meant = |bundled: &&Bundled| bundled.name == name || bundled.aliases.contains(&&*name);
    ALL.iter().find(is_meant)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Preamble of a component: `\0asm`, version 13, layer 1.
    const COMPONENT: [u8; 8] = [0, b'a', b's', b'm', 13, 0, 1, 0];

    #[test]
    fn every_plugin_is_a_component_and_small() {
        assert!(!all().is_empty());
        for bundled in all() {
            let wasm = bundled.wasm();
            assert_eq!(wasm[..8], COMPONENT, "{}", bundled.name);
            assert_eq!(wasm.len(), bundled.size_bytes, "{}", bundled.name);
            // Benchmarks that read templates include a template engine, a YAML parser and schemas.
            assert!(wasm.len() < 2 << 20, "{bundled:?}");
        }
        // Names are sorted and unique.
        let is_before = |pair: &[Bundled]| matches!(pair, [a, b] if a.name < b.name);
        assert!(all().windows(2).all(is_before));
    }

    #[test]
    fn an_alias_is_another_name() {
        let plugin = find("clusterloader2").unwrap();
        assert_eq!(plugin.name, "pod_startup_latency");
        let names = all().iter().map(|bundled| bundled.name);
        for alias in all().iter().flat_map(|bundled| bundled.aliases) {
            assert!(!names.clone().any(|name| name == *alias), "{alias}");
        }
    }

    #[test]
    fn the_readme_has_every_plugin() {
        let readme = include_str!("../../README.md");
        for bundled in all() {
            let entry = format!("- [`{}`](", bundled.name);
            assert!(readme.contains(&entry), "no {entry} in plugins/README.md");
        }
        let entries = readme.lines().filter(|line| line.starts_with("- [`"));
        assert_eq!(entries.count(), all().len());
    }

    #[test]
    fn few_generators_listen_to_what_came_back() {
        for bundled in all() {
            let wasm = bundled.wasm();
            let names = |interface: &str| {
                let bytes = interface.as_bytes();
                wasm.windows(bytes.len()).any(|window| window == bytes)
            };
            let reactive = ["kubelets", "post_del", "replay"].contains(&bundled.name);
            assert_eq!(names("kperf:workload/feedback@"), reactive, "{bundled:?}");
            let worlds = [
                "kperf:workload/generator@",
                "kperf:report/exporter@",
                "kperf:benchmark/benchmark@",
                "kperf:tool/tool@",
            ];
            let [_, exporter, benchmark, _] = worlds.map(names);
            assert_eq!(worlds.into_iter().filter(|world| names(world)).count(), 1);
            // Plugins of each world can reach only what their world allows.
            assert_eq!(names("kperf:report/sink@"), exporter, "{bundled:?}");
            // Some benchmarks only drive load.
            assert!(
                benchmark || !names("kperf:benchmark/cluster@"),
                "{bundled:?}"
            );
        }
    }

    #[test]
    fn kperf_request_kinds_are_bundled() {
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
    fn a_name_is_found_in_all_its_spellings() {
        for name in [
            "quorum_list",
            "quorum-list",
            "quorum_list.wasm",
            "quorum-list.wasm",
        ] {
            assert_eq!(find(name).map(|bundled| bundled.name), Some("quorum_list"));
        }
        for name in ["", "quorum", "./quorum_list.wasm", "quorum_list.wasm.wasm"] {
            assert!(find(name).is_none(), "{name}");
        }
    }
}
