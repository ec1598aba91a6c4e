//! Finds secrets in text in several encodings: literal, escaped for JSON or YAML, base64, and base64 within base64, as
//! in a Secret that contains a kubeconfig.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
};

use aho_corasick::{AhoCorasick, AhoCorasickKind, MatchKind};
use base64::{
    Engine as _,
    engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD},
};
use kperf_cluster::target::known_credentials::{self, Secret};
use parking_lot::Mutex;
use secrecy::ExposeSecret as _;

use super::normalise_text::NormalisedText;

/// Only the end of a long secret is matched, because the tokens of one user have the same prefix.
const SUFFIX_BYTES: usize = 64;
/// Shorter patterns would cause false positives in many files.
const MIN_PATTERN_BYTES: usize = 6;
/// A matcher with this many patterns scans gigabytes per second. With more than 64 patterns, it is ten times slower.
const PATTERNS_PER_MATCHER: usize = 48;
/// Markers that identify any private key or JSON Web Token, regardless of its owner.
const GENERIC_MARKERS: [(&str, &str); 2] = [
    ("a private key", "PRIVATE KEY-----"),
    ("a token", "eyJhbGciOi"),
];

/// Scans for the secrets that were registered when the scanner was created.
pub(super) struct SecretScanner {
    secrets: Arc<Vec<Secret>>,
    /// Each matcher, with the name of the secret for each of its patterns.
    matchers: Vec<(AhoCorasick, Vec<String>)>,
}

/// Keeps a scanner until another secret is registered. Clones share the scanner.
#[derive(Clone, Default)]
pub(in crate::plugins) struct ScannerCache(Arc<Mutex<Option<Arc<SecretScanner>>>>);

impl ScannerCache {
    /// Returns a scanner for all secrets that the run has used so far.
    pub(super) fn current(&self) -> io::Result<Arc<SecretScanner>> {
        let registered = known_credentials::registered();
        let mut current = self.0.lock();
        let is_current = |scanner: &&Arc<SecretScanner>| Arc::ptr_eq(&scanner.secrets, &registered);
        if let Some(scanner) = current.as_ref().filter(is_current) {
            return Ok(Arc::clone(scanner));
        }
        let scanner = Arc::new(SecretScanner::new(registered)?);
        *current = Some(Arc::clone(&scanner));
        Ok(scanner)
    }
}

impl SecretScanner {
    /// Upper bound of the pattern length: base64 turns three bytes into four, and is applied twice.
    pub(super) const MAX_PATTERN_BYTES: usize = 2 * SUFFIX_BYTES;

    fn new(registered: Arc<Vec<Secret>>) -> io::Result<Self> {
        let named = registered
            .iter()
            .map(|secret| (&*secret.name, secret.text.expose_secret()));
        let mut patterns = BTreeMap::new();
        for (name, text) in named.chain(GENERIC_MARKERS) {
            for pattern in patterns_for(text) {
                patterns.entry(pattern).or_insert(name);
            }
        }
        let patterns: Vec<_> = patterns.into_iter().collect();
        let matchers = patterns
            .chunks(PATTERNS_PER_MATCHER)
            .map(|chunk| {
                let matcher = AhoCorasick::builder()
                    .match_kind(MatchKind::LeftmostFirst)
                    .kind(Some(AhoCorasickKind::ContiguousNFA))
                    .build(chunk.iter().map(|(pattern, _)| pattern))
                    .map_err(io::Error::other)?;
                let names = chunk.iter().map(|(_, name)| (*name).to_owned());
                Ok((matcher, names.collect()))
            })
            .collect::<io::Result<_>>()?;
        Ok(Self {
            secrets: registered,
            matchers,
        })
    }

    /// Returns the name of a secret that occurs in the text.
    pub(super) fn find(&self, text: &NormalisedText) -> Option<&str> {
        self.matchers.iter().find_map(|(matcher, names)| {
            let found = matcher.find(text.bytes())?;
            names.get(found.pattern().as_usize()).map(String::as_str)
        })
    }
}

/// The forms in which a secret can appear in a file.
fn patterns_for(secret: &str) -> BTreeSet<Vec<u8>> {
    let forms = [
        secret.to_owned(),
        escape_json(secret),
        // As escaped in a single-quoted YAML string.
        secret.replace('\'', "''"),
    ];
    let suffixes = forms.iter().map(|text| {
        let start = text.len().saturating_sub(SUFFIX_BYTES);
        text.as_bytes().get(start..).unwrap_or_default().to_vec()
    });
    let mut texts: BTreeSet<Vec<u8>> = suffixes.collect();
    let mut patterns: BTreeSet<Vec<u8>> =
        texts.iter().map(|text| normalise_pattern(text)).collect();
    for _ in 0..2 {
        texts = texts
            .iter()
            .flat_map(|text| base64_fragments(text))
            .collect();
        patterns.extend(texts.iter().cloned());
    }
    patterns.retain(|pattern| pattern.len() >= MIN_PATTERN_BYTES);
    patterns
}

/// Normalises a secret as [`NormalisedText`] does. Normalisation treats the `\t` in `DOMAIN\token` as a line break, so
/// a leading n, r or t is removed from the pattern.
fn normalise_pattern(text: &[u8]) -> Vec<u8> {
    let mut normalised = NormalisedText::default();
    normalised.push(b"\\");
    normalised.push(text);
    normalised.bytes().to_vec()
}

/// Escapes text as the JSON encoders of Go and Python do.
fn escape_json(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_ascii() && !matches!(c, '<' | '>' | '&') {
            escaped.push(c);
            continue;
        }
        for unit in c.encode_utf16(&mut [0; 2]) {
            escaped.push_str(&format!("\\u{unit:04x}"));
        }
    }
    escaped
}

/// The base64 fragments that appear in the encoding of any text that contains `text`. Three bytes become four
/// characters, so there are three alignments, depending on the number of preceding bytes. Characters that also depend
/// on neighbouring bytes are omitted.
fn base64_fragments(text: &[u8]) -> BTreeSet<Vec<u8>> {
    let mut fragments = BTreeSet::new();
    for offset in 0..3 {
        let padded = [vec![0; offset], text.to_vec()].concat();
        let range = (offset * 4).div_ceil(3)..padded.len() * 4 / 3;
        for alphabet in [&STANDARD_NO_PAD, &URL_SAFE_NO_PAD] {
            let encoded = alphabet.encode(&padded);
            fragments.extend(
                encoded
                    .get(range.clone())
                    .map(|fragment| fragment.as_bytes().to_vec()),
            );
        }
    }
    fragments
}

#[cfg(test)]
mod tests;
