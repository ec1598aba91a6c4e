//! Inspects a component without compiling or running it: its world, imports, interface versions and manifest. Validating
//! its code is left to the compiler.

mod interfaces;
mod world;

use data_encoding::HEXLOWER;
use kperf_text::one_line;
use ring::digest::{Context, SHA256};
use wasmparser::{ComponentExternalKind, Encoding, Parser, Payload};

use self::interfaces::{check_imports, check_version};
pub use self::{interfaces::SUPPORTED_PACKAGES, world::World};
use crate::{
    error::{Phase, PluginError, PluginErrorDetails},
    limits::Limits,
    manifest::{Parts, PluginManifest, UPDATE_HINT},
};

/// The result of statically inspecting a component.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inspection {
    pub world: World,
    /// True if the plugin exports `kperf:workload/feedback`.
    pub feedback: bool,
    /// True if the plugin exports `kperf:workload/arrivals`.
    pub arrivals: bool,
    /// True if the plugin exports `kperf:workload/workflows`.
    pub workflows: bool,
    /// All `kperf:` interfaces that the plugin imports and exports, sorted.
    pub interfaces: Vec<InterfaceUse>,
    /// For example `wasi:cli/stderr@0.2.6`.
    pub wasi_imports: Vec<String>,
    /// SHA-256 of the component in lower-case hexadecimal.
    pub sha256: String,
    /// SHA-256 of the component without its manifest section. Components that differ only in that section share their
    /// compiled code.
    pub code_sha256: String,
    /// The content of the manifest section, if the component has one.
    pub manifest: Option<PluginManifest>,
}

/// The digests of a component; see the fields of [`Inspection`].
#[derive(Clone, Debug)]
pub struct Digests {
    pub sha256: String,
    pub code_sha256: String,
}

impl Digests {
    /// Both digests cover the bytes before the manifest section, so those bytes are hashed only once.
    fn compute(parts: &Parts<'_>) -> Self {
        let [before, after] = parts.code;
        let mut code_digest = Context::new(&SHA256);
        code_digest.update(before);
        let mut file_digest = code_digest.clone();
        code_digest.update(after);
        file_digest.update(parts.section);
        file_digest.update(after);
        Self {
            sha256: HEXLOWER.encode(file_digest.finish().as_ref()),
            code_sha256: HEXLOWER.encode(code_digest.finish().as_ref()),
        }
    }
}

/// A `kperf:` interface that a component imports or exports.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct InterfaceUse {
    /// For example `kperf:workload/generator`.
    pub name: String,
    /// For example `0.1.0`.
    pub version: String,
    /// True if the plugin exports the interface, false if it imports it.
    pub exported: bool,
}

const FEEDBACK: &str = "kperf:workload/feedback";
const ARRIVALS: &str = "kperf:workload/arrivals";
const WORKFLOWS: &str = "kperf:workload/workflows";

/// Inspects a component with the default limits; see [`inspect_with_limits`].
pub fn inspect(label: &str, bytes: &[u8]) -> Result<Inspection, PluginError> {
    inspect_with_limits(label, bytes, &Limits::default())
}

/// Inspects a component. `label` identifies the component's origin in error messages.
///
/// # Errors
///
/// Fails if the file is not a component or is too large, or if the component has no world or several, uses unsupported
/// versions, or has imports from outside its world.
pub fn inspect_with_limits(
    label: &str,
    bytes: &[u8],
    limits: &Limits,
) -> Result<Inspection, PluginError> {
    inspect_with_digests(label, bytes, limits, None)
}

/// Computes the digests only if they are not `known`. If they are, `bytes` needs only the component's import, export and
/// manifest sections.
pub(crate) fn inspect_with_digests(
    label: &str,
    bytes: &[u8],
    limits: &Limits,
    known: Option<Digests>,
) -> Result<Inspection, PluginError> {
    let errors = InspectErrorBuilder { label };
    let size_bytes = bytes.len() as u64;
    if size_bytes > limits.component_bytes {
        return Err(errors.build(
            "too-large",
            format!(
                "the plugin file has {size_bytes} bytes, which exceeds the limit of {}",
                kperf_text::bytes(limits.component_bytes)
            ),
        ));
    }
    let parts = Parts::new(bytes);
    let digests = known.unwrap_or_else(|| Digests::compute(&parts));
    let signature = Signature::read(&errors, bytes)?;
    let world = find_world(&errors, &signature)?;
    let mut interfaces = Vec::new();
    for (names, exported) in [(&signature.exports, true), (&signature.imports, false)] {
        for name in names.iter().filter(|name| name.starts_with("kperf:")) {
            let (interface, version) = split_version(name);
            check_version(&errors, interface, version, exported)?;
            interfaces.push(InterfaceUse {
                name: interface.to_owned(),
                version: version.to_owned(),
                exported,
            });
        }
    }
    interfaces.sort_unstable();
    let wasi_imports = check_imports(&errors, world, &signature.imports)?;
    if !signature.exports("kperf:core/identity") {
        return Err(errors.build(
            "no-identity",
            format!(
                "the {world} does not export kperf:core/identity, which provides the plugin's name; \
                 build the plugin against a WIT world of kperf:plugin, each of which includes this interface"
            ),
        ));
    }
    let manifest = parts
        .json
        .map(|json| PluginManifest::from_json(label, json))
        .transpose()
        .map_err(|error| error.with_hint(UPDATE_HINT))?;
    if let Some(manifest) = manifest.as_ref().filter(|manifest| manifest.world != world) {
        let message = format!(
            "the plugin is {}, but its manifest describes {}",
            world.with_article(),
            manifest.world.with_article()
        );
        return Err(errors
            .build("invalid-manifest", message)
            .with_hint(UPDATE_HINT));
    }
    Ok(Inspection {
        world,
        feedback: signature.exports(FEEDBACK),
        arrivals: signature.exports(ARRIVALS),
        workflows: signature.exports(WORKFLOWS),
        interfaces,
        wasi_imports,
        sha256: digests.sha256,
        code_sha256: digests.code_sha256,
        manifest,
    })
}

