//! Converts the core modules that C and Go compilers produce into components.

use std::{fs, path::Path};

use anyhow::{Context as _, bail};
use wasi_preview1_component_adapter_provider::{
    WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME, WASI_SNAPSHOT_PREVIEW1_REACTOR_ADAPTER,
};
use wasm_encoder::{CustomSection, Section as _};
use wasmparser::{Parser, Payload};
use wit_component::ComponentEncoder;

/// Name prefix of the custom section that declares the world of a core module.
const WORLD_SECTION: &str = "component-type";

/// True if the bytes start like a component rather than a core module.
#[must_use]
pub fn is_component(bytes: &[u8]) -> bool {
    Parser::is_component(bytes)
}

/// Converts a core module to a component. The module's exports determine its world. The world's type is read from
/// `project` if it is there.
pub fn from_core_module(module: &[u8], project: &Path) -> anyhow::Result<Vec<u8>> {
    let mut module = module.to_vec();
    let info = ModuleInfo::read(&module)?;
    if !info.has_world {
        let name = info.world()?;
        let project_world = fs::read(project.join(kperf_plugins::world_file(name))).ok();
        let world = project_world
            .or_else(|| Some(info.with_exported_version(kperf_plugins::world(name)?)))
            .with_context(|| format!("unknown WIT world {name}"))?;
        let section = CustomSection {
            name: WORLD_SECTION.into(),
            data: world.into(),
        };
        section.append_to(&mut module);
    }
    let mut encoder = ComponentEncoder::default()
        .validate(true)
        .module(&module)?
        .adapter(
            WASI_SNAPSHOT_PREVIEW1_ADAPTER_NAME,
            WASI_SNAPSHOT_PREVIEW1_REACTOR_ADAPTER,
        )?;
    encoder.encode()
}

/// The exports and metadata of a core module.
#[derive(Default)]
struct ModuleInfo {
    exports: Vec<String>,
    has_world: bool,
}

impl ModuleInfo {
    fn read(module: &[u8]) -> anyhow::Result<Self> {
        let mut info = Self::default();
        for payload in Parser::new(0).parse_all(module) {
            match payload.context("not a WebAssembly module")? {
                Payload::ExportSection(section) => {
                    for export in section {
                        info.exports.push(export?.name.to_owned());
                    }
                }
                Payload::CustomSection(section) => {
                    info.has_world |= section.name().starts_with(WORLD_SECTION);
                }
                _ => {}
            }
        }
        Ok(info)
    }

    fn exports(&self, interface: &str) -> bool {
        self.exports
            .iter()
            .any(|name| name.starts_with(interface) && name[interface.len()..].starts_with('@'))
    }

    /// Gives `kperf:workload` in an encoded world the version that the module exports. The encoder matches exports by their
    /// exact names, and a project from an earlier release has the bindings of an earlier patch version.
    fn with_exported_version(&self, mut world: Vec<u8>) -> Vec<u8> {
        const PACKAGE: &[u8] = b"kperf:workload/";
        let version = self.exports.iter().find_map(|name| {
            let (version, _) = name
                .strip_prefix("kperf:workload/generator@")?
                .split_once('#')?;
            // Names have a length prefix, so only a version of the same length can replace another.
            (version.starts_with("0.1.") && version.len() == "0.1.0".len()).then_some(version)
        });
        let Some(version) = version else {
            return world;
        };
        for start in 0..world.len() {
            let name = &mut world[start..];
            if name.starts_with(PACKAGE)
                && let Some(at) = name.iter().position(|byte| *byte == b'@')
                && let Some(written) = name.get_mut(at + 1..=at + version.len())
            {
                written.copy_from_slice(version.as_bytes());
            }
        }
        world
    }

    fn world(&self) -> anyhow::Result<&'static str> {
        let has_feedback = self.exports("kperf:workload/feedback");
        let has_arrivals = self.exports("kperf:workload/arrivals");
        Ok(if self.exports("kperf:workload/generator") {
            match (has_feedback, has_arrivals) {
                (false, false) if self.exports("kperf:workload/workflows") => "workflow-generator",
                (false, false) => "generator",
                (true, false) => "reactive-generator",
                (false, true) => "replay-generator",
                (true, true) => "reactive-replay-generator",
            }
        } else if self.exports("kperf:benchmark/benchmark") {
            "benchmark"
        } else if self.exports("kperf:report/exporter") {
            "exporter"
        } else if self.exports("kperf:tool/tool") {
            "tool"
        } else {
            bail!(
                "the module exports no kperf-host interface; `kperf-host plugin new` creates a project with the required exports"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn world_gets_the_version_of_an_earlier_project() {
        let info = ModuleInfo {
            exports: vec!["kperf:workload/generator@0.1.0#open".to_owned()],
            has_world: false,
        };
        let world = info.with_exported_version(kperf_plugins::world("reactive-generator").unwrap());
        let text = String::from_utf8_lossy(&world);
        let names: Vec<&str> = text.split("kperf:workload/").skip(1).collect();
        assert!(names.iter().any(|name| name.starts_with("feedback@")));
        for name in names {
            assert!(name.split_once('@').unwrap().1.starts_with("0.1.0"));
        }
    }
}
