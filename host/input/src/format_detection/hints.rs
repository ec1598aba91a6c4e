//! Error messages for a file that matches no file type, or several.

use std::{cmp::Reverse, path::Path};

use kperf_text::{flag, shell_quote};

use super::{FileHead, HostFormat, PluginFileType, file_head::MAX_DOCUMENT_BYTES, with_article};
use crate::{file_types::FileType, plugins::shorthands, profile};

/// The keys that identify the host's input files.
const HOST_KEYS: [(&str, HostFormat); 2] = [
    ("specs", HostFormat::Profile),
    ("loadProfile", HostFormat::RunnerGroup),
];

const SCRIPT_EXTENSIONS: [&str; 3] = ["js", "mjs", "ts"];

pub(super) fn is_kubernetes_manifest(head: &FileHead) -> bool {
    head.has_key("apiVersion") && head.has_key("kind")
}

/// Names the closest format, or else all formats.
pub(super) fn unknown_format(types: &[PluginFileType], head: &FileHead, path: &Path) -> String {
    if is_kubernetes_manifest(head) {
        return commands_for_manifest(head, path);
    }
    let extension = path.extension().unwrap_or_default();
    let path = path.display();
    if SCRIPT_EXTENSIONS.iter().any(|script| extension == *script) {
        return format!(
            "{path} is a script, but kperf-host does not run k6 scripts; describe the requests in a load profile instead\n\
             to write an example profile: `kperf-host new load`\n\
             docs/migrating/http-load-testers.md lists the equivalents of k6's options"
        );
    }
    if head.is_truncated {
        return format!(
            "cannot detect the format of {path}: it is not a known kind of log, and other input files are limited to {} MiB",
            MAX_DOCUMENT_BYTES >> 20
        );
    }
    if head.has_key("loads")
        && let Some(hint) = missing_key(types, head)
    {
        return format!(
            "cannot detect the format of {path}; a load profile also needs `version: 1`, and {hint}"
        );
    }
    if let Some(hint) = missing_key(types, head).or_else(|| misspelt_key(types, head)) {
        return format!("cannot detect the format of {path}; {hint}");
    }
    if !head.keys().is_empty() && head.keys().iter().all(|key| is_variable(key)) {
        return format!(
            "{path} contains template variables: pass it with `{}`, together with the file whose templates use them",
            flag("--variables", &path)
        );
    }
    let mut formats =
        Vec::from(HOST_KEYS.map(|(key, format)| format!("`{key}` ({})", format.name())));
    formats.extend(describe(types));
    format!(
        "cannot detect the format of {path}: expected {}\n\
         to start from an example: `kperf-host new`\n\
         for another format, install its plugin with `kperf-host plugin install`",
        formats.join(", ")
    )
}

fn commands_for_manifest(head: &FileHead, path: &Path) -> String {
    let file = path.display();
    let is_pod = profile::yaml_to_json(head.text()).is_ok_and(|manifest| manifest["kind"] == "Pod");
    let search = if is_pod {
        format!(
            "the highest creation rate: `kperf-host search {}`",
            shell_quote(&file)
        )
    } else {
        format!(
            "the highest number of such objects: `kperf-host search {}`",
            flag("--grow", &file)
        )
    };
    let name = path.file_name().unwrap_or_default().display();
    let mut file_flags = flag("--set", format_args!("file={name}"));
    if let Some(directory) = path.parent().filter(|parent| *parent != Path::new("")) {
        file_flags = format!("{} {file_flags}", flag("--files", directory.display()));
    }
    format!(
        "{file} is a Kubernetes manifest, not a test\n\
         to find {search}\n\
         to measure creates without storing objects: `kperf-host run --plugin {} --set verb=create --set dryRun=true {file_flags}`",
        shorthands::REQUEST
    )
}

/// For a file that has none of the types of the plugin that the user selected.
pub(super) fn not_declared(plugin: &str, types: &[PluginFileType], path: &Path) -> String {
    let formats = describe(types);
    let reason = if formats.is_empty() {
        "it declares no file types".to_owned()
    } else {
        format!("expected {}", formats.join(", "))
    };
    format!(
        "plugin {plugin} does not recognise {}: {reason}; pass a configuration file with {}",
        path.display(),
        flag("--config", path.display())
    )
}

/// For a file that several installed plugins recognise.
pub(super) fn ambiguous(matches: &[&PluginFileType], path: &Path) -> String {
    let plugins: Vec<_> = matches
        .iter()
        .map(|declared| format!("{} ({})", declared.plugin, declared.file_type.name))
        .collect();
    format!(
        "several installed plugins recognise {}: {}; select one with `kperf-host run --plugin NAME {}`",
        path.display(),
        plugins.join(" and "),
        shell_quote(path.display())
    )
}

fn supported(types: &[PluginFileType]) -> impl Iterator<Item = &FileType> {
    types
        .iter()
        .map(|declared| &declared.file_type)
        .filter(|file_type| file_type.error.is_none())
}

/// Describes each type by its keys. Types without keys come last.
fn describe(types: &[PluginFileType]) -> Vec<String> {
    let mut types: Vec<_> = supported(types).collect();
    // A second declaration with the same first key only accepts an alias.
    types
        .dedup_by(|next, first| next.name == first.name && next.keys.first() == first.keys.first());
    types.sort_by_key(|file_type| file_type.keys.is_empty());
    types
        .into_iter()
        .map(|FileType { name, keys, .. }| {
            if keys.is_empty() {
                with_article(name)
            } else {
                format!("`{}` ({name})", keys.join("` and `"))
            }
        })
        .collect()
}

/// Names a missing key of the type that shares the most keys with the file.
fn missing_key(types: &[PluginFileType], head: &FileHead) -> Option<String> {
    let count_present = |keys: &[String]| keys.iter().filter(|key| head.has_key(key)).count();
    supported(types)
        .filter_map(|file_type| {
            let missing = file_type.keys.iter().find(|key| !head.has_key(key))?;
            // A single typical key, such as `count`, may belong to any format.
            let typical = count_present(&file_type.typical_keys);
            let score = count_present(&file_type.keys) + if typical > 1 { typical } else { 0 };
            (score > 0).then_some((score, &file_type.name, missing))
        })
        .min_by_key(|(score, ..)| Reverse(*score))
        .map(|(_, name, missing)| format!("{} also needs `{missing}`", with_article(name)))
}

/// Suggests a correction for a misspelt top-level key.
fn misspelt_key(types: &[PluginFileType], head: &FileHead) -> Option<String> {
    let mut known: Vec<(&str, &str)> = HOST_KEYS.map(|(key, format)| (key, format.name())).into();
    for FileType { name, keys, .. } in supported(types) {
        known.extend(keys.iter().map(|key| (key.as_str(), name.as_str())));
    }
    head.keys()
        .iter()
        .flat_map(|key| known.iter().map(move |known| (key, known)))
        .map(|(key, known)| (strsim::damerau_levenshtein(key, known.0), key, known))
        .filter(|(distance, key, _)| (1..=2).contains(distance) && key.len() > 3)
        .min_by_key(|(distance, ..)| *distance)
        .map(|(_, key, (suggestion, name))| {
            format!(
                "did you mean `{suggestion}` (as in {}) instead of `{}`?",
                with_article(name),
                kperf_text::line(key)
            )
        })
}

/// Returns whether `key` looks like a variable name, such as `NODE_COUNT`.
fn is_variable(key: &str) -> bool {
    key.chars().any(char::is_uppercase) && !key.chars().any(char::is_lowercase)
}
