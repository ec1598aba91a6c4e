//! Detects the format of a file from its content, so that one command can run any supported file.
//!
//! The host recognises its own formats. All other formats are [`FileType`]s that plugins declare in their manifests,
//! so detection compiles no plugin.

mod conflicts;
mod file_head;
mod hints;
mod suite;

use std::{path::Path, sync::Arc};

use anyhow::{anyhow, bail};
use kperf_runtime::Plugin;

use self::file_head::{FileHead, MAX_DOCUMENT_BYTES};
pub use self::{conflicts::conflicting_builtin_type, suite::SuiteTest};
use super::{
    file_types::{FileType, file_types},
    query_formats::detect_converter,
};
use crate::plugins::{PluginLoader, catalog::CatalogEntry};

#[derive(Clone, Debug)]
pub enum FileKind {
    /// A load profile, for `run`.
    Profile,
    /// A runner group, for `rg run`.
    RunnerGroup,
    /// Metric rules, for `audit`.
    Rules,
    /// A list of files that run sequentially.
    Suite {
        tests: Vec<SuiteTest>,
        /// Whether a built-in plugin declares the type of the suite.
        is_builtin: bool,
    },
    /// A file that a plugin reads.
    Workload(Box<PluginFileType>),
}

/// A file type and the plugin that declares it.
#[derive(Clone, Debug)]
pub struct PluginFileType {
    /// The name by which the plugin is loaded.
    pub plugin: String,
    pub is_builtin: bool,
    pub file_type: FileType,
}

/// The formats that the host reads itself.
#[derive(Clone, Copy)]
enum HostFormat {
    Profile,
    RunnerGroup,
    Report,
    Queries,
}

/// Detects the format of a file. If no command supports the file, the error names the closest format.
pub fn detect_file_kind(path: &Path, loader: &PluginLoader) -> anyhow::Result<FileKind> {
    let head = FileHead::read(path, loader)?;
    match HostFormat::detect(&head, loader) {
        Some(HostFormat::Profile) => return Ok(FileKind::Profile),
        Some(HostFormat::RunnerGroup) => return Ok(FileKind::RunnerGroup),
        Some(HostFormat::Queries) => return Ok(FileKind::Rules),
        Some(HostFormat::Report) => bail!(
            "{} is a report, not an input file; render it with `kperf-host report`",
            path.display()
        ),
        None => {}
    }
    let types = catalog_types(loader);
    if let Some(declared) = select_type(&types, &head, path)? {
        return declared.to_file_kind(&head, path);
    }
    // An installed exporter's query files come last, so that they shadow no file type.
    if detect_converter(head.keys(), head.text(), loader).is_some() {
        return Ok(FileKind::Rules);
    }
    if head.has_key("version") && !hints::is_kubernetes_manifest(&head) {
        // The profile parser gives the best description of the missing keys.
        return Ok(FileKind::Profile);
    }
    bail!(hints::unknown_format(&types, &head, path))
}

/// Returns false without reading a file that is too large for a document.
pub fn has_top_level_key(path: &Path, key: &str, loader: &PluginLoader) -> bool {
    path.metadata()
        .is_ok_and(|metadata| metadata.len() <= MAX_DOCUMENT_BYTES)
        && FileHead::read(path, loader).is_ok_and(|head| head.has_key(key))
}

/// Detects the format of a file among the types of one plugin, which need not be installed.
pub fn detect_plugin_file_kind(
    path: &Path,
    name: &str,
    plugin: &Plugin,
    loader: &PluginLoader,
) -> anyhow::Result<FileKind> {
    let entry = CatalogEntry {
        name: name.to_owned(),
        manifest: Arc::new(plugin.manifest().clone()),
        is_builtin: plugin.is_trusted(),
    };
    let types =
        PluginFileType::declared_by(&entry).map_err(|reason| anyhow!("plugin {name}: {reason}"))?;
    let head = FileHead::read(path, loader)?;
    match select_type(&types, &head, path)? {
        Some(declared) => declared.to_file_kind(&head, path),
        None => bail!(hints::not_declared(name, &types, path)),
    }
}

