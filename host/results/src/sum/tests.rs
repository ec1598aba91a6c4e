use super::*;

fn times(values: impl IntoIterator<Item = u64>) -> Histogram {
    histogram(&values.into_iter().collect())
}

fn sum(parts: &[Histogram]) -> Times {
    let mut sum = Times::default();
    parts
        .iter()
        .for_each(|part| sum.add(part, &Decoded::default()));
    sum
}

#[test]
fn parts_add_up_to_the_whole() {
    let all = || (0..1_000_u64).map(|at| at.pow(3)).chain([u64::MAX]);
    let part = |rest| times(all().filter(|value| value % 4 == rest));
    let parts = [part(0), Histogram::default(), part(1), part(2), part(3)];
    assert_eq!(sum(&parts).finish(), times(all()));
    assert_eq!(sum(&parts[..2]).finish(), parts[0]);
    assert_eq!(sum(&[]).finish(), Histogram::default());
}

#[test]
fn without_buckets_there_are_no_percentiles_of_all() {
    let one = |count, min_ns, max_ns, mean_ns| Histogram {
        count,
        min_ns,
        max_ns,
        mean_ns,
        ..Histogram::default()
    };
    let parts = [one(1, 20, 20, 20.0), times([30_000]), one(2, 10, 40, 25.0)];
    let sum = sum(&parts).finish();
    assert_eq!((sum.count, sum.min_ns), (4, 10));
    assert!(sum.max_ns >= 30_000 && sum.percentiles_ns.0.is_empty());
    assert!((sum.mean_ns - (70.0 + parts[1].mean_ns) / 4.0).abs() < 1e-6);
}

#[test]
fn too_many_names_are_counted_under_one() {
    let mut counts = Counts::new();
    for name in 0..2 * MOST_COUNTS {
        add_counts(
            &mut counts,
            &kperf_report::counts([(format!("e{name}"), 1)]),
        );
    }
    assert_eq!(counts.len(), MOST_COUNTS + 1);
    assert_eq!(counts[OTHER_ERRORS], MOST_COUNTS as u64);
}
