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
            .or_else(|| kperf_plugins::world(name))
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
