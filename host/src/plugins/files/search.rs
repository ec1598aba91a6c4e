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
use kperf_cluster::target::secrets::{self, Secret};
use parking_lot::Mutex;
use secrecy::ExposeSecret as _;

use super::plain::Plain;

/// Only the end of a long secret is matched, because the tokens of one user have the same prefix.
const END_BYTES: usize = 64;
/// Shorter patterns would cause false positives in many files.
const MIN_BYTES: usize = 6;
/// A matcher with this many patterns scans gigabytes per second. With more than 64 patterns, it is ten times slower.
const PATTERNS_AT_ONCE: usize = 48;
/// Markers that identify any private key or JSON Web Token, regardless of its owner.
const OF_ANYBODY: [(&str, &str); 2] = [
    ("a private key", "PRIVATE KEY-----"),
    ("a token", "eyJhbGciOi"),
];

/// Scans for the secrets that were registered when the scanner was created.
pub(super) struct Search {
    known: Arc<Vec<Secret>>,
    /// Each matcher, with the name of the secret for each of its patterns.
    parts: Vec<(AhoCorasick, Vec<String>)>,
}

static CURRENT: Mutex<Option<Arc<Search>>> = Mutex::new(None);

impl Search {
    /// Upper bound of the pattern length: base64 turns three bytes into four, and is applied twice.
    pub(super) const MAX_PATTERN_BYTES: usize = 2 * END_BYTES;

    /// Returns a scanner for all secrets that the run has used so far.
    pub(super) fn current() -> io::Result<Arc<Self>> {
        let known = secrets::noted();
        let mut current = CURRENT.lock();
        let is_current = |search: &&Arc<Self>| Arc::ptr_eq(&search.known, &known);
        if let Some(search) = current.as_ref().filter(is_current) {
            return Ok(Arc::clone(search));
        }
        let search = Arc::new(Self::new(known)?);
        *current = Some(Arc::clone(&search));
        Ok(search)
    }

    fn new(known: Arc<Vec<Secret>>) -> io::Result<Self> {
        let own = known.iter();
        let own = own.map(|secret| (&*secret.name, secret.text.expose_secret()));
        let mut patterns = BTreeMap::new();
        for (name, text) in own.chain(OF_ANYBODY) {
            for pattern in patterns_of(text) {
                patterns.entry(pattern).or_insert(name);
            }
        }
        let patterns: Vec<_> = patterns.into_iter().collect();
        let parts = patterns.chunks(PATTERNS_AT_ONCE).map(|part| {
            let search = AhoCorasick::builder()
                .match_kind(MatchKind::LeftmostFirst)
                .kind(Some(AhoCorasickKind::ContiguousNFA))
                .build(part.iter().map(|(pattern, _)| pattern))
                .map_err(io::Error::other)?;
            let names = part.iter().map(|(_, name)| (*name).to_owned());
            Ok((search, names.collect()))
        });
        let parts = parts.collect::<io::Result<_>>()?;
        Ok(Self { known, parts })
    }

    /// Returns the name of a secret that occurs in the text.
    pub(super) fn find(&self, text: &Plain) -> Option<&str> {
        self.parts.iter().find_map(|(search, names)| {
            let found = search.find(text.bytes())?;
            names.get(found.pattern().as_usize()).map(String::as_str)
        })
    }
}

/// The forms in which a secret can appear in a file.
fn patterns_of(secret: &str) -> BTreeSet<Vec<u8>> {
    let written = [
        secret.to_owned(),
        in_ascii(secret),
        // As escaped in a single-quoted YAML string.
        secret.replace('\'', "''"),
    ];
    let ends = written.iter().map(|text| {
        let start = text.len().saturating_sub(END_BYTES);
        text.as_bytes().get(start..).unwrap_or_default().to_vec()
    });
    let mut texts: BTreeSet<Vec<u8>> = ends.collect();
    let mut patterns: BTreeSet<Vec<u8>> = texts.iter().map(|text| plain(text)).collect();
    for _ in 0..2 {
        texts = texts.iter().flat_map(|text| in_base64(text)).collect();
        patterns.extend(texts.iter().cloned());
    }
    patterns.retain(|pattern| pattern.len() >= MIN_BYTES);
    patterns
}

/// Normalises a secret as [`NormalisedText`] does. Normalisation treats the `\t` in `DOMAIN\token` as a line break, so
/// a leading n, r or t is removed from the pattern.
fn plain(text: &[u8]) -> Vec<u8> {
    let mut plain = Plain::default();
    plain.push(b"\\");
    plain.push(text);
    plain.bytes().to_vec()
}

/// Escapes text as the JSON encoders of Go and Python do.
fn in_ascii(text: &str) -> String {
    let mut written = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_ascii() && !matches!(c, '<' | '>' | '&') {
            written.push(c);
            continue;
        }
        for unit in c.encode_utf16(&mut [0; 2]) {
            written.push_str(&format!("\\u{unit:04x}"));
        }
    }
    written
}

/// The base64 fragments that appear in the encoding of any text that contains `text`. Three bytes become four
/// characters, so there are three alignments, depending on the number of preceding bytes. Characters that also depend
/// on neighbouring bytes are omitted.
fn in_base64(text: &[u8]) -> BTreeSet<Vec<u8>> {
    let mut found = BTreeSet::new();
    for before in 0..3 {
        let whole = [vec![0; before], text.to_vec()].concat();
        let own = (before * 4).div_ceil(3)..whole.len() * 4 / 3;
        for alphabet in [&STANDARD_NO_PAD, &URL_SAFE_NO_PAD] {
            let encoded = alphabet.encode(&whole);
            found.extend(encoded.get(own.clone()).map(|own| own.as_bytes().to_vec()));
        }
    }
    found
}

#[cfg(test)]
mod tests;