/// Names of the imports and exports of the outermost component.
struct Signature {
    imports: Vec<String>,
    exports: Vec<String>,
}

impl Signature {
    fn read(errors: &InspectErrorBuilder<'_>, bytes: &[u8]) -> Result<Self, PluginError> {
        if !bytes.starts_with(b"\0asm") {
            let looks_like_text = bytes.trim_ascii_start().starts_with(b"(");
            return Err(errors.build(
                "not-wasm",
                if bytes.is_empty() {
                    "the file is empty".to_owned()
                } else if looks_like_text {
                    "the file is in WebAssembly text format; assemble it first, for example with `wasm-tools parse`"
                        .to_owned()
                } else {
                    "the file is not WebAssembly".to_owned()
                },
            ));
        }
        let malformed = |error: wasmparser::BinaryReaderError| {
            errors.build(
                "malformed-component",
                format!("the WebAssembly component is malformed: {error}"),
            )
        };
        let mut signature = Self {
            imports: Vec::new(),
            exports: Vec::new(),
        };
        // The parser also reports nested modules and components. Skip them.
        let mut depth = 0_usize;
        for payload in Parser::new(0).parse_all(bytes) {
            match payload.map_err(malformed)? {
                Payload::Version {
                    encoding: Encoding::Module,
                    ..
                } if depth == 0 => {
                    return Err(errors.build(
                        "core-module",
                        "the file is a core WebAssembly module, not a component",
                    ).with_hint(
                        "build it for the target wasm32-wasip2, or convert it with `kperf-host plugin component`",
                    ));
                }
                Payload::ModuleSection { .. } | Payload::ComponentSection { .. } => depth += 1,
                Payload::End(_) => depth = depth.saturating_sub(1),
                Payload::ComponentImportSection(section) if depth == 0 => {
                    for import in section {
                        signature
                            .imports
                            .push(import.map_err(malformed)?.name.name.to_owned());
                    }
                }
                Payload::ComponentExportSection(section) if depth == 0 => {
                    for export in section {
                        let export = export.map_err(malformed)?;
                        if export.kind == ComponentExternalKind::Instance {
                            signature.exports.push(export.name.name.to_owned());
                        }
                    }
                }
                _ => {}
            }
        }
        Ok(signature)
    }

    /// True if an interface with this name is exported, in any version.
    fn exports(&self, interface: &str) -> bool {
        self.exports
            .iter()
            .any(|name| split_version(name).0 == interface)
    }
}

fn find_world(
    errors: &InspectErrorBuilder<'_>,
    signature: &Signature,
) -> Result<World, PluginError> {
    let feedback = signature.exports(FEEDBACK);
    let arrivals = signature.exports(ARRIVALS);
    let kinds = [
        ("generator", "kperf:workload/generator"),
        ("exporter", "kperf:report/exporter"),
        ("benchmark", "kperf:benchmark/benchmark"),
        ("tool", "kperf:tool/tool"),
    ]
    .into_iter()
    .filter(|(_, interface)| signature.exports(interface))
    .map(|(kind, _)| kind)
    .collect::<Vec<_>>();
    let world = match kinds.as_slice() {
        ["generator"] if arrivals && feedback => World::ReactiveReplayGenerator,
        ["generator"] if arrivals => World::ReplayGenerator,
        ["generator"] if feedback => World::ReactiveGenerator,
        ["generator"] if signature.exports(WORKFLOWS) => World::WorkflowGenerator,
        ["generator"] => World::Generator,
        ["exporter"] => World::Exporter,
        ["benchmark"] => World::Benchmark,
        ["tool"] => World::Tool,
        [] => {
            let exports = match signature.exports.as_slice() {
                [] => "nothing".to_owned(),
                names => names
                    .iter()
                    .take(8)
                    .map(|name| one_line(name, 80))
                    .collect::<Vec<_>>()
                    .join(", "),
            };
            return Err(errors
                .build(
                    "no-world",
                    format!("the WebAssembly component is not a kperf plugin: it exports {exports}"),
                )
                .with_hint("a plugin must export kperf:workload/generator, kperf:benchmark/benchmark, kperf:tool/tool or kperf:report/exporter"));
        }
        several => {
            return Err(errors
                .build(
                    "several-worlds",
                    format!(
                        "the WebAssembly component exports several plugin types: {}",
                        several.join(", ")
                    ),
                )
                .with_hint("build a separate component for each plugin type"));
        }
    };
    Ok(world)
}

/// Splits `a:b/c@1.2.3` into `a:b/c` and `1.2.3`.
fn split_version(name: &str) -> (&str, &str) {
    name.split_once('@').unwrap_or((name, ""))
}

struct InspectErrorBuilder<'a> {
    label: &'a str,
}

impl InspectErrorBuilder<'_> {
    fn build(&self, code: &'static str, message: impl Into<String>) -> PluginError {
        PluginError::new(PluginErrorDetails {
            plugin: self.label.to_owned(),
            phase: Some(Phase::Inspect),
            code,
            message: message.into(),
            ..PluginErrorDetails::default()
        })
    }
}

#[cfg(test)]
mod tests;
