//! Creates plugin projects from templates. The SDK or WIT that a template needs is copied into the project, so that the
//! project builds in any directory. Those copies can be updated later.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::LazyLock,
};

use flate2::read::DeflateDecoder;
use serde_json::Value;

/// File contents by relative path, with `/` as the separator. Each value is a string or an array of bytes.
type Files = BTreeMap<String, Value>;

/// The file sets by name: `sdk`, `wit`, and `LANGUAGE-WORLD` for each template. Empty if the embedded data cannot be
/// read, which a test rules out.
static FILE_SETS: LazyLock<BTreeMap<String, Files>> = LazyLock::new(|| {
    let deflated: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/projects.json.z"));
    serde_json::from_reader(DeflateDecoder::new(deflated)).unwrap_or_default()
});

/// The plugin name used in the templates, which is replaced by the name of the project.
const PLACEHOLDER_NAME: &str = "hot-pods";
/// The suffix of the templates' manifests. Without it, cargo would treat them as packages of this repository.
const MANIFEST_SUFFIX: &str = ".template";
/// The directory of a Rust project that holds the SDK.
const RUST_SDK_DIR: &str = "kperf-sdk";

/// The names of the templates' files and directories that plugin authors do not edit: bindings and typed layers.
const SDK_NAMES: [&str; 8] = [
    "generator.c",
    "generator.h",
    "kperf-sdk.js",
    "kperf_sdk.py",
    "native_stubs.s",
    "wit.d.ts",
    "wit_bindings.go",
    "wit_exports",
];

/// A path that identifies a project, and a template with the same SDK files. The first match applies.
const PROJECT_MARKERS: [(&str, &str); 8] = [
    ("kperf-sdk/Cargo.toml", "rust-generator"),
    ("export_kperf_benchmark_benchmark", "go-benchmark"),
    ("export_kperf_report_exporter", "go-exporter"),
    ("export_kperf_workload_generator", "go-generator"),
    ("generator.h", "c-generator"),
    ("plugin.js", "javascript-generator"),
    ("kperf_sdk.py", "python-generator"),
    ("plugin.py", "python-exporter"),
];

/// A template for a plugin project that builds without changes.
#[derive(Clone, Copy, Debug)]
pub struct Template {
    /// `rust`, `c`, `go`, `javascript` or `python`.
    pub language: &'static str,
    /// The kind of plugin: `generator`, `benchmark`, `exporter` or `tool`.
    pub world: &'static str,
    files: &'static Files,
}

/// All templates, by language and world.
#[must_use]
pub fn templates() -> Vec<Template> {
    let templates = FILE_SETS.iter().filter_map(|(name, files)| {
        let (language, world) = name.split_once('-')?;
        Some(Template {
            language,
            world,
            files,
        })
    });
    templates.collect()
}

/// Returns the path at which C and Go projects store the encoded type of their world.
#[must_use]
pub fn world_file(name: &str) -> PathBuf {
    Path::new("wit").join(format!("{name}.world"))
}

/// Returns the encoded type of a world, such as `generator`, as compilers embed it in core modules.
#[must_use]
pub fn world(name: &str) -> Option<Vec<u8>> {
    let sdk = FILE_SETS.get("sdk")?;
    sdk.get(&format!("src/bindings/{name}.world")).map(bytes)
}

fn bytes(content: &Value) -> Vec<u8> {
    match content {
        Value::String(text) => text.clone().into_bytes(),
        bytes => serde_json::from_value(bytes.clone()).unwrap_or_default(),
    }
}

