use super::*;

#[test]
fn token_bucket_allows_burst_and_refills_while_idle() {
    let job = Job {
        qps: 5.0,
        burst: 10,
        ..Job::default()
    };
    let mut limiter = RateLimiter::for_job(&job);
    let mut take = |now_ms: u64| limiter.reserve(now_ms * 1_000_000) / 1_000_000;
    // 20 requests at once: the 10 beyond the burst get 5 tokens per second, so the last is scheduled at 2 s.
    let scheduled_ms: Vec<u64> = (0..20).map(|_| take(0)).collect();
    assert_eq!(scheduled_ms[9], 0);
    assert_eq!((scheduled_ms[10], scheduled_ms[19]), (200, 2000));
    assert_eq!(take(2300), 2300);
    assert_eq!(take(2300), 2400);
    // The bucket is full again, and holds no more than `burst` tokens.
    let scheduled_ms: Vec<u64> = (0..11).map(|_| take(60_000)).collect();
    assert_eq!((scheduled_ms[9], scheduled_ms[10]), (60_000, 60_200));
}