/// The types of all plugins that work by name. `plugin install` and `plugin inspect` report malformed declarations.
fn catalog_types(loader: &PluginLoader) -> Vec<PluginFileType> {
    loader
        .catalog()
        .entries()
        .flat_map(|entry| PluginFileType::declared_by(entry).unwrap_or_default())
        .collect()
}

/// Selects the type of a file. Built-in plugins take precedence. Fails if several third-party plugins match.
fn select_type<'t>(
    types: &'t [PluginFileType],
    head: &FileHead,
    path: &Path,
) -> anyhow::Result<Option<&'t PluginFileType>> {
    // The first matching type of each built-in plugin, or of each installed plugin.
    let first_matches = |is_builtin: bool| {
        types
            .chunk_by(|left, right| left.plugin == right.plugin)
            .filter_map(move |types| {
                types.iter().find(|declared| {
                    declared.is_builtin == is_builtin && head.matches(&declared.file_type)
                })
            })
    };
    // Prefer a type that its plugin can read, and then a type with `lines`: the records of a log may have any keys, so
    // `lines` is stronger evidence than `keys`.
    let builtin = first_matches(true).min_by_key(|declared| {
        let FileType { error, lines, .. } = &declared.file_type;
        (error.is_some(), lines.is_empty())
    });
    if builtin.is_some() {
        return Ok(builtin);
    }
    let installed: Vec<_> = first_matches(false).collect();
    if installed.len() > 1 {
        bail!(hints::ambiguous(&installed, path));
    }
    Ok(installed.first().copied())
}

impl PluginFileType {
    fn declared_by(entry: &CatalogEntry) -> Result<Vec<Self>, String> {
        let types = file_types(&entry.manifest)?
            .into_iter()
            .map(|file_type| Self {
                plugin: entry.name.clone(),
                is_builtin: entry.is_builtin,
                file_type,
            });
        Ok(types.collect())
    }

    fn to_file_kind(&self, head: &FileHead, path: &Path) -> anyhow::Result<FileKind> {
        if let Some(error) = &self.file_type.error {
            let advice = error.replace("{file}", &kperf_text::shell_quote(path.display()));
            bail!(
                "{} is {}, which plugin {} cannot read: {}",
                path.display(),
                with_article(&self.file_type.name),
                self.plugin,
                kperf_text::line(&advice)
            );
        }
        Ok(match &self.file_type.suite {
            Some(keys) => FileKind::Suite {
                tests: suite::read(head.text(), keys, path)?,
                is_builtin: self.is_builtin,
            },
            None => FileKind::Workload(Box::new(self.clone())),
        })
    }
}

impl HostFormat {
    fn detect(head: &FileHead, loader: &PluginLoader) -> Option<Self> {
        let has = |key: &str| head.has_key(key);
        if has("loadProfile") {
            Some(Self::RunnerGroup)
        } else if has("specs") || has("spec") && !has("kind") {
            Some(Self::Profile)
        } else if has("schema") && has("run_id") {
            Some(Self::Report)
        } else {
            let is_queries_file = has("queries")
                || detect_converter(head.keys(), head.text(), loader)
                    .is_some_and(|entry| entry.is_builtin);
            is_queries_file.then_some(Self::Queries)
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Profile => "load profile",
            Self::RunnerGroup => "runner group",
            Self::Report => "report",
            Self::Queries => "queries file",
        }
    }
}

/// Prefixes the name of a format with `a` or `an`.
pub fn with_article(name: &str) -> String {
    let starts_with_vowel = name.starts_with(['a', 'e', 'i', 'o', 'u']);
    let article = if starts_with_vowel { "an" } else { "a" };
    format!("{article} {name}")
}

#[cfg(test)]
mod tests;
