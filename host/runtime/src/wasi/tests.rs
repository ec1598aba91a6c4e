use std::{collections::HashSet, sync::Arc};

use wasmtime_wasi::p2::bindings::random::random::Host as _;

use super::*;
use crate::limits::Limits;

/// The random bytes that an instance receives, in UUID-sized chunks.
fn random_chunks(run: u64, phase: u64, shard: u64) -> Vec<Vec<u8>> {
    let seed = Seed { run, phase, shard };
    let mut guest = Guest::with_names("x", None, &Arc::new(Limits::default()), Some(seed));
    let mut next_chunk = || guest.wasi.random().get_random_bytes(16).unwrap();
    (0..1000).map(|_| next_chunk()).collect()
}

#[test]
fn random_bytes_are_reproducible_and_unique_per_plugin_instance() {
    let instances = [
        random_chunks(1, 1, 0),
        random_chunks(1, 1, 1),
        random_chunks(1, 2, 0),
        random_chunks(2, 1, 0),
    ];
    let chunks: Vec<_> = instances.iter().flatten().collect();
    let unique: HashSet<_> = chunks.iter().collect();
    assert_eq!(unique.len(), chunks.len());
    assert_eq!(instances[0], random_chunks(1, 1, 0));
}
