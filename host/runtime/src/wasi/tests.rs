use std::{collections::HashSet, sync::Arc};

use wasmtime_wasi::p2::bindings::random::random::Host as _;

use super::*;
use crate::limits::Limits;

/// The random bytes that an instance receives, in UUID-sized chunks.
fn drawn(run: u64, phase: u64, shard: u64) -> Vec<Vec<u8>> {
    let seed = Seed { run, phase, shard };
    let mut guest = Guest::new("x", &Arc::new(Limits::default()), Some(seed));
    let mut draw = || guest.wasi.random().get_random_bytes(16).unwrap();
    (0..1000).map(|_| draw()).collect()
}

#[test]
fn chance_never_repeats_within_a_run_and_does_in_the_next() {
    let instances = [
        drawn(1, 1, 0),
        drawn(1, 1, 1),
        drawn(1, 2, 0),
        drawn(2, 1, 0),
    ];
    let pieces: Vec<_> = instances.iter().flatten().collect();
    let different: HashSet<_> = pieces.iter().collect();
    assert_eq!(different.len(), pieces.len());
    assert_eq!(instances[0], drawn(1, 1, 0));
}
