use super::*;

#[test]
fn quantiles_are_nearest_rank_and_exact() {
    let reported = Reported::default();
    let values = (1..=10).rev().map(|n| n * 1_000_000_007).collect();
    let given = reported.distribution("d".to_owned(), Vec::new(), values, 2);
    let at = |q: f64| given.times.quantile_ns(q).unwrap() / 1_000_000_007;
    assert_eq!(
        (at(0.0), at(0.5), at(0.9), at(0.99), at(1.0)),
        (1, 5, 9, 10, 10)
    );
    assert_eq!(given.times.max_ns, 10_000_000_070);
    assert_eq!((given.times.count, given.missing), (10, 2));
}

#[test]
fn a_metric_says_how_many_have_no_time() {
    let reported = Reported::default();
    let pair = |key: &str, text: &str| (key.to_owned(), text.to_owned());
    let (all, some) = ([pair("set", "")], [pair("set", "Stateful")]);
    let labels = all.iter().cloned().chain([pair("transition", "start")]);
    let (name, unit) = ("pods_without_times".to_owned(), "objects".to_owned());
    reported.metric(name, 3.0, unit, labels);
    assert_eq!(reported.without_times("start", &all), 3);
    assert_eq!(reported.without_times("start", &some), 0);
    assert_eq!(reported.without_times("end", &all), 0);
}

#[test]
fn what_is_too_much_is_counted() {
    let reported = Reported::default();
    for _ in 0..=MOST {
        reported.finding(Severity::Info, "c", "m".to_owned());
    }
    reported.conclusion(Severity::Error, "benchmark/failed", "m".to_owned());
    let (_, results, _) = reported.take(Duration::ZERO, Ended::Completed);
    assert_eq!(results.findings.len(), MOST + 2);
    assert_eq!(results.findings[0].severity, "info");
    assert_eq!(results.findings[MOST].code, "benchmark/failed");
    assert_eq!(results.findings[MOST + 1].code, "report/left-out");
}

#[test]
fn facts_are_json_or_else_texts() {
    let reported = Reported::default();
    for (name, value) in [
        ("podSizeInBytes", "7"),
        ("interval", "10s"),
        ("podSizeInBytes", "1024"),
    ] {
        reported.fact(name.to_owned(), value.to_owned());
    }
    let (_, _, told) = reported.take(Duration::ZERO, Ended::Completed);
    assert_eq!(
        told.facts,
        [
            ("podSizeInBytes".to_owned(), Value::from(1024)),
            ("interval".to_owned(), Value::from("10s")),
        ]
    );
    let pair = |key: &str, text: &str| (key.to_owned(), text.to_owned());
    let mut environment = vec![pair("interval", "the host's")];
    told.add_to(&mut environment);
    assert_eq!(
        environment,
        [
            pair("interval", "the host's"),
            pair("podSizeInBytes", "1024"),
            pair("benchmark/interval", "10s"),
        ]
    );
}
