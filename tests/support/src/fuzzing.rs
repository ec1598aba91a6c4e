//! Feeds a parser with seeded mutations of valid inputs.

use std::{
    env,
    panic::{AssertUnwindSafe, catch_unwind},
};

use kperf_splitmix::SplitMix64;

const DEFAULT_INPUTS: u64 = 5000;
const MAX_MUTATIONS: usize = 4;
const MAX_FRAGMENT_BYTES: usize = 12;
const EXTREME_VALUES: [&str; 12] = [
    "0",
    "-1",
    "1e999",
    "1e-320",
    "NaN",
    "4294967296",
    "9223372036854775807",
    "18446744073709551615",
    "é",
    "\u{2003}",
    "\\",
    "\"",
];

/// Calls `parse`, which returns whether it accepts its input. `KPERF_TEST_MUTATIONS` sets the number of inputs.
///
/// # Panics
///
/// If `parse` panics, rejects a sample, or accepts every mutation.
pub fn fuzz(samples: &[impl AsRef<[u8]>], parse: impl Fn(&[u8]) -> bool) {
    let samples: Vec<&[u8]> = samples.iter().map(AsRef::as_ref).collect();
    for sample in &samples {
        assert!(parse(sample), "rejected: {}", sample.escape_ascii());
    }
    let count = env::var("KPERF_TEST_MUTATIONS").map_or(DEFAULT_INPUTS, |text| {
        text.parse()
            .unwrap_or_else(|error| panic!("KPERF_TEST_MUTATIONS: {error}"))
    });
    let mut random = SplitMix64::new(1);
    let mut has_rejected = false;
    for _ in 0..count {
        let input = mutate(&samples, &mut random);
        let result = catch_unwind(AssertUnwindSafe(|| parse(&input)));
        assert!(result.is_ok(), "panicked: {}", input.escape_ascii());
        has_rejected |= matches!(result, Ok(false));
    }
    assert!(has_rejected, "every mutation was accepted");
}

/// Like [`fuzz`], for a parser of text.
pub fn fuzz_text(samples: &[&str], parse: impl Fn(&str) -> bool) {
    fuzz(samples, |bytes| parse(&String::from_utf8_lossy(bytes)));
}

fn mutate(samples: &[&[u8]], random: &mut SplitMix64) -> Vec<u8> {
    let mut below = |bound: usize| (random.next_u64() % bound as u64) as usize;
    let mut input = samples[below(samples.len())].to_vec();
    for _ in 0..=below(MAX_MUTATIONS) {
        let replacement = match below(4) {
            0 => Vec::new(),
            1 => vec![below(256) as u8],
            2 => EXTREME_VALUES[below(EXTREME_VALUES.len())].into(),
            _ => {
                let other = samples[below(samples.len())];
                let fragment = other.iter().skip(below(other.len() + 1));
                fragment.take(below(MAX_FRAGMENT_BYTES)).copied().collect()
            }
        };
        let start = below(input.len() + 1);
        // Most mutations replace only a few bytes.
        let max_length = below(MAX_FRAGMENT_BYTES) + 1;
        let end = input.len().min(start + below(max_length));
        input.splice(start..end, replacement);
    }
    input
}
