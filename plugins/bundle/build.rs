//! Builds the built-in plugins for `wasm32-wasip2` and writes the files that `src/lib.rs` embeds: the components, and
//! the sources that `plugin new` copies into projects.
//!
//! A plugin is any package in `plugins/` with a `cdylib` target. It is bundled under `[package.metadata.kperf] name`,
//! or else under its package name, and can also be found by its `aliases`. A package with a `plugins` key there
//! contains several plugins; see `plugins/lib/family`. One cargo invocation builds all of them, so they share their
//! dependencies. It uses a separate target directory to avoid the lock of the outer cargo.
//!
//! The package on crates.io ships the output in `compiled` and builds nothing. In the repository, `compiled` is a
//! symlink to the copy that each build leaves in the target directory, and `cargo package` follows that symlink.

#[path = "build/name.rs"]
mod name;
#[path = "build/projects.rs"]
mod projects;

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Output};
use std::{env, fs};

use flate2::Compression;
use flate2::write::DeflateEncoder;
use kperf_toolchain::TARGET;
use serde_json::Value;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// File contents by file name.
type Compiled = BTreeMap<String, Vec<u8>>;

const PROFILE: &str = "plugin";

struct Component {
    package: String,
    /// The name (in snake case) and summary of each plugin in the component.
    plugins: Vec<(String, String)>,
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
    let here = PathBuf::from(env::var("CARGO_MANIFEST_DIR")?);
    let out = PathBuf::from(env::var("OUT_DIR")?);
    if !kperf_toolchain::is_in_repository(&here) {
        println!("cargo::rerun-if-changed=compiled");
        return write_folder(&out, &read_folder(&here.join("compiled"))?);
    }
    let root = here.join("../..").canonicalize()?;
    watch_sources(&root)?;
    let target_dir = target_root(&out).join("plugins");
    let compiled = compile(&root, &target_dir)?;
    write_folder(&out, &compiled)?;
    write_folder(&target_dir.join("compiled"), &compiled)
}

