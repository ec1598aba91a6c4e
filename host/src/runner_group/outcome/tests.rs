use super::*;

#[test]
fn clocks_that_differ_are_named() {
    let clocks = |all: &[(&str, i64)]| {
        let all: Vec<_> = all
            .iter()
            .map(|(name, ms)| ((*name).to_owned(), *ms))
            .collect();
        differing(&all)
    };
    assert_eq!(clocks(&[]), None);
    assert_eq!(clocks(&[("a", 3_600_000), ("b", 3_599_000)]), None);
    let text = clocks(&[("a", -400), ("b", 9_000), ("c", 100)]).unwrap();
    for part in ["9.4 s", "b is +9.0 s", "a is -0.4 s"] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn a_missing_runners_clock_counts() {
    let plan = Plan::new("g", "r", 2, 1);
    let mut gathering = Gathering::new(&plan);
    for (index, clock_ahead_ms) in [(0, Some(0)), (1, Some(60_000))] {
        gathering.take(Runner {
            index,
            name: format!("g-{index}"),
            node: String::new(),
            clock_ahead_ms,
            end: End::Failed("the others started 60000 ms ago".to_owned()),
        });
    }
    let error = gathering.finish(plan, None).into_report().unwrap_err();
    assert!(
        error.to_string().contains("clocks of the runners differ"),
        "{error}"
    );
}
