use super::*;

#[test]
fn steps_are_long_enough_for_their_limits() {
    let least = |limit: &str| least_requests(&[limit.to_owned()]).round();
    assert_eq!(least("response p99 < 1s"), 1000.0);
    assert_eq!(least("response p99.9<1s"), 10_000.0);
    assert_eq!(least("errors ratio < 1%"), 1000.0);
    assert_eq!(least("errors ratio <= 0.1%"), 2000.0);
    let seconds = |limit: &str| {
        let config = Config {
            limits: vec![limit.to_owned()],
            ..Config::default()
        };
        let load = Load::new(&json!({"specs": [{}]}), &config).unwrap();
        load.seconds(1000.0)
    };
    assert_eq!(seconds("response p99 < 1s"), 5);
    assert_eq!(seconds("response p99 < 10s"), 20);
    assert_eq!(seconds("response p99 < 2m"), 60);

    let config = Config {
        timeout_seconds: Some(80),
        ..Config::default()
    };
    let load = Load::new(&json!({"specs": [{}]}), &config).unwrap();
    assert_eq!(load.seconds(20.0), 10);
}

#[test]
fn there_are_clients_for_the_times_that_limits_allow() {
    let config = Config {
        limits: vec![
            "response p99<=5s".to_owned(),
            "errors ratio < 1%".to_owned(),
        ],
        ..Config::default()
    };
    let clients = |config: &Config, rate| {
        let load = Load::new(&json!({"specs": [{"client": 4}]}), config).unwrap();
        load.at(rate, 5).pointer("/specs/0/client").cloned()
    };
    assert_eq!(clients(&config, 10.0), Some(json!(100)));
    // A waiting client must not delay the next request.
    assert_eq!(clients(&config, 0.2), Some(json!(10)));
    let chosen = Config {
        clients: Some(5),
        ..config
    };
    assert_eq!(clients(&chosen, 10.0), Some(json!(5)));
}

#[test]
fn requests_that_pile_up_are_told_from_slow_ones() {
    let backlog = |unanswered: f64, halfway: f64| {
        Backlog::new(&[Some(unanswered), Some(0.0), Some(halfway)], 1000.0, 5.0)
    };
    // Each request takes half a second, so 500 are always in flight.
    assert!(!backlog(500.0, 500.0).piles_up());
    // The rate is 2% above the server's capacity.
    assert!(backlog(100.0, 50.0).piles_up());
    // The same rate, after a stall at the start.
    assert!(backlog(600.0, 550.0).piles_up());
    assert!(!backlog(5.0, 1.0).piles_up());
    // A single pending request at a low rate is not a backlog.
    let few = Backlog::new(&[Some(1.0), None, Some(0.0)], 0.3, 60.0);
    assert!(!few.piles_up());
    let one_unsent = Backlog::new(&[Some(1.0), Some(1.0), Some(1.0)], 20.0, 5.0);
    assert!(!one_unsent.piles_up() && !one_unsent.all_wait());
    // All clients are waiting.
    let unsent = Backlog::new(&[Some(1000.0), Some(400.0), Some(1000.0)], 2000.0, 5.0);
    assert!(unsent.piles_up());
}

#[test]
fn only_the_pace_of_a_profile_changes() {
    let profile = json!({
        "version": 1, "thresholds": ["response p99 < 1s"],
        "specs": [{"name": "gets", "total": 10, "client": 7, "conns": 60, "requests": [{"shares": 1, "staleList": {}}]}],
    });
    let load = Load::new(&profile, &Config::default()).unwrap();
    assert_eq!(
        load.at(1000.0, 5),
        json!({
            "version": 1, "warmUp": 1,
            "specs": [{
                "rate": 1000.0, "duration": 5, "client": 2000, "conns": 60,
                "requests": [{"shares": 1, "staleList": {}}],
            }],
        })
    );
    assert!(Load::new(&json!({"specs": []}), &Config::default()).is_err());
}
