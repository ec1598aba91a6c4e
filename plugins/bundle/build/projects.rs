//! Collects the files from which `plugin new` creates projects: the templates by language and world, and the SDK or WIT
//! that they need.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::Value;

use crate::{Result, read};

/// The directory of the examples in languages other than Rust. Each has a subdirectory `LANGUAGE-WORLD`.
pub(crate) const LANGUAGES: &str = "examples/languages";

/// File contents by relative path, with `/` as the separator. Each value is a string or an array of bytes.
type Files = BTreeMap<String, Value>;

/// Returns the file sets by name: `sdk` for Rust projects, `wit` for other languages, and `LANGUAGE-WORLD` for each
/// template.
pub(crate) fn all(root: &Path) -> Result<BTreeMap<String, Files>> {
    let mut all = BTreeMap::new();
    let mut sdk = Files::new();
    for part in ["Cargo.toml", "src", "report", "splitmix"] {
        collect(&root.join("sdk").join(part), part, &mut sdk)?;
    }
    all.insert("sdk".to_owned(), sdk);
    let mut wit = Files::new();
    for part in ["worlds.wit", "deps"] {
        collect(&root.join("wit").join(part), part, &mut wit)?;
    }
    all.insert("wit".to_owned(), wit);
    for (parent, prefix) in [("sdk/template", "rust-"), (LANGUAGES, "")] {
        for entry in fs::read_dir(root.join(parent))? {
            let entry = entry?;
            let mut files = Files::new();
            collect(&entry.path(), "", &mut files)?;
            let name = entry.file_name();
            all.insert(format!("{prefix}{}", name.to_string_lossy()), files);
        }
    }
    Ok(all)
}

/// Adds the files below `path` recursively. Skips build outputs that a `.gitignore` lists, and the `wit` symlink,
/// because the WIT is included once for all projects.
fn collect(path: &Path, name: &str, files: &mut Files) -> Result<()> {
    if path.is_file() {
        let content = match String::from_utf8(read(path)?) {
            Ok(text) => Value::from(text),
            Err(no_text) => Value::from(no_text.into_bytes()),
        };
        files.insert(name.to_owned(), content);
        return Ok(());
    }
    let ignored = fs::read_to_string(path.join(".gitignore")).unwrap_or_default();
    let is_ignored = |name: &str| {
        let mut patterns = ignored.lines().map(|line| line.trim_matches('/'));
        patterns.any(|pattern| match pattern.split_once('*') {
            Some((begin, end)) => name.starts_with(begin) && name.ends_with(end),
            None => name == pattern,
        })
    };
    let entries = fs::read_dir(path).map_err(|error| format!("{}: {error}", path.display()))?;
    for entry in entries {
        let entry = entry?;
        let part = entry.file_name().to_string_lossy().into_owned();
        if part == "target" || part == "wit" || is_ignored(&part) {
            continue;
        }
        let name = match name {
            "" => part,
            folder => format!("{folder}/{part}"),
        };
        collect(&entry.path(), &name, files)?;
    }
    Ok(())
}
