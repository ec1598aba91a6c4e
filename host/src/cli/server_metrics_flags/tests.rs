use kperf_process::exit_code::Exit;

use super::*;

#[test]
fn server_metrics_off_conflicts_with_scrape_interval() {
    let schedule = |server_metrics, seconds: Option<u64>| {
        ServerArgs {
            server_metrics,
            server_metrics_interval: seconds.map(Duration::from_secs),
            ..ServerArgs::default()
        }
        .scrape_schedule()
    };
    assert_eq!(
        schedule(Some(ScrapeMode::Off), None).unwrap(),
        ServerMetrics::Off
    );
    let periodic = ServerMetrics::Periodic(Duration::from_secs(2));
    assert_eq!(schedule(None, Some(2)).unwrap(), periodic);
    assert_eq!(
        schedule(Some(ScrapeMode::Intervals), Some(2)).unwrap(),
        periodic
    );
    let error = schedule(Some(ScrapeMode::Off), Some(2)).unwrap_err();
    assert_eq!(error.exit, Exit::Usage);
    assert!(error.to_string().contains("--server-metrics=off"));
}

#[test]
fn rejects_out_of_range_scrape_intervals() {
    assert_eq!(parse_interval("1s"), Ok(Duration::from_secs(1)));
    assert_eq!(parse_interval("24h"), Ok(MAX_INTERVAL));
    for text in ["1e19", "25h", "-1", "nan"] {
        assert!(parse_interval(text).is_err(), "{text}");
    }
}
