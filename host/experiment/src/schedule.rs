//! The order of an experiment's runs.

use kperf_splitmix::SplitMix64;

/// Returns the variant of each run. Every repetition runs all variants in a new random order (a randomised complete block
/// design), so that neither drift nor the preceding run favours a variant. More repetitions leave the order of the earlier
/// repetitions unchanged, which `--resume` relies on.
pub fn order(variants: usize, repeat: usize, seed: u64) -> Vec<usize> {
    let mut random = SplitMix64::new(seed);
    let mut block: Vec<usize> = (0..variants).collect();
    let mut order = Vec::with_capacity(variants * repeat);
    for _ in 0..repeat {
        for last in (1..variants).rev() {
            block.swap(last, random.below(last as u64 + 1) as usize);
        }
        order.extend(&block);
    }
    order
}
