//! A Poisson process with rate 1 whose points can be computed in any order.
//!
//! Summing exponential gaps would make each point depend on all earlier points, but a shard skips the arrivals of other
//! shards, and any number of dropped arrivals. The points are therefore sampled by bisection (a gamma bridge): the sum of
//! `n` gaps has a gamma distribution, and the share of its first half has a beta distribution. Each bisection has its own
//! seed, so every shard computes the same points.

use std::{cell::RefCell, collections::VecDeque, f64::consts::TAU};

use kperf_splitmix::{SplitMix64, mix64};

use super::schedule::MAX_ARRIVALS;

/// Number of consecutive points that are computed together.
const BLOCK_LEN: u64 = 256;
/// The rate limiter reads at the front of the backlog and at the current time, and either may be at a block's boundary.
const CACHED_BLOCKS: usize = 4;

#[derive(Debug)]
pub(crate) struct PoissonProcess {
    seed: u64,
    /// The most recently used block is first.
    cache: RefCell<VecDeque<Block>>,
}

#[derive(Debug)]
struct Block {
    number: u64,
    points: Vec<f64>,
}

impl PoissonProcess {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            seed: mix64(seed),
            cache: RefCell::default(),
        }
    }

    /// The sum of the first `index + 1` gaps. `index` must be below [`MAX_ARRIVALS`].
    pub(crate) fn point(&self, index: u64) -> f64 {
        let number = index / BLOCK_LEN;
        let mut cache = self.cache.borrow_mut();
        let position = cache.iter().position(|block| block.number == number);
        let block = position.and_then(|position| cache.remove(position));
        let block = block.unwrap_or_else(|| self.block(number));
        let point = block.points.get((index % BLOCK_LEN) as usize).copied();
        cache.truncate(CACHED_BLOCKS - 1);
        cache.push_front(block);
        point.unwrap_or(f64::INFINITY)
    }

    fn block(&self, number: u64) -> Block {
        let (mut start, mut end) = (0.0, gamma(&mut self.random(0), MAX_ARRIVALS));
        // Nodes are numbered as in a binary heap: the root is 1, and the children of n are 2n and 2n + 1.
        let mut node = 1;
        for level in (0..(MAX_ARRIVALS / BLOCK_LEN).ilog2()).rev() {
            let mut random = self.random(node);
            let [first, second] = [(); 2].map(|()| gamma(&mut random, BLOCK_LEN << level));
            let middle = start + (end - start) * (first / (first + second));
            let half = (number >> level) & 1;
            (start, end) = if half == 0 {
                (start, middle)
            } else {
                (middle, end)
            };
            node = 2 * node + half;
        }
        // Given their sum, exponential gaps are distributed like any other exponential gaps that are scaled to this sum.
        let mut random = self.random(node);
        let mut sum = 0.0;
        let mut points: Vec<f64> = (0..BLOCK_LEN)
            .map(|_| {
                sum -= uniform(&mut random).ln();
                sum
            })
            .collect();
        for point in &mut points {
            *point = (start + (end - start) * (*point / sum)).min(end);
        }
        Block { number, points }
    }

    fn random(&self, node: u64) -> SplitMix64 {
        SplitMix64::new(mix64(self.seed ^ mix64(node)))
    }
}

/// Samples the uniform distribution between 0 and 1, excluding both.
fn uniform(random: &mut SplitMix64) -> f64 {
    ((random.next_u64() >> 12) as f64 + 0.5) / (1_u64 << 52) as f64
}

/// Samples the sum of `gaps` exponential gaps with the Wilson-Hilferty transformation of a normal variate. For
/// [`BLOCK_LEN`] or more gaps, the error of the distribution function is below 0.0001.
fn gamma(random: &mut SplitMix64, gaps: u64) -> f64 {
    // The Box-Muller transform.
    let normal = (-2.0 * uniform(random).ln()).sqrt() * (TAU * uniform(random)).cos();
    let variance = 1.0 / (9.0 * gaps as f64);
    gaps as f64 * (1.0 - variance + normal * variance.sqrt()).powi(3)
}
