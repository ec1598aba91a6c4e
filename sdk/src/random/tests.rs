use super::*;

#[test]
fn matches_xoshiro_and_fnv_reference_vectors() {
    // xoshiro256** from state {1, 2, 3, 4}: the reference code's output.
    let mut random = Random {
        state: [1, 2, 3, 4],
    };
    let words: Vec<u64> = (0..4).map(|_| random.next_u64()).collect();
    assert_eq!(words, [11520, 0, 1_509_978_240, 1_215_971_899_390_074_240]);
    assert_eq!(digest(b"a"), 0xaf63_dc4c_8601_ec8c);
}

#[test]
fn streams_are_deterministic_and_differ_by_seed() {
    let sequence = |words: &[u64]| {
        let mut random = Random::of(words);
        (0..8).map(|_| random.next_u64()).collect::<Vec<_>>()
    };
    assert_eq!(sequence(&[7, 0]), sequence(&[7, 0]));
    assert_ne!(sequence(&[7, 0]), sequence(&[7, 1]));
    assert_ne!(sequence(&[7, 0]), sequence(&[0, 7]));
    assert_ne!(sequence(&[0]), sequence(&[0, 0]));
}

#[test]
fn bounded_integers_are_uniform_and_in_range() {
    let mut random = Random::new(1);
    let mut counts = [0_u32; 7];
    for _ in 0..70_000 {
        counts[random.below(7) as usize] += 1;
    }
    // Five standard deviations around 10 000.
    assert!(
        counts.iter().all(|&n| (9_530..=10_470).contains(&n)),
        "{counts:?}"
    );
    assert_eq!(random.below(0), 0);
    assert_eq!(random.below(1), 0);
    // With this bound, modulo bias would make each number in the lower half twice as likely as one in the upper half.
    let bound = (u64::MAX / 3) * 2;
    let low = (0..10_000)
        .filter(|_| random.below(bound) < bound / 2)
        .count();
    assert!((4_750..=5_250).contains(&low), "{low}");
}

#[test]
fn random_floats_are_uniform_between_zero_and_one() {
    let mut random = Random::new(3);
    let samples: Vec<f64> = (0..10_000).map(|_| random.unit()).collect();
    assert!(samples.iter().all(|x| (0.0..1.0).contains(x)));
    let mean = samples.iter().sum::<f64>() / samples.len() as f64;
    assert!((0.48..0.52).contains(&mean), "{mean}");
    assert!(!random.chance(0.0));
    assert!(random.chance(1.0));
}

#[test]
fn alphanumeric_has_exact_length_and_uniform_characters() {
    let mut random = Random::new(9);
    for length in [0, 1, 9, 10, 11, 1024] {
        let mut text = Vec::new();
        random.fill_alphanumeric(length, &mut text);
        assert_eq!(text.len(), length);
        assert!(text.iter().all(u8::is_ascii_alphanumeric));
    }
    let mut text = Vec::new();
    random.fill_alphanumeric(620_000, &mut text);
    let mut counts = [0_u32; 62];
    for letter in text {
        counts[ALPHANUMERIC.iter().position(|&l| l == letter).unwrap()] += 1;
    }
    // Five standard deviations around 10 000.
    assert!(
        counts.iter().all(|&n| (9_500..=10_500).contains(&n)),
        "{counts:?}"
    );
}

#[test]
fn fixed_seed_produces_known_rng_state() {
    assert_eq!(
        Random::of(&[7, 3]).state,
        [
            0x9c1b_0b5b_3e06_cf11,
            0xe7aa_ae83_73ac_3545,
            0x57c5_ca26_dfd8_5788,
            0xd316_3284_38cf_5fda
        ]
    );
}
