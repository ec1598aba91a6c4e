use std::time::SystemTime;

use super::*;

fn parse(text: &str) -> Result<Queries, String> {
    let value = profile::yaml_to_json(text).map_err(|error| error.to_string())?;
    Queries::from_value(value, Origin::File(text))
}

#[test]
fn converted_queries_may_share_free_text_names() {
    let query = serde_json::json!({"name": "etcd is down", "expr": "up", "thresholds": ["<= 0"]});
    let converted = serde_json::json!({"queries": [query, query], "warnings": ["a\u{1b}[2J"]});
    let queries = Queries::from_converted(converted).unwrap();
    assert_eq!(queries.queries.len(), 2);
    assert!(!queries.warnings[0].contains('\u{1b}'));
}

#[test]
fn threshold_unit_must_be_compatible_with_query_unit() {
    let parsed = |unit: &str, threshold: &str| {
        let text = format!(
            "queries: [{{name: a, expr: up, unit: '{unit}', thresholds: ['{threshold}']}}]"
        );
        parse(&text)
    };
    for (unit, threshold) in [("percent", "<= 0.1%"), ("ms", "< 1s"), ("cores", "<= 2")] {
        assert!(parsed(unit, threshold).is_ok(), "{unit} {threshold}");
    }
    for (unit, threshold, expected) in [
        (
            "cores",
            "<= 1s",
            "is in seconds, but the unit of the query is cores",
        ),
        (
            "seconds",
            "<= 1%",
            "is in ratio, but the unit of the query is seconds",
        ),
        ("", "<= 500ms", "set `unit: seconds`"),
    ] {
        let error = parsed(unit, threshold).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn parses_queries_file_and_expands_placeholders() {
    let queries = parse(
        "scrapeInterval: 1s\nqueries:\n\
         - {name: a, expr: 'rate(x[$window])', unit: seconds, thresholds: ['<= 500ms']}\n\
         - {name: b, expr: 'y[$rate]', aggregate: max, step: 2s, severity: warning, empty: pass, thresholds: ['< 5', '>= 1']}\n",
    )
    .unwrap();
    assert_eq!(queries.settle, Duration::from_secs(1));
    let [a, b] = &queries.queries[..] else {
        panic!("{queries:?}");
    };
    assert_eq!(
        (a.thresholds.len(), a.aggregate, a.empty),
        (1, None, OnEmpty::Fail)
    );
    assert_eq!((b.thresholds.len(), b.warn_only.len()), (0, 2));
    assert_eq!(
        (b.aggregate, b.step),
        (Some(Aggregate::Max), Some(Duration::from_secs(2)))
    );
    let now = SystemTime::now();
    let window = Window::new(now - Duration::from_millis(41_500), now);
    assert_eq!(queries.expression(a, &window), "rate(x[42s])");
    assert_eq!(queries.expression(b, &window), "y[4s]");
    // The defaults match perfscale-audit.
    let plain = parse("queries: [{name: a, expr: up}]").unwrap();
    assert_eq!(
        (plain.scrape_interval, plain.settle),
        (DEFAULT_SCRAPE_INTERVAL, DEFAULT_SCRAPE_INTERVAL)
    );
}

#[test]
fn parse_errors_name_the_query_and_key() {
    for (text, reason) in [
        ("queries: []", "queries: expected at least one query"),
        ("querys: []", "querys"),
        ("queries: [{name: a, expr: ''}]", "queries[0] (a): expr"),
        (
            "queries: [{name: a}]",
            "queries[0] (a): missing field `expr`",
        ),
        (
            "queries: [{expr: up}]",
            "queries[0] (unnamed): missing field `name`",
        ),
        (
            "queries: [{name: 'a b', expr: up}]",
            "queries[0] (a b): name",
        ),
        (
            "queries: [{name: a, expr: up, unti: s}]",
            "queries[0] (a): unti: unknown field `unti`",
        ),
        (
            "queries: [{name: a, expr: up, thresholds: ['5']}]",
            "queries[0] (a): thresholds",
        ),
        (
            "queries: [{name: a, expr: up, aggregate: most}]",
            "line 1: queries[0] (a): aggregate: unknown variant",
        ),
        (
            "queries: [{name: a, expr: up, step: 1s}]",
            "queries[0] (a): step: applies only to range queries",
        ),
        (
            "queries: [{name: a, expr: up}, {name: a, expr: up}]",
            "duplicate query name a",
        ),
        (
            "{scrapeInterval: 5, queries: [{name: a, expr: up}]}",
            "expected a string",
        ),
        (
            "{scrapeInterval: 9000000s, queries: [{name: a, expr: up}]}",
            "scrapeInterval: must be at most 24h",
        ),
        (
            "{settle: 100000s, queries: [{name: a, expr: up}]}",
            "settle: must be at most 24h",
        ),
        (
            "queries: [{name: a, expr: up, aggregate: max, step: 40000000s}]",
            "queries[0] (a): step: must be at most",
        ),
        (
            "{scrapeInterval: 5x, queries: [{name: a, expr: up}]}",
            "scrapeInterval: ",
        ),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.contains(reason), "{text}: {error}");
    }
}
