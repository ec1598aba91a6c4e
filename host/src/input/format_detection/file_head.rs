//! Reads the start of a file, and matches it against file types.
//!
//! Many files are templates, which are not valid YAML until they are rendered. Detection therefore only uses unindented
//! keys.

use std::{
    fs::File,
    io::{BufRead as _, BufReader, Read as _},
    os::unix::fs::FileTypeExt as _,
    path::Path,
};

use anyhow::bail;
use kperf_text::file::{self, FileError, FileErrorKind};
use serde_json::Value;

use super::suite;
use crate::input::{
    file_types::{FileType, LineMatcher, is_key},
    profile,
};

/// Maximum number of bytes that detection reads. A log can be arbitrarily long.
const MAX_HEAD_BYTES: u64 = 4 << 20;

/// The start of a file, and its top-level keys.
pub(super) struct FileHead {
    text: String,
    keys: Vec<String>,
}

impl FileHead {
    pub(super) fn new(text: String) -> Self {
        let keys = top_level_keys(&text);
        Self { text, keys }
    }

    pub(super) fn read(path: &Path) -> anyhow::Result<Self> {
        // Reading a pipe here would consume the data before the actual parser runs.
        if std::fs::metadata(path).is_ok_and(|metadata| metadata.file_type().is_fifo()) {
            bail!(
                "{} is a pipe, which can be read only once: write it to a file first or, if it is a load profile, pass it with --profile",
                path.display()
            );
        }
        let text = read_head(path).map_err(|problem| FileError {
            path: path.to_owned(),
            problem,
        })?;
        Ok(Self::new(text))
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

/// Reads the whole file, or the whole lines within [`MAX_HEAD_BYTES`].
fn read_head(path: &Path) -> Result<String, FileErrorKind> {
    let mut bytes = Vec::new();
    let mut file = BufReader::new(file::stream(File::open(path)?)?);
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
    file.take(MAX_HEAD_BYTES).read_to_end(&mut bytes)?;
    if bytes.len() as u64 == MAX_HEAD_BYTES {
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
    Ok(text.into_owned())
}

/// The lines that are neither blank nor comments.
fn content_lines(text: &str) -> impl Iterator<Item = &str> {
    let has_content = |line: &&str| !line.trim_ascii().is_empty() && !line.starts_with('#');
    text.lines().filter(has_content)
}

/// The top-level keys of a file, as far as single lines reveal them. For a JSON log, the keys of its first complete
/// line; the first line may be truncated.
fn top_level_keys(text: &str) -> Vec<String> {
    let mut objects = std::iter::once(text)
        .chain(content_lines(text).take(2))
        .map(serde_json::from_str);
    if let Some(Ok(Value::Object(map))) =
        objects.find(|parsed| matches!(parsed, Ok(Value::Object(_))))
    {
        return map.keys().cloned().collect();
    }
    // A single brace starts a YAML flow mapping; two braces start a template action.
    if text.trim_start().starts_with('{')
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
