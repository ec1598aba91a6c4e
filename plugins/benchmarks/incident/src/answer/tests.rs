use super::*;

#[test]
fn the_sentence_says_who_how_much_and_for_how_long() {
    let answer = |suffering| Answer {
        name: "reads".to_owned(),
        suffering,
        missed: Vec::new(),
        before: Numbers::default(),
        during: Numbers::default(),
    };
    let suffering = Suffering {
        before: 0.009,
        during: 0.476,
        is_slower: true,
        failed: 0.031,
        back_after: Some(41.2),
    };
    assert_eq!(
        answer(suffering.clone()).sentence(),
        "reads: median latency degraded from a baseline of 9.00ms to 476ms during the incident (× 52.9), \
             3.1% of requests failed; recovery time 41 s"
    );
    let calm = Suffering {
        is_slower: false,
        failed: 0.0,
        ..suffering
    };
    assert_eq!(
        answer(calm).sentence(),
        "reads: no significant latency increase during the incident (baseline 9.00ms)"
    );
}
