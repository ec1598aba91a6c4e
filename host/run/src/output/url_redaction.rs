//! Redacts URLs in messages that quote the command line, because an output URL may contain a secret.

pub fn is_url(text: &str) -> bool {
    let scheme = text.split_once("://").unwrap_or_default().0;
    scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https")
}

/// Reduces each HTTP URL in a text to its scheme, host and port.
pub fn redact_urls(text: &str) -> String {
    let words = text.split_inclusive(char::is_whitespace).map(|word| {
        let lowercase = word.to_ascii_lowercase();
        let start = ["http://", "https://"]
            .iter()
            .filter_map(|scheme| Some(lowercase.find(scheme)? + scheme.len()))
            .min();
        let Some((before, tail)) = start.and_then(|start| word.split_at_checked(start)) else {
            return word.to_owned();
        };
        let url = tail.trim_end_matches(|c: char| c.is_whitespace() || matches!(c, '\'' | '`'));
        let after = tail.strip_prefix(url).unwrap_or_default();
        let authority = url.split(['/', '?', '#']).next().unwrap_or_default();
        let host = authority.rsplit('@').next().unwrap_or_default();
        format!("{before}{host}{after}")
    });
    words.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redacts_credentials_path_and_query_of_http_urls() {
        for (text, expected) in [
            ("a=HTTPS://me:pw@h:1/secret?x=y", "a=HTTPS://h:1"),
            ("found 'http://h?secret' here\n", "found 'http://h' here\n"),
            ("oci://h/plugin:1 out/é.json", "oci://h/plugin:1 out/é.json"),
        ] {
            assert_eq!(redact_urls(text), expected);
        }
    }
}
