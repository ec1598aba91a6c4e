use super::*;
use crate::process::exit::Exit;

#[test]
fn off_is_not_asked_again_and_again() {
    let when = |server_metrics, seconds: Option<u64>| {
        ServerArgs {
            server_metrics,
            server_metrics_interval: seconds.map(Duration::from_secs),
        }
        .when()
    };
    assert_eq!(when(Some(When::Off), None).unwrap(), ServerMetrics::Off);
    let every = ServerMetrics::Every(Duration::from_secs(2));
    assert_eq!(when(None, Some(2)).unwrap(), every);
    assert_eq!(when(Some(When::Intervals), Some(2)).unwrap(), every);
    let failed = when(Some(When::Off), Some(2)).unwrap_err();
    assert_eq!(failed.exit, Exit::Usage);
    assert!(failed.to_string().contains("--server-metrics=off"));
}

#[test]
fn intervals_are_bounded() {
    assert_eq!(interval("1s"), Ok(Duration::from_secs(1)));
    assert_eq!(interval("24h"), Ok(MAX_INTERVAL));
    for text in ["1e19", "25h", "-1", "nan"] {
        assert!(interval(text).is_err(), "{text}");
    }
}
