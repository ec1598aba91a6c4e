//! Builds the built-in plugins for `wasm32-wasip2` and writes the files that `src/lib.rs` embeds: the components, their
//! manifests and digests, and the sources that `plugin new` copies into projects.
//!
//! A plugin is any package in `plugins/` with a `cdylib` target. It is bundled under `[package.metadata.kperf] name`,
//! or else under its package name, and can also be found by its `aliases`. A package with a `plugins` key there
//! contains several plugins; see `plugins/lib/multi-plugin`. One cargo invocation builds all of them, so they share their
//! dependencies. It uses a separate target directory to avoid the lock of the outer cargo.
//!
//! The package on crates.io ships the output in `compiled` and builds nothing. In the repository, `compiled` is a
//! symlink to the compressed copy that each build leaves in the target directory, and `cargo package` follows that symlink.

#[path = "build/manifests.rs"]
mod manifests;
#[path = "build/project_templates.rs"]
mod project_templates;
#[path = "build/sections.rs"]
mod sections;

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{self, Command, ExitCode, Output};
use std::{env, fs};

use data_encoding::HEXLOWER;
use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use kperf_toolchain::TARGET;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use wasm_encoder::{CustomSection, Section as _};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// File contents by file name.
type Artifacts = BTreeMap<String, Vec<u8>>;

const PROFILE: &str = "plugin";

struct Component {
    package: String,
    /// The name of each plugin in the component, in snake case.
    plugins: Vec<String>,
    /// Alternative names of the plugin, in snake case.
    aliases: Vec<String>,
    /// The name of the file that cargo produces, without its extension.
    library: String,
}

