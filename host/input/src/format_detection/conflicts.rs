//! Finds the declarations of a third-party plugin that collide with a built-in file type.
//!
//! Detection prefers built-in types for every file, so this check only gives early feedback. It cannot decide whether
//! two different patterns overlap.

use kperf_runtime::PluginManifest;

use super::{FileHead, HostFormat, catalog_types};
use crate::{
    file_types::{FileType, file_types},
    plugins::PluginLoader,
};

/// Describes the first collision between a file type of the plugin and a built-in type. A malformed declaration has no
/// collisions.
pub fn conflicting_builtin_type(
    manifest: &PluginManifest,
    loader: &PluginLoader,
) -> Option<String> {
    let mut builtins = catalog_types(loader);
    builtins.retain(|declared| declared.is_builtin);
    file_types(manifest).ok()?.iter().find_map(|file_type| {
        let samples = sample_files(file_type);
        let builtin = match colliding_host_format(file_type, &samples, loader) {
            Some(format) => format!("`{}`", format.name()),
            None => {
                let builtin = builtins
                    .iter()
                    .find(|builtin| collides(file_type, &samples, &builtin.file_type))?;
                format!("`{}` of plugin {}", builtin.file_type.name, builtin.plugin)
            }
        };
        Some(format!(
            "the file type `{}` collides with the built-in file type {builtin}",
            file_type.name
        ))
    })
}

fn colliding_host_format(
    file_type: &FileType,
    samples: &[FileHead],
    loader: &PluginLoader,
) -> Option<HostFormat> {
    let profile = FileHead::new("version: 1\nspecs:\n".to_owned());
    let detected = samples
        .iter()
        .find_map(|sample| HostFormat::detect(sample, loader));
    detected.or_else(|| profile.matches(file_type).then_some(HostFormat::Profile))
}

/// Two types collide if they have the same name or pattern, or if one matches the minimal files of the other.
fn collides(file_type: &FileType, samples: &[FileHead], builtin: &FileType) -> bool {
    let mut patterns = file_type.lines.iter().filter_map(|line| line.pattern());
    let is_builtin_pattern =
        |pattern| (builtin.lines.iter()).any(|line| line.pattern() == Some(pattern));
    file_type.name.eq_ignore_ascii_case(&builtin.name)
        || patterns.any(is_builtin_pattern)
        || samples.iter().any(|sample| sample.matches(builtin))
        || (sample_files(builtin).iter()).any(|sample| sample.matches(file_type))
}

/// Builds the minimal files of a type, disregarding its patterns.
fn sample_files(file_type: &FileType) -> Vec<FileHead> {
    let keys: String = file_type
        .keys
        .iter()
        .map(|key| key.clone() + ":\n")
        .collect();
    let texts = match &file_type.suite {
        Some(suite) => vec![format!("- {}: file\n", suite.file)],
        None if file_type.lines.is_empty() => vec![keys],
        None => (file_type.lines.iter())
            .map(|line| format!("{}\n{keys}", line.contains.join(" ")))
            .collect(),
    };
    texts.into_iter().map(FileHead::new).collect()
}
