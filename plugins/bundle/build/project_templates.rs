//! Collects the files from which `plugin new` creates projects: the templates by language and world, and the SDK or WIT
//! that they need.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use glob::Pattern;
use serde_json::Value;

use crate::{Result, read};

/// The directory of the examples in languages other than Rust. Each has a subdirectory `LANGUAGE-WORLD`, with
/// symlinks to the files in `shared` that several examples have in common.
pub(crate) const LANGUAGES_DIR: &str = "examples/languages";

/// File contents by relative path, with `/` as the separator. Each value is a string or an array of bytes.
type Files = BTreeMap<String, Value>;

/// Returns the file sets by name: `sdk` for Rust projects, `wit` for other languages, and `LANGUAGE-WORLD` for each
/// template.
pub(crate) fn file_sets(root: &Path) -> Result<BTreeMap<String, Files>> {
    let mut sets = BTreeMap::new();
    let mut sdk = Files::new();
    for part in ["Cargo.toml", "src", "report", "splitmix"] {
        collect(&root.join("sdk").join(part), part, &mut sdk)?;
    }
    sets.insert("sdk".to_owned(), sdk);
    let mut wit = Files::new();
    for part in ["worlds.wit", "deps"] {
        collect(&root.join("wit").join(part), part, &mut wit)?;
    }
    sets.insert("wit".to_owned(), wit);
    for (parent, prefix) in [("sdk/template", "rust-"), (LANGUAGES_DIR, "")] {
        for entry in fs::read_dir(root.join(parent))? {
            let entry = entry?;
            let name = entry.file_name();
            if name == "shared" {
                continue;
            }
            let mut files = Files::new();
            collect(&entry.path(), "", &mut files)?;
            sets.insert(format!("{prefix}{}", name.to_string_lossy()), files);
        }
    }
    Ok(sets)
}

/// Adds the files below `path` recursively. Skips build outputs that a `.gitignore` lists, and the `wit` symlink,
/// because the WIT is included once for all projects.
fn collect(path: &Path, name: &str, files: &mut Files) -> Result<()> {
    if path.is_file() {
        let content = match String::from_utf8(read(path)?) {
            Ok(text) => Value::from(text),
            Err(not_utf8) => Value::from(not_utf8.into_bytes()),
        };
        files.insert(name.to_owned(), content);
        return Ok(());
    }
    let ignored = fs::read_to_string(path.join(".gitignore")).unwrap_or_default();
    let patterns = ignored
        .lines()
        .map(|line| Pattern::new(line.trim_matches('/')))
        .collect::<std::result::Result<Vec<_>, _>>()?;
    let is_ignored = |name: &str| patterns.iter().any(|pattern| pattern.matches(name));
    let entries = fs::read_dir(path).map_err(|error| format!("{}: {error}", path.display()))?;
    for entry in entries {
        let entry = entry?;
        let file_name = entry.file_name().to_string_lossy().into_owned();
        if file_name == "target" || file_name == "wit" || is_ignored(&file_name) {
            continue;
        }
        let name = match name {
            "" => file_name,
            parent => format!("{parent}/{file_name}"),
        };
        collect(&entry.path(), &name, files)?;
    }
    Ok(())
}
