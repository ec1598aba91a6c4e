//! Reads the start of a file, and matches it against file types.
//!
//! Many files are templates, which are not valid YAML until they are rendered. Detection therefore only uses unindented
//! keys.

use std::{
    collections::BTreeMap,
    io::{BufRead as _, BufReader, Read as _},
    os::unix::fs::FileTypeExt as _,
    path::Path,
};

use anyhow::bail;
use kperf_text::file::{self, FileError, FileErrorKind, Kind};
use serde::de::IgnoredAny;
use serde_json::Value;

use super::{catalog_types, suite};
use crate::{
    file_types::{FileType, LineMatcher, is_key},
    open_file::open_finite,
    plugins::PluginLoader,
    profile,
};

/// Maximum number of bytes that detection reads of a log, which can be arbitrarily long.
const MAX_LOG_BYTES: u64 = 4 << 20;
/// The limit for other files, whose last key may determine their format.
pub(super) const MAX_DOCUMENT_BYTES: u64 = Kind::PROFILE.max_mib << 20;

/// The start of a file, and its top-level keys.
pub(super) struct FileHead {
    text: String,
    keys: Vec<String>,
    pub(super) is_truncated: bool,
}

impl FileHead {
    pub(super) fn new(text: String) -> Self {
        let keys = top_level_keys(&text);
        Self {
            text,
            keys,
            is_truncated: false,
        }
    }

    pub(super) fn read(path: &Path, loader: &PluginLoader) -> anyhow::Result<Self> {
        // Reading a pipe here would consume the data before the actual parser runs.
        if std::fs::metadata(path).is_ok_and(|metadata| metadata.file_type().is_fifo()) {
            bail!(
                "{} is a pipe, which can be read only once: write it to a file first or, if it is a load profile, pass it with --profile",
                path.display()
            );
        }
        if let Ok(head) = read_head(path, MAX_LOG_BYTES)
            && (!head.is_truncated || head.is_log(loader))
        {
            return Ok(head);
        }
        let head = read_head(path, MAX_DOCUMENT_BYTES).map_err(|problem| FileError {
            path: path.to_owned(),
            problem,
        })?;
        Ok(head)
    }

    fn is_log(&self, loader: &PluginLoader) -> bool {
        let types = catalog_types(loader);
        let mut file_types = types.iter().map(|declared| &declared.file_type);
        file_types.any(|file_type| !file_type.lines.is_empty() && self.matches(file_type))
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    pub(super) fn keys(&self) -> &[String] {
        &self.keys
    }

    pub(super) fn has_key(&self, key: &str) -> bool {
        self.keys.iter().any(|candidate| candidate == key)
    }

    pub(super) fn matches(&self, file_type: &FileType) -> bool {
        let FileType { keys, lines, .. } = file_type;
        if let Some(suite_keys) = &file_type.suite {
            return suite::parse(&self.text, suite_keys).is_some();
        }
        keys.iter().all(|key| self.has_key(key))
            && (lines.is_empty() || lines.iter().any(|matcher| self.has_line(matcher)))
    }

    fn has_line(&self, matcher: &LineMatcher) -> bool {
        content_lines(&self.text)
            .take(matcher.first.unwrap_or(usize::MAX))
            .any(|line| matcher.matches(line))
    }
}

/// logrotate's `copytruncate` leaves zero bytes at the start of a log, often gigabytes of them. They are skipped before
/// every run, so they are compared in whole blocks for speed.
const ZEROS: [u8; 8 << 10] = [0; 8 << 10];

/// Reads the whole file, or the whole lines within `max_bytes`.
fn read_head(path: &Path, max_bytes: u64) -> Result<FileHead, FileErrorKind> {
    let mut bytes = Vec::new();
    let mut file = BufReader::new(file::stream(open_finite(path)?)?);
    loop {
        let block = file.fill_buf()?;
        let zeros = if ZEROS.starts_with(block) {
            block.len()
        } else {
            block.iter().take_while(|byte| **byte == 0).count()
        };
        if zeros == 0 {
            break;
        }
        file.consume(zeros);
    }
    file.by_ref().take(max_bytes).read_to_end(&mut bytes)?;
    let is_truncated = !file.fill_buf()?.is_empty();
    if is_truncated {
        let end = bytes.iter().rposition(|&byte| byte == b'\n');
        bytes.truncate(end.unwrap_or(bytes.len()));
    }
    // The output of `tail -c` may start in the middle of a character.
    let is_continuation_byte = |byte: &&u8| (0x80..0xc0).contains(*byte);
    let start = bytes
        .iter()
        .take(3)
        .take_while(is_continuation_byte)
        .count();
    let text = kperf_text::decode(bytes.get(start..).unwrap_or_default())?;
    if text.trim_ascii().is_empty() {
        return Err(FileErrorKind::Empty);
    }
    Ok(FileHead {
        is_truncated,
        ..FileHead::new(text.into_owned())
    })
}

/// The lines that are neither blank nor comments.
fn content_lines(text: &str) -> impl Iterator<Item = &str> {
    let has_content = |line: &&str| !line.trim_ascii().is_empty() && !line.starts_with('#');
    text.lines().filter(has_content)
}

/// The top-level keys of a file, as far as single lines reveal them. For a JSON log, the keys of its first complete
/// line; the first line may be truncated.
fn top_level_keys(text: &str) -> Vec<String> {
    let json_keys = serde_json::from_str::<BTreeMap<String, IgnoredAny>>;
    let is_truncated_json = match json_keys(text) {
        Ok(keys) => return keys.into_keys().collect(),
        Err(error) => error.is_eof(),
    };
    if let Some(keys) = content_lines(text).take(2).flat_map(json_keys).next() {
        return keys.into_keys().collect();
    }
    // A single brace starts a YAML flow mapping; two braces start a template action.
    if text.trim_start().starts_with('{')
        && !is_truncated_json
        && let Ok(Value::Object(map)) = profile::yaml_to_json(text)
    {
        return map.keys().cloned().collect();
    }
    let key = |line: &str| {
        let (key, _) = line.split_once(':')?;
        let key = key.trim_end().trim_matches(['"', '\'']);
        is_key(key).then(|| key.to_owned())
    };
    text.lines().filter_map(key).collect()
}
