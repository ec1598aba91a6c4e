use super::*;
use kperf_sdk::testing::context;

#[test]
fn rejects_non_positive_key_space_size() {
    for size in [0, -1, i64::MIN] {
        let keys = KeySpace::new(&context(), "/api/v1/nodes", "n", size, &Query::default());
        let failure = keys.unwrap_err();
        assert_eq!(failure.message, "keySpaceSize must > 0");
        assert_eq!(failure.find_hint("key"), Some("keySpaceSize"));
    }
}

#[test]
fn keys_are_seeded_and_cover_key_space() {
    let keys = |seed| {
        let mut context = context();
        context.seed = seed;
        let query = Query::default();
        let mut keys = KeySpace::new(&context, "/api/v1/nodes", "n", 10, &query).unwrap();
        (0..200).map(|_| keys.choose()).collect::<Vec<_>>()
    };
    assert_eq!(keys(1), keys(1));
    assert_ne!(keys(1), keys(2));
    let sampled = keys(1);
    assert!((0..10).all(|key| sampled.contains(&key)) && sampled.iter().all(|key| *key < 10));
}
