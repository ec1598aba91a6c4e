//! A watch that selects the objects of a run must receive every write to an object with the run's label. The response to
//! the write shows that label, so these events need no estimate.

use memchr::memmem;

use super::scope::hash;

const KEY: &str = "kperf-host.io/run";
/// The label in JSON and in protobuf, up to its value. In protobuf, the length of the value follows.
const JSON_PREFIX: &[u8] = br#""kperf-host.io/run":""#;
const PROTOBUF_PREFIX: &[u8] = b"\x11kperf-host.io/run\x12";
/// Labels precede the annotations, the managed fields and the content of an object.
const MAX_SEARCHED_BYTES: usize = 2048;

/// The hash of a value of the run label.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RunLabel(u64);

impl RunLabel {
    /// `selector` may be percent-encoded. A selector with further terms equals no label.
    pub(super) fn from_selector(selector: &str) -> Option<Self> {
        let selector = selector.replace("%2F", "/").replace("%3D", "=");
        let value = selector.strip_prefix(KEY)?.strip_prefix('=')?;
        Some(Self(hash(value.as_bytes())))
    }

    /// Finds the label in the first bytes of an object.
    pub(crate) fn from_object(start: &[u8]) -> Option<Self> {
        let start = start.get(..MAX_SEARCHED_BYTES).unwrap_or(start);
        let after = |prefix: &[u8]| start.get(memmem::find(start, prefix)? + prefix.len()..);
        let value = if let Some(rest) = after(JSON_PREFIX) {
            rest.get(..memchr::memchr(b'"', rest)?)?
        } else {
            let (length, rest) = after(PROTOBUF_PREFIX)?.split_first()?;
            rest.get(..usize::from(*length))?
        };
        Some(Self(hash(value)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selector_matches_only_objects_of_its_run() {
        let selected = RunLabel::from_selector("kperf-host.io%2Frun%3Dr1");
        assert!(selected.is_some());
        let json = br#"{"metadata":{"labels":{"kperf-host.io/run":"r1"}}}"#;
        assert_eq!(RunLabel::from_object(json), selected);
        let protobuf = b"\x0a\x11kperf-host.io/run\x12\x02r1\x1a";
        assert_eq!(RunLabel::from_object(protobuf), selected);
        for other in ["kperf-host.io/run=r2", "kperf-host.io/run=r1,a=b", "a=r1"] {
            assert_ne!(RunLabel::from_selector(other), selected);
        }
        assert_eq!(RunLabel::from_object(br#""f:kperf-host.io/run":{}"#), None);
    }
}
