use super::*;

#[test]
fn queries_cover_the_job_time_range() {
    let s = 1_000_000_000;
    let window = |start_ns, end_ns| JobWindow {
        job: "j".to_owned(),
        has_metrics: true,
        start_ns,
        end_ns,
    };
    let alert = Query {
        expr: "rate(x[{{.elapsed}}]) > 1".to_owned(),
        ..Query::default()
    };
    let environment = [("PLACE".to_owned(), "here".to_owned())].into();
    let over = |query: &Query, start_ns, end_ns, now_ns| {
        let window = window(start_ns, end_ns);
        query
            .window_expression(&window, now_ns, &environment)
            .unwrap()
    };
    assert_eq!(
        over(&alert, 5 * s, 155 * s, 160 * s),
        "last_over_time((rate(x[2m]) > 1)[150s:30s] offset 5s)"
    );
    assert_eq!(
        over(&alert, 0, 2 * s, 2 * s),
        "last_over_time((rate(x[2s]) > 1)[2s:2s] offset 0s)"
    );
    let short_step = Query {
        expr: "up == 0 # down".to_owned(),
        step_s: 1,
        ..Query::default()
    };
    assert_eq!(
        over(&short_step, 0, 40 * s, 40 * s),
        "last_over_time((up == 0 # down\n)[40s:1s] offset 0s)"
    );
    let instant = Query {
        query: "up".to_owned(),
        instant: true,
        ..Query::default()
    };
    assert_eq!(
        over(&instant, 0, 150 * s, 160 * s),
        "last_over_time((up)[1s:1s] offset 10s)"
    );
    // For metrics, `elapsed` is in seconds.
    let metric = Query {
        query: "rate(x{at=\"{{.PLACE}}\"}[{{.elapsed}}])".to_owned(),
        ..Query::default()
    };
    assert_eq!(
        over(&metric, 0, 150 * s, 150 * s),
        mean_with_names("rate(x{at=\"here\"}[150s])", "[150s:30s] offset 0s")
    );
}

#[test]
fn records_missing_metrics_profile_files_without_failing() {
    let file =
        json!({"metricsEndpoints": [{"alerts": ["a.yml", ""], "metrics": ["m.yml", "gone.yml"]}]});
    let file: ConfigFile = serde_json::from_value(file).unwrap();
    let search_path = SearchPath {
        directory: "f".to_owned(),
        working_directory: None,
    };
    let profiles = Profiles::read(&file, &search_path, &|path| match path {
        "f/a.yml" => Ok("- {expr: up == 0, description: down}".to_owned()),
        "f/m.yml" => Ok("- {query: up, metricName: up, instant: true}".to_owned()),
        _ => Err(Failure::new("not-found", "")),
    });
    let profiles = profiles.unwrap();
    assert_eq!(
        (profiles.missing, profiles.queries.len()),
        (vec!["gone.yml".to_owned()], 2)
    );
}

#[test]
fn rejects_unknown_key_in_alert_profile() {
    let file = json!({"metricsEndpoints": [{"alerts": ["a.yml"]}]});
    let file: ConfigFile = serde_json::from_value(file).unwrap();
    let result = Profiles::read(&file, &SearchPath::default(), &|_| {
        Ok("- {expr: x, severty: error}".to_owned())
    });
    let message = result.unwrap_err().message;
    assert!(
        message.contains("a.yml: unknown field `severty`"),
        "{message}"
    );
}
