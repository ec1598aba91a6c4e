use super::*;

fn shares(read_ratio: f64) -> (u64, u64) {
    let config = Config {
        read_ratio,
        ..Config::default()
    };
    let requests = config.requests("x");
    let total_shares = |key: &str| {
        let matching = requests.iter().filter(|request| request.get(key).is_some());
        matching
            .map(|request| request["shares"].as_u64().unwrap())
            .sum()
    };
    (total_shares("staleList"), total_shares("patch"))
}

#[test]
fn request_shares_follow_read_ratio() {
    assert_eq!(shares(0.5), (800, 800));
    assert_eq!(shares(0.2), (320, 1280));
    assert_eq!(shares(1.0), (1600, 0));
}