fn main() -> ExitCode {
    match bundle() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Print the error here, because `main` would print a returned error with `Debug`, on one line.
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn bundle() -> Result<()> {
    let manifest_dir = PathBuf::from(env::var("CARGO_MANIFEST_DIR")?);
    let out_dir = PathBuf::from(env::var("OUT_DIR")?);
    if !kperf_toolchain::is_in_repository(&manifest_dir) {
        println!("cargo::rerun-if-changed=compiled");
        return write_artifacts(&out_dir, &read_artifacts(&manifest_dir.join("compiled"))?);
    }
    let root = manifest_dir.join("../..").canonicalize()?;
    watch_sources(&root)?;
    let target_dir = target_root(&out_dir).join("plugins");
    let mut compiled = compile(&root, &target_dir)?;
    write_artifacts(&target_dir.join("compiled"), &compiled)?;
    // The size of an unoptimised build does not matter, and decompressing the plugins would slow down every start.
    if env::var("OPT_LEVEL")? == "0" {
        remove_compression(&mut compiled)?;
    }
    write_artifacts(&out_dir, &compiled)
}

/// The components keep the DEFLATE format, so all builds read them with the same code.
fn remove_compression(artifacts: &mut Artifacts) -> Result<()> {
    for (name, bytes) in artifacts {
        if name.ends_with(".wasm.z") {
            let mut encoder = DeflateEncoder::new(Vec::new(), Compression::none());
            std::io::copy(&mut DeflateDecoder::new(bytes.as_slice()), &mut encoder)?;
            *bytes = encoder.finish()?;
        }
    }
    Ok(())
}

fn watch_sources(root: &Path) -> Result<()> {
    let mut paths = [
        "lib",
        "sdk",
        "wit",
        project_templates::LANGUAGES_DIR,
        "Cargo.toml",
        "Cargo.lock",
    ]
    .map(|path| root.join(path))
    .to_vec();
    for entry in fs::read_dir(root.join("plugins"))? {
        paths.push(entry?.path());
    }
    // The bundle's directory links to this script's output, so watching it would rerun the script on every build.
    for path in paths.iter().filter(|path| !path.ends_with("bundle")) {
        println!("cargo::rerun-if-changed={}", path.display());
    }
    Ok(())
}

fn compile(root: &Path, target_dir: &Path) -> Result<Artifacts> {
    // Check again, as the target may have been removed since the last build.
    kperf_toolchain::ensure()?;
    let components = discover(root)?;
    build(root, target_dir, &components)?;

    // The file names contain a fingerprint, so an earlier build's file with the same name is up to date.
    let previous = |file_name: &str| fs::read(target_dir.join("compiled").join(file_name));
    let mut compiled = Artifacts::new();
    let mut statics = String::new();
    let mut bundled = Vec::new();
    for component in &components {
        let wasm_path = target_dir
            .join(TARGET)
            .join(PROFILE)
            .join(format!("{}.wasm", component.library));
        let static_name = component.library.to_uppercase();
        let wasm = read(&wasm_path)?;
        let fingerprint = fingerprint(&wasm);
        let file_name = format!("{}-{fingerprint:x}.wasm.z", component.library);
        writeln!(
            statics,
            "static {static_name}: &[u8] = include_bytes!({file_name:?});"
        )?;
        let compressed = previous(&file_name).or_else(|_| compress(&wasm))?;
        compiled.insert(file_name, compressed);
        let outline_file = format!("{}.outline", component.library);
        compiled.insert(outline_file.clone(), sections::outline(&wasm));
        let module = LazyCell::new(|| manifests::CoreModule::from_component(&wasm));
        let describe = |name| module.as_ref().map_err(ToString::to_string)?.describe(name);
        let code_digest = Sha256::new_with_prefix(&wasm);
        let code_sha256 = HEXLOWER.encode(&code_digest.clone().finalize());
        for name in &component.plugins {
            let manifest_file = format!("{name}-{fingerprint:x}.json.z");
            let manifest = previous(&manifest_file)
                .or_else(|_| compress(describe(name)?.as_bytes()))
                .map_err(|error| format!("cannot describe the plugin {name}: {error}"))?;
            let json = std::io::read_to_string(DeflateDecoder::new(manifest.as_slice()))?;
            let digest = code_digest.clone().chain_update(manifest_section(&json));
            let sha256 = HEXLOWER.encode(&digest.finalize());
            bundled.push(format!(
                "BuiltinPlugin {{ name: {name:?}, summary: {:?}, aliases: &{:?}, sha256: {sha256:?}, code_sha256: {code_sha256:?}, outline: include_bytes!({outline_file:?}), deflated_manifest: include_bytes!({manifest_file:?}), deflated_component: {static_name} }},\n",
                summary(&json)?, component.aliases,
            ));
            compiled.insert(manifest_file, manifest);
        }
    }
    bundled.sort();
    let bundled = bundled.concat();
    let bundled = format!("{{\n{statics}&[\n{bundled}]\n}}");
    compiled.insert("bundled.rs".to_owned(), bundled.into_bytes());

    let projects = serde_json::to_vec(&project_templates::file_sets(root)?)?;
    compiled.insert("projects.json.z".to_owned(), compress(&projects)?);
    Ok(compiled)
}

/// Returns a cargo command for building the plugins, without the flags, wrappers and target of the outer cargo.
fn cargo(root: &Path) -> Result<Command> {
    let mut command = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(root);
    for (name, _) in env::vars_os() {
        let Some(name) = name.to_str() else { continue };
        let outer_build_prefixes = [
            "CARGO_FEATURE_",
            "CARGO_CFG_",
            "CARGO_PKG_",
            "CARGO_MANIFEST_",
            "CARGO_PROFILE_",
            "CARGO_BUILD_",
            "CARGO_TARGET_",
            "CLIPPY_",
            "DEP_",
        ];
        if outer_build_prefixes
            .iter()
            .any(|prefix| name.starts_with(prefix))
        {
            command.env_remove(name);
        }
    }
    for name in [
        "RUSTFLAGS",
        "CARGO_ENCODED_RUSTFLAGS",
        "RUSTDOCFLAGS",
        "CARGO_ENCODED_RUSTDOCFLAGS",
        "RUSTC_WRAPPER",
        "RUSTC_WORKSPACE_WRAPPER",
        "RUSTC_LINKER",
        "TARGET",
        "HOST",
        "PROFILE",
        "OPT_LEVEL",
        "DEBUG",
        "OUT_DIR",
        "NUM_JOBS",
        "LLVM_PROFILE_FILE",
    ] {
        command.env_remove(name);
    }
    Ok(command)
}

fn run(mut command: Command, action: &str) -> Result<Output> {
    let output = command
        .output()
        .map_err(|error| format!("cannot start cargo to {action}: {error}"))?;
    if output.status.success() {
        return Ok(output);
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(format!("cargo failed to {action} ({}):\n{stderr}", output.status).into())
}

fn discover(root: &Path) -> Result<Vec<Component>> {
    let mut command = cargo(root)?;
    command.args(["metadata", "--no-deps", "--format-version=1"]);
    let output = run(command, "list the workspace's packages")?;
    let metadata: Value = serde_json::from_slice(&output.stdout)?;
    let plugins_dir = root.join("plugins");
    let mut components = Vec::new();
    for package in metadata["packages"].as_array().into_iter().flatten() {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let texts = |value: &Value| -> Vec<String> {
            value.as_array().into_iter().flatten().map(text).collect()
        };
        if !Path::new(&text(&package["manifest_path"])).starts_with(&plugins_dir) {
            continue;
        }
        let targets = package["targets"].as_array();
        let library = targets.into_iter().flatten().find(|target| {
            let kinds = target["kind"].as_array();
            kinds.into_iter().flatten().any(|kind| kind == "cdylib")
        });
        let Some(library) = library else { continue };
        let package_name = text(&package["name"]);
        let kperf = &package["metadata"]["kperf"];
        let plugins = match (&kperf["plugins"], &kperf["name"]) {
            (Value::Null, name) => vec![name.as_str().unwrap_or(&package_name).replace('-', "_")],
            (plugins, _) => texts(plugins),
        };
        components.push(Component {
            aliases: texts(&kperf["aliases"]),
            package: package_name,
            plugins,
            library: text(&library["name"]).replace('-', "_"),
        });
    }
    Ok(components)
}

fn build(root: &Path, target_dir: &Path, components: &[Component]) -> Result<()> {
    let mut command = cargo(root)?;
    command
        .args(["build", "--quiet", "--profile", PROFILE, "--target", TARGET])
        .arg("--target-dir")
        .arg(target_dir);
    for component in components {
        command.args(["--package", &component.package]);
    }
    run(command, "build the built-in plugins")?;
    Ok(())
}

/// Returns the target directory, so that all profiles share the plugins. `out_dir` is below `TARGET/PROFILE/build`.
/// `CACHEDIR.TAG` cannot identify the directory, because cargo does not write it into one that already exists.
fn target_root(out_dir: &Path) -> &Path {
    let build = out_dir.ancestors().find(|dir| dir.ends_with("build"));
    let target = build.and_then(|build| build.ancestors().nth(2));
    target.unwrap_or(out_dir)
}

/// Uncompressed, the components would make up a quarter of the binary.
fn compress(wasm: &[u8]) -> Result<Vec<u8>> {
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(wasm)?;
    Ok(encoder.finish()?)
}

/// Covers this script too, because a change to it outdates its output.
fn fingerprint(wasm: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    (
        wasm,
        include_str!("build.rs"),
        include_str!("build/manifests.rs"),
        include_str!("build/sections.rs"),
    )
        .hash(&mut hasher);
    hasher.finish()
}

/// The section that `BuiltinPlugin::wasm` appends to the component.
fn manifest_section(json: &str) -> Vec<u8> {
    let section = CustomSection {
        name: "kperf:manifest".into(),
        data: json.as_bytes().into(),
    };
    let mut bytes = Vec::new();
    section.append_to(&mut bytes);
    bytes
}

fn summary(manifest_json: &str) -> Result<String> {
    let manifest: Value = serde_json::from_str(manifest_json)?;
    Ok(manifest["summary"].as_str().unwrap_or_default().to_owned())
}

fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()).into())
}

fn read_artifacts(dir: &Path) -> Result<Artifacts> {
    let entries =
        fs::read_dir(dir).map_err(|error| format!("cannot read {}: {error}", dir.display()))?;
    let mut files = Artifacts::new();
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        files.insert(name, read(&entry.path())?);
    }
    Ok(files)
}

/// Makes `dir` contain exactly `files`. Leaves up-to-date files untouched, because cargo compares timestamps.
fn write_artifacts(dir: &Path, files: &Artifacts) -> Result<()> {
    fs::create_dir_all(dir)?;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.path().is_file() && !files.contains_key(&*entry.file_name().to_string_lossy()) {
            fs::remove_file(entry.path())?;
        }
    }
    for (name, bytes) in files {
        let path = dir.join(name);
        if !fs::read(&path).is_ok_and(|old| old == *bytes) {
            // An interrupted build must not leave a truncated file, which the next build would reuse.
            let temporary = dir.with_extension(process::id().to_string());
            fs::write(&temporary, bytes)
                .and_then(|()| fs::rename(&temporary, &path))
                .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        }
    }
    Ok(())
}
