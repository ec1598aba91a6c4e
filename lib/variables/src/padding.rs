//! The text of `$padding` and `$payload`.
//!
//! The text consists of random words, so gzip compresses it about 5 times, like the objects of a real cluster. It has only
//! lowercase letters, which are valid in names, headers and base64, and need no escaping.

use std::sync::LazyLock;

use kperf_splitmix::SplitMix64;

/// The limit of a name. Padding up to this length is the same everywhere, so that requests can refer to a padded name or label.
const MAX_FIXED_BYTES: usize = 253;
/// Eight times the window of gzip, which therefore finds few repetitions between the objects of a list.
const TEXT_BYTES: usize = 256 << 10;

const WORDS: &str = "admission affinity annotation available backoff capacity certificate claim cluster command condition container controller \
    default deployment endpoint environment event finalizer generation host image ingress kind label lease \
    limit manager memory message metadata mount name namespace node operator owner path phase \
    policy port priority probe protocol ready reason replica request resource revision scheduler selector \
    service spec status storage template timestamp toleration topology true value version volume";

/// Every padding is a part of this text, so rendering it only copies bytes.
static TEXT: LazyLock<String> = LazyLock::new(|| {
    let words: Vec<&str> = WORDS.split(' ').collect();
    let mut random = SplitMix64::new(0);
    let mut text = String::new();
    while text.len() < TEXT_BYTES {
        text.push_str(words[random.below(words.len() as u64) as usize]);
    }
    text
});

/// Returns whether padding of this length depends on its seed.
pub fn varies(bytes: usize) -> bool {
    bytes > MAX_FIXED_BYTES
}

/// Returns `bytes` letters, in parts. Use a different `seed` for each object, and for each padding within an object.
pub fn parts(bytes: usize, seed: u64) -> impl Iterator<Item = &'static str> {
    let mut start = match varies(bytes) {
        true => SplitMix64::new(seed).below(TEXT_BYTES as u64) as usize,
        false => 0,
    };
    let mut remaining = bytes;
    std::iter::from_fn(move || {
        let length = remaining.min(TEXT_BYTES - start);
        let part = (length > 0).then(|| &TEXT[start..start + length]);
        (start, remaining) = (0, remaining - length);
        part
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(bytes: usize, seed: u64) -> String {
        parts(bytes, seed).collect()
    }

    #[test]
    fn has_the_requested_number_of_letters() {
        for bytes in [0, 1, 254, TEXT_BYTES, 3 * TEXT_BYTES + 1] {
            let text = text(bytes, 7);
            assert_eq!(text.len(), bytes);
            assert!(text.bytes().all(|byte| byte.is_ascii_lowercase()));
        }
    }

    #[test]
    fn only_text_that_is_longer_than_a_name_depends_on_the_seed() {
        assert_eq!(text(253, 1), text(253, 2));
        assert_ne!(text(254, 1), text(254, 2));
        assert_eq!(text(254, 1), text(254, 1));
    }
}