fn watch_sources(root: &Path) -> Result<()> {
    let mut paths = [
        "sdk",
        "wit",
        projects::LANGUAGES,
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

fn compile(root: &Path, target_dir: &Path) -> Result<Compiled> {
    // Check again, as the target may have been removed since the last build.
    kperf_toolchain::ensure()?;
    let components = discover(root)?;
    build(root, target_dir, &components)?;

    let mut compiled = Compiled::new();
    let mut files = String::new();
    let mut bundled = Vec::new();
    for component in &components {
        let built = target_dir
            .join(TARGET)
            .join(PROFILE)
            .join(format!("{}.wasm", component.library));
        let kept = format!("{}.wasm.z", component.library);
        let file = component.library.to_uppercase();
        let wasm = read(&built)?;
        writeln!(files, "static {file}: &[u8] = include_bytes!({kept:?});")?;
        compiled.insert(kept, compressed(&wasm)?);
        let text_at = match component.plugins.as_slice() {
            [_] => None,
            several => Some(
                text_at(&wasm, several).map_err(|why| format!("{}: {why}", component.package))?,
            ),
        };
        bundled.extend(component.plugins.iter().map(|(name, summary)| {
            format!(
                "Bundled {{ name: {name:?}, summary: {summary:?}, aliases: &{:?}, size_bytes: {}, text_at: {text_at:?}, deflated: {file} }},\n",
                component.aliases,
                wasm.len(),
            )
        }));
    }
    bundled.sort();
    let bundled = bundled.concat();
    let bundled = format!("{{\n{files}&[\n{bundled}]\n}}");
    compiled.insert("bundled.rs".to_owned(), bundled.into_bytes());

    let projects = serde_json::to_vec(&projects::all(root)?)?;
    compiled.insert("projects.json.z".to_owned(), compressed(&projects)?);
    Ok(compiled)
}

/// Returns a cargo command for building the plugins, without the flags, wrappers and target of the outer cargo.
fn cargo(root: &Path) -> Result<Command> {
    let mut command = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(root);
    for (name, _) in env::vars_os() {
        let Some(name) = name.to_str() else { continue };
        let of_outer_build = [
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
        if of_outer_build.iter().any(|prefix| name.starts_with(prefix)) {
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

fn run(mut command: Command, what: &str) -> Result<Output> {
    let output = command
        .output()
        .map_err(|error| format!("cannot start cargo to {what}: {error}"))?;
    if output.status.success() {
        return Ok(output);
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(format!("cargo failed to {what} ({}):\n{stderr}", output.status).into())
}

fn discover(root: &Path) -> Result<Vec<Component>> {
    let mut command = cargo(root)?;
    command.args(["metadata", "--no-deps", "--format-version=1"]);
    let output = run(command, "list the workspace's packages")?;
    let metadata: Value = serde_json::from_slice(&output.stdout)?;
    let folder = root.join("plugins");
    let mut components = Vec::new();
    for package in metadata["packages"].as_array().into_iter().flatten() {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let texts = |value: &Value| -> Vec<String> {
            value.as_array().into_iter().flatten().map(text).collect()
        };
        if !Path::new(&text(&package["manifest_path"])).starts_with(&folder) {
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
            (Value::Object(several), _) => several
                .iter()
                .map(|(name, summary)| (name.clone(), text(summary)))
                .collect(),
            (_, name) => {
                let name = name.as_str().unwrap_or(&package_name).replace('-', "_");
                vec![(name, text(&package["description"]))]
            }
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

/// Returns the offset at which a multi-plugin component stores the name and summary of the selected plugin.
fn text_at(wasm: &[u8], several: &[(String, String)]) -> Result<usize> {
    let is_long =
        |(name, summary): &&(String, String)| name.len() + summary.len() >= name::TEXT_BYTES;
    if let Some((name, _)) = several.iter().find(is_long) {
        return Err(format!(
            "{name} and its summary are longer than {} bytes",
            name::TEXT_BYTES
        )
        .into());
    }
    let is_mark = |(_, bytes): &(usize, &[u8])| *bytes == name::MARK;
    let marks = wasm.windows(name::MARK.len()).enumerate().filter(is_mark);
    match marks.collect::<Vec<_>>().as_slice() {
        [(mark, _)] => Ok(mark + name::MARK.len()),
        marks => Err(format!("it has {} places for its name instead of one", marks.len()).into()),
    }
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
    run(command, "build the first-party plugins")?;
    Ok(())
}

/// Returns the target directory, so that all profiles share the plugins. `out_dir` is below `TARGET/PROFILE/build`.
/// `CACHEDIR.TAG` cannot identify the directory, because cargo does not write it into one that already exists.
fn target_root(out: &Path) -> &Path {
    let build = out.ancestors().find(|folder| folder.ends_with("build"));
    let target = build.and_then(|build| build.ancestors().nth(2));
    target.unwrap_or(out)
}

/// Uncompressed, the components would make up a quarter of the binary.
fn compressed(wasm: &[u8]) -> Result<Vec<u8>> {
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(wasm)?;
    Ok(encoder.finish()?)
}

fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()).into())
}

fn read_folder(folder: &Path) -> Result<Compiled> {
    let entries = fs::read_dir(folder)
        .map_err(|error| format!("cannot read {}: {error}", folder.display()))?;
    let mut files = Compiled::new();
    for entry in entries {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        files.insert(name, read(&entry.path())?);
    }
    Ok(files)
}

/// Makes `dir` contain exactly `files`. Leaves up-to-date files untouched, because cargo compares timestamps.
fn write_folder(folder: &Path, files: &Compiled) -> Result<()> {
    fs::create_dir_all(folder)?;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.path().is_file() && !files.contains_key(&*entry.file_name().to_string_lossy()) {
            fs::remove_file(entry.path())?;
        }
    }
    for (name, bytes) in files {
        let path = folder.join(name);
        if !fs::read(&path).is_ok_and(|old| old == *bytes) {
            fs::write(&path, bytes)
                .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        }
    }
    Ok(())
}
