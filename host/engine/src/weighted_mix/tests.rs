use super::*;
use crate::fake_request_source::{FixedSource, template};

fn entry(name: &str, count: u64) -> Box<dyn Source> {
    Box::new(FixedSource::new(vec![template(name)], count))
}

fn collect(mut mix: Mix, calls: usize) -> (Vec<u32>, bool) {
    let mut templates = Vec::new();
    for _ in 0..calls {
        let batch = mix.next(50).unwrap();
        batch.check_columns(mix.templates().len()).unwrap();
        templates.extend(&batch.template);
        if batch.done {
            return (templates, true);
        }
    }
    (templates, false)
}

#[test]
fn selection_is_weighted_and_deterministic_per_seed() {
    let mix = |seed, shard| {
        Mix::new(
            vec![
                (30, entry("a", u64::MAX)),
                (0, entry("b", u64::MAX)),
                (10, entry("c", u64::MAX)),
            ],
            seed,
            shard,
        )
        .unwrap()
    };
    let (first, _) = collect(mix(7, 0), 100);
    assert_eq!(first.len(), 5000);
    let count = |id| first.iter().filter(|&&t| t == id).count();
    assert!((3600..3900).contains(&count(0)), "{}", count(0));
    assert_eq!(count(1), 0);
    assert_eq!(first, collect(mix(7, 0), 100).0);
    assert_ne!(first, collect(mix(8, 0), 100).0);
    assert_ne!(first, collect(mix(7, 1), 100).0);
}

#[test]
fn mix_ends_when_selected_request_source_is_exhausted() {
    let mix = Mix::new(vec![(1, entry("a", 5)), (1, entry("b", u64::MAX))], 1, 0).unwrap();
    let (templates, done) = collect(mix, 100);
    assert!(done);
    assert_eq!(templates.iter().filter(|&&t| t == 0).count(), 5);
}

/// Five watches for the whole phase.
fn watch() -> Box<dyn Source> {
    let kind = ExchangeKind::Watch {
        hold: std::time::Duration::MAX,
    };
    let template = Template {
        kind,
        ..template("watch")
    };
    Box::new(FixedSource::new(vec![template], 5))
}

#[test]
fn held_watches_start_on_time_with_every_seed() {
    for seed in 0..100 {
        let mix = Mix::new(vec![(9, entry("a", u64::MAX)), (1, watch())], seed, 0).unwrap();
        let (templates, _) = collect(mix, 1);
        assert_eq!(templates[..=40].iter().sum::<u32>(), 5, "seed {seed}");
    }
}

#[test]
fn exhausted_watch_sources_do_not_end_the_mix() {
    let sources: Vec<(u32, Box<dyn Source>)> =
        vec![(1, entry("a", 500)), (1, watch()), (1, watch())];
    let (templates, done) = collect(Mix::new(sources, 1, 0).unwrap(), 100);
    assert!(done);
    let count = |id| templates.iter().filter(|&&t| t == id).count();
    assert_eq!([count(0), count(1), count(2)], [500, 5, 5]);
    let only_watches = vec![(1, watch()), (1, watch())];
    assert_eq!(
        collect(Mix::new(only_watches, 1, 0).unwrap(), 100).0.len(),
        10
    );
}

#[test]
fn routes_each_outcome_to_source_that_generated_the_request() {
    let a = FixedSource::new(vec![template("a")], 9).reactive();
    let b = FixedSource::new(vec![template("b")], 9).reactive();
    let (observed_a, observed_b) = (a.observed(), b.observed());
    let mut mix = Mix::new(vec![(1, Box::new(a)), (1, Box::new(b))], 1, 0).unwrap();
    assert!(mix.wants_outcomes());
    mix.observe(Outcomes {
        count: 3,
        tag: vec![10, 11, 12],
        template: vec![1, 0, 1],
        status: vec![200, 201, 502],
        failure: vec!["", "", "http"],
        service_ns: vec![1, 2, 3],
        size: vec![0, 0, 0],
        capture_len: vec![2, 0, 4],
        arena: b"[]null".to_vec(),
    })
    .unwrap();
    let observed_a = observed_a.borrow();
    assert_eq!(
        (
            observed_a[0].tag.as_slice(),
            observed_a[0].template.as_slice()
        ),
        (&[11][..], &[0][..])
    );
    let observed_b = observed_b.borrow();
    assert_eq!(observed_b[0].tag, [10, 12]);
    assert_eq!(observed_b[0].failure, ["", "http"]);
    assert_eq!(observed_b[0].arena, b"[]null");
}

#[test]
fn rejects_zero_total_weight_and_replay_mixed_with_other_sources() {
    let error = Mix::new(vec![(0, entry("a", 1))], 1, 0).unwrap_err();
    assert_eq!(error.code, "invalid-mix");
    let replay = Box::new(FixedSource::new(vec![template("r")], 1).scheduled(vec![1]));
    assert!(Mix::new(vec![(1, replay), (1, entry("a", 1))], 1, 0).is_err());
}
