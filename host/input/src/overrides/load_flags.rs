//! The names of the flags that override the keys of a spec.

pub const LOAD_FLAGS: &str =
    "rate total duration conns client content-type disable-http2 max-retries";

/// The names that other load generators use, each with the corresponding flag.
const SYNONYMS: [(&str, &str); 7] = [
    ("qps", "rate"),
    ("rps", "rate"),
    ("vus", "client"),
    ("concurrency", "client"),
    ("workers", "client"),
    ("connections", "conns"),
    ("iterations", "total"),
];

/// Finds a flag by its name, by the key that it overrides, or by a synonym.
pub fn find(name: &str) -> Option<&'static str> {
    let name = name.replace('-', "");
    let flags = LOAD_FLAGS.split(' ').map(|flag| (flag, flag));
    flags
        .chain(SYNONYMS)
        .find(|(known, _)| known.replace('-', "").eq_ignore_ascii_case(&name))
        .map(|(_, flag)| flag)
}