impl Template {
    /// Writes a new project called `name` into `dir`, which must be empty or not exist. The project includes its
    /// dependencies: the SDK in `kperf-sdk` for Rust, or the WIT in `wit` for other languages. Returns the paths of the
    /// written files.
    ///
    /// # Errors
    ///
    /// Returns `InvalidInput` if `name` is not a valid plugin name (lower-case words joined by `-` or `_`),
    /// `AlreadyExists` if the directory is not empty, or any file system error.
    pub fn write(&self, dir: &Path, name: &str) -> io::Result<Vec<PathBuf>> {
        check_name(name)?;
        fs::create_dir_all(dir)?;
        if fs::read_dir(dir)?.next().is_some() {
            let message = format!(
                "{} is not empty; choose a new or empty directory",
                dir.display()
            );
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, message));
        }
        self.write_files(dir, name, &name.replace('-', "_"), |_| true)
    }

    /// Writes the template's files that `is_selected` accepts, and the SDK or WIT.
    fn write_files(
        &self,
        dir: &Path,
        name: &str,
        identifier: &str,
        is_selected: impl Fn(&str) -> bool,
    ) -> io::Result<Vec<PathBuf>> {
        let mut written = Vec::new();
        for (path, content) in self.files.iter().filter(|(path, _)| is_selected(path)) {
            let path = path.strip_suffix(MANIFEST_SUFFIX).unwrap_or(path);
            let text = content
                .as_str()
                .unwrap_or_default()
                .replace(PLACEHOLDER_NAME, name);
            let text = text.replace(&PLACEHOLDER_NAME.replace('-', "_"), identifier);
            written.push(write(&dir.join(path), text.as_bytes())?);
        }
        let (dependency_dir, file_set) = match self.language {
            "rust" => (RUST_SDK_DIR, "sdk"),
            _ => ("wit", "wit"),
        };
        for (path, content) in FILE_SETS.get(file_set).into_iter().flatten() {
            written.push(write(
                &dir.join(dependency_dir).join(path),
                &bytes(content),
            )?);
        }
        if matches!(self.language, "c" | "go")
            && let Some(world) = world(self.world)
        {
            // This copy matches the project's bindings, which a later release does not change.
            written.push(write(&dir.join(world_file(self.world)), &world)?);
        }
        Ok(written)
    }
}

/// Replaces a project's copies of the SDK, the WIT, the bindings and the typed layer with those of this release. The
/// plugin's own files are not changed. Returns the paths of the written files.
///
/// # Errors
///
/// Returns `NotFound` if `dir` is not a project created by [`Template::write`], or any file system error.
pub fn update_sdk(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let not_found = |message: &str| io::Error::new(io::ErrorKind::NotFound, message);
    let template = PROJECT_MARKERS
        .iter()
        .find(|(marker, _)| dir.join(marker).exists())
        .and_then(|(_, name)| {
            let kind = name.split_once('-')?;
            templates()
                .into_iter()
                .find(|template| (template.language, template.world) == kind)
        })
        .filter(|template| template.language == "rust" || dir.join("wit/worlds.wit").is_file())
        .ok_or_else(|| {
            not_found("not a plugin project; name a directory that `kperf-host plugin new` created")
        })?;
    let mut go_module = String::new();
    match template.language {
        // Remove the modules that the SDK no longer has.
        "rust" => fs::remove_dir_all(dir.join(RUST_SDK_DIR))?,
        // The bindings import each other by the module's path.
        "go" => {
            let go_mod = fs::read_to_string(dir.join("go.mod")).unwrap_or_default();
            go_module = go_mod
                .lines()
                .find_map(|line| {
                    line.trim()
                        .strip_prefix("module")?
                        .split_whitespace()
                        .next()
                })
                .ok_or_else(|| not_found("go.mod is missing, or has no `module` line"))?
                .trim_matches('"')
                .to_owned();
        }
        _ => {}
    }
    template.write_files(dir, PLACEHOLDER_NAME, &go_module, |path| {
        path.split('/').any(|name| SDK_NAMES.contains(&name))
    })
}

fn write(path: &Path, bytes: &[u8]) -> io::Result<PathBuf> {
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent)?;
    }
    fs::write(path, bytes)?;
    Ok(path.to_owned())
}

fn check_name(name: &str) -> io::Result<()> {
    let is_valid_word = |is_valid_word: &str| {
        !is_valid_word.is_empty()
            && is_valid_word
                .bytes()
                .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit())
    };
    let starts_with_letter = name
        .bytes()
        .next()
        .is_some_and(|byte| byte.is_ascii_lowercase());
    if starts_with_letter && name.len() <= 64 && name.split(['-', '_']).all(is_valid_word) {
        return Ok(());
    }
    let message = format!(
        "invalid plugin name `{name}`: use lower-case words joined by `-` or `_`, such as `hot-pods`"
    );
    Err(io::Error::new(io::ErrorKind::InvalidInput, message))
}

#[cfg(test)]
mod tests;
