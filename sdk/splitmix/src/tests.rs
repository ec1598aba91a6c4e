use super::*;

#[test]
fn matches_reference_sequence() {
    for (seed, expected) in [
        (0, [0xe220_a839_7b1d_cdaf, 0x6e78_9e6a_a1b9_65f4]),
        (
            1_234_567,
            [6_457_827_717_110_365_317, 3_203_168_211_198_807_973],
        ),
    ] {
        let mut random = SplitMix64::new(seed);
        assert_eq!([random.next_u64(), random.next_u64()], expected, "{seed}");
    }
}

#[test]
fn bounded_random_values_come_from_the_high_bits() {
    let mut random = SplitMix64::new(0);
    assert_eq!(
        [256, 256, 0].map(|bound| random.below(bound)),
        [0xe2, 0x6e, 0]
    );
}
