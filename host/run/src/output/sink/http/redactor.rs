//! Removes the secret parts of an output's URL from a response before the exporter sees it.
//!
//! Servers echo the path in error pages and in `Location` headers, and exporters quote responses in their errors.

use std::collections::BTreeSet;

use aho_corasick::{AhoCorasick, MatchKind};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::HeaderValue;
use kperf_runtime::Receipt;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

const PLACEHOLDER: &str = "[redacted]";
/// A shorter path or query, such as `/v1`, cannot be a secret.
const MIN_WHOLE_BYTES: usize = 4;
/// Shorter parts are redacted only within the whole path or query. On their own, words such as `true`, `items` and `errors` belong
/// to the syntax of responses that exporters parse.
const MIN_PART_BYTES: usize = 8;
/// All characters but the unreserved ones of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

pub(super) struct Redactor {
    patterns: BTreeSet<String>,
}

impl Redactor {
    pub(super) fn new(path: &str, query: &str, authorization: Option<&HeaderValue>) -> Self {
        let basic = authorization
            .and_then(|value| value.to_str().ok()?.strip_prefix("Basic "))
            .unwrap_or_default();
        let credentials = STANDARD.decode(basic).unwrap_or_default();
        let credentials = String::from_utf8_lossy(&credentials);
        let password = credentials.split_once(':').unwrap_or_default().1;
        let values = query
            .split('&')
            .map(|pair| pair.split_once('=').map_or(pair, |(_, value)| value));
        let mut parts: Vec<String> = path
            .split('/')
            .chain(values)
            .chain([basic, &credentials, password])
            .flat_map(encodings)
            .collect();
        // Letters and digits survive every encoding of the characters between them.
        let decoded = [path, query].map(|text| percent_decode_str(text).decode_utf8_lossy());
        let words = decoded
            .iter()
            .flat_map(|text| text.split(|c: char| !c.is_ascii_alphanumeric()));
        parts.extend(words.map(str::to_owned));
        parts.retain(|part| part.len() >= MIN_PART_BYTES);
        let wholes = [path, query]
            .into_iter()
            .filter(|whole| whole.len() >= MIN_WHOLE_BYTES)
            .flat_map(encodings);
        Self {
            patterns: wholes.chain(parts).collect(),
        }
    }

    pub(super) fn apply(&self, receipt: &mut Receipt) {
        if self.patterns.is_empty() {
            return;
        }
        let searcher = AhoCorasick::builder()
            .match_kind(MatchKind::LeftmostLongest)
            .ascii_case_insensitive(true)
            .build(&self.patterns);
        let Ok(searcher) = searcher else {
            receipt.body.clear();
            receipt.headers.clear();
            return;
        };
        let placeholders = vec![PLACEHOLDER; self.patterns.len()];
        receipt.body = searcher.replace_all_bytes(&receipt.body, &placeholders);
        // A path such as `/json` must not alter the media type.
        let headers = receipt.headers.iter_mut();
        for header in headers.filter(|header| header.key != "content-type") {
            header.value = searcher.replace_all(&header.value, &placeholders);
        }
    }
}

/// The text as it was sent, decoded, and escaped for URLs, JSON and HTML.
fn encodings(text: &str) -> [String; 6] {
    let decoded = percent_decode_str(text).decode_utf8_lossy();
    [
        text.to_owned(),
        utf8_percent_encode(&decoded, RESERVED).to_string(),
        decoded.into_owned(),
        text.replace('/', "\\/"),
        text.replace('&', "&amp;").replace('/', "&#x2F;"),
        text.replace('&', "&amp;").replace('/', "&#47;"),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn redact(path: &str, query: &str, body: &str) -> String {
        let mut receipt = Receipt {
            status: 404,
            headers: Vec::new(),
            body: body.into(),
        };
        Redactor::new(path, query, None).apply(&mut receipt);
        String::from_utf8(receipt.body).unwrap()
    }

    #[test]
    fn redacts_url_path_in_any_encoding() {
        for echo in [
            "/hooks/a:b1",
            "%2fhooks%2Fa%3Ab1",
            r"\/hooks\/a:b1",
            "&#x2F;hooks&#x2F;a:b1",
            "/HOOKS/A:B1",
        ] {
            let body = format!("no route {echo}/metrics");
            let expected = "no route [redacted]/metrics";
            assert_eq!(redact("/hooks/a:b1", "", &body), expected);
        }
    }

    #[test]
    fn redacts_url_tokens_echoed_without_the_surrounding_path() {
        let body = "unknown k7Qw2xVb9Z, bad s3cr-et_99";
        let redacted = redact("/hooks/k7Qw2xVb9Z", "a=1&sig=s3cr-et_99", body);
        assert_eq!(redacted, "unknown [redacted], bad [redacted]");
    }

    #[test]
    fn does_not_redact_json_keys_that_match_url_words() {
        let body = r#"{"errors":true,"items":[{"index":{"status":429}}]}"#;
        assert_eq!(redact("/errors/index", "refresh=true", body), body);
    }
}
