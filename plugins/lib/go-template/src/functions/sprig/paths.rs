//! File path functions, with the semantics of Go's `path` package.

use super::{FunctionTable, ONE, StringFunction};
use crate::functions::arguments::{argument, string};

pub(super) const STRING_FUNCTIONS: &[StringFunction] = &[
    ("clean", clean),
    ("base", |path| {
        let name = path.trim_end_matches('/').rsplit('/').next();
        match name.unwrap_or_default() {
            "" if path.is_empty() => ".".to_owned(),
            "" => "/".to_owned(),
            name => name.to_owned(),
        }
    }),
    ("dir", |path| {
        clean(
            path.rfind('/')
                .and_then(|end| path.get(..=end))
                .unwrap_or_default(),
        )
    }),
    ("ext", |path| {
        let name = path.rsplit('/').next().unwrap_or_default();
        let extension = name.rfind('.').and_then(|dot| name.get(dot..));
        extension.unwrap_or_default().to_owned()
    }),
];

pub(super) const TABLE: FunctionTable = &[("isAbs", ONE, |args| {
    Ok(string(argument(args, 0))?.starts_with('/').into())
})];

/// Returns the shortest equivalent path, like Go's `path.Clean`.
fn clean(path: &str) -> String {
    let is_rooted = path.starts_with('/');
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." if parts.last().is_some_and(|last| *last != "..") => drop(parts.pop()),
            ".." if is_rooted => {}
            part => parts.push(part),
        }
    }
    let root = if is_rooted { "/" } else { "" };
    match format!("{root}{}", parts.join("/")) {
        cleaned if cleaned.is_empty() => ".".to_owned(),
        cleaned => cleaned,
    }
}
